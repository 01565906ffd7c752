/** The `services`, `partitions`, `queues` and `feeds` commands against running SDK workers, as a user with one prefix permission. */
import { once } from 'node:events';
import { type Admin, type Client, connect, createAdmin, type Job, type Partition, put } from '../../../client/index.ts';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { z } from 'zod';
import type { Cluster } from '../../../ctl/inspect/cluster.ts';
import { listRecipe } from '../../../ctl/inspect/recipes.ts';
import { queues } from '../../../ctl/inspect/queues.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { type Outcome, runCtl } from '../fake-host.ts';

const auth = { user: 'app', password: 'secret' };
const silent = { debug() {}, info() {}, warn() {}, error() {} };
const value = z.string();
let server: RunningServer;
let client: Client;

function run(line: string, input = ''): Promise<Outcome> {
  return runCtl(line.split(' '), { environment: { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '' }, input });
}

const ctl = (line: string): Promise<Outcome> => run(`${line} --namespace app/ --user app:secret`);

async function json(line: string): Promise<unknown> {
  const { code, output, errors } = await ctl(`${line} -o json`);
  expect([code, errors], line).toEqual([0, '']);
  return JSON.parse(output);
}

beforeAll(async () => {
  const urls = {
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
  };
  server = await startServer(createConfig({ 'data-dir': ':memory:', ...urls }));
  for (const line of [
    'user add root',
    'user grant-role root root',
    'user add app',
    'role add app',
    'role grant-permission app readwrite app/ --prefix',
    'user grant-role app app',
    'auth enable',
  ]) {
    expect((await run(line, 'secret\n')).code, line).toBe(0);
  }
});
afterAll(() => server.stop());

beforeEach(async () => {
  client = await connect(server.clientUrls, {
    auth,
    namespace: 'app/',
    name: 'alpha',
    timeout: 60_000,
    logger: silent,
  });
  await client.kv.delete({ prefix: '' });
});
afterEach(() => client.close());

it('quoratectl services drain takes a running instance out of rotation, and keeps its lease', async () => {
  const registry = client.registry('api');
  const registration = await registry.register({ id: 'one', address: 'a:1', metadata: { zone: 'west' } });
  await registry.register({ id: 'two', address: 'b:1' });
  const lease = (await client.kv.get('registry/api/one'))?.lease;
  expect(await json('services drain api one')).toMatchObject({ changed: true });
  await expect.poll(async () => (await client.kv.get('registry/api/one'))?.text()).toContain('"state":"draining"');
  expect(registration.state).toBe('draining');
  expect((await registry.instances()).ready).toMatchObject([{ id: 'two' }]);
  expect(await json('services list')).toMatchObject([
    {
      instances: [
        { id: 'one', address: 'a:1', state: 'draining', metadata: { zone: 'west' }, lease },
        { state: 'ready' },
      ],
    },
  ]);
});

it('quoratectl services drain marks an unresponsive service instance for draining, and keeps its lease', async () => {
  const lease = await client.lease.grant({ ttl: 900_000 });
  await client.kv.put('registry/api/one', '{"address":"a:1","state":"ready","owner":"x"}', { lease });
  await json('services drain api one');
  const kv = await client.kv.get('registry/api/one');
  expect([kv?.text(), kv?.lease]).toEqual(['{"address":"a:1","state":"ready","owner":"x","drain":true}', lease.id]);
});

it("quoratectl partitions release revokes a worker's partition, which is reassigned with a higher fencing token", async () => {
  const started: Partition[] = [];
  void client.partitions('mail', { count: 2 }).run((partition) => void started.push(partition));
  await expect.poll(() => started.length).toBe(2);
  const partitions = started.map(({ index, token }) => ({ index, token }));
  expect(await json('partitions show mail')).toMatchObject({ workers: [{ name: 'alpha', partitions }], unowned: [] });
  const old = started[1] as Partition;
  const write = client.txn().require(old).then(put('sent', 'yes'));
  expect(await json('partitions release mail 1')).toMatchObject({ token: old.token });
  await expect(write.commit()).rejects.toMatchObject({ code: expect.stringMatching(/^(FENCED|GRANT_LOST)$/) });
  await expect.poll(() => started[2]?.token).toBeGreaterThan(old.token);
  expect(started.map(({ index, signal }) => [index, signal.aborted])).toEqual([
    [0, false],
    [1, true],
    [1, false],
  ]);
});

it('quoratectl queues retry redelivers dead-lettered jobs, and queues discard makes their IDs reusable', async () => {
  const queue = client.queue('mail', { value });
  const done: string[] = [];
  let isBroken = true;
  const send = ({ id }: Job<string>): void => {
    if (isBroken) throw new Error('mailbox full');
    done.push(id);
  };
  void queue.process(send, { attempts: 1 });
  for (const id of ['a', 'b', 'c', 'd']) await queue.add(id, { id });
  await expect.poll(() => queue.stats()).toMatchObject({ dead: 4 });
  expect(await json('queues dead mail')).toContainEqual({
    id: 'a',
    attempts: 1,
    error: 'mailbox full',
    payload: '"a"',
  });
  isBroken = false;
  await json('queues retry mail c');
  await json('queues discard mail b');
  expect(await json('queues retry mail --all')).toEqual({ retried: 2, skipped: 0 });
  expect(await queue.add('b', { id: 'b' })).toMatchObject({ added: true });
  await expect.poll(() => done).toEqual(['c', 'a', 'd', 'b']);
});

it('quoratectl queues retry --all terminates even if the retried jobs are dead-lettered again', async () => {
  const queue = client.queue('mail', { value });
  void queue.process(() => Promise.reject(new Error('mailbox full')), { attempts: 1 });
  for (const id of ['a', 'b']) await queue.add(id, { id });
  await expect.poll(() => queue.stats()).toMatchObject({ dead: 2 });
  expect(await json('queues retry mail --all')).toEqual({ retried: 2, skipped: 0 });
  await expect.poll(() => queue.stats()).toMatchObject({ dead: 2 });
  expect(await json('queues discard mail --all')).toEqual({ discarded: 2, skipped: 0 });
  expect((await client.kv.get('queue/mail/depth'))?.text()).toBe('0');
});

it('quoratectl queues release restarts a hung job, and queues cancel deletes it', async () => {
  const queue = client.queue('mail', { value });
  const signals: AbortSignal[] = [];
  void queue.process(({ signal }) => new Promise(() => void signals.push(signal)));
  for (const data of ['first', 'rerun']) await queue.add(data, { id: 'a', rerun: true });
  const areAborted = () => signals.map(({ aborted }) => aborted);
  await expect.poll(areAborted).toEqual([false]);
  expect(await json('queues release mail a')).toEqual({ released: 'a' });
  await expect.poll(areAborted).toEqual([true, false]);
  expect(await json('queues cancel mail a')).toEqual({ canceled: 'a' });
  await expect.poll(areAborted).toEqual([true, true]);
  expect((await ctl('queues cancel mail a')).code).toBe(3);
});

it('quoratectl queues remove deletes the jobs of a queue without stopping its running consumer', async () => {
  const queue = client.queue('mail', { value });
  const started: Job<string>[] = [];
  void queue.process(
    async (job) => {
      if (started.push(job) === 1) await once(job.signal, 'abort');
    },
    { stopTimeout: 1 },
  );
  for (const id of ['a', 'b']) await queue.add(id, { id });
  await client.queue('mail2', { value }).add('other');
  await expect.poll(() => started.length).toBe(1);
  expect(await json('queues show mail')).toMatchObject({
    stats: { ready: 1, active: 1, consumers: 1 },
    consumers: [{ name: 'alpha', concurrency: 1 }],
    activeJobs: [{ id: 'a', attempt: 1, token: started[0]?.token }],
  });
  expect(await json('queues remove mail')).toEqual({ removed: 'mail', jobs: 2 });
  await queue.add('c', { id: 'c' });
  await expect.poll(() => started.map(({ id }) => id)).toEqual(['a', 'c']);
  expect(await json('queues show mail2')).toMatchObject({ stats: { ready: 1 } });
});

it('quoratectl feeds reset makes a running change feed consumer restart with a snapshot', async () => {
  let snapshots = 0;
  void client
    .feed('search', { prefix: 'products/' })
    .consume(({ kind }) => void (snapshots += Number(kind === 'synced')));
  const synced = { state: 'synced', prefix: 'products/', consumer: { name: 'alpha' } };
  await expect.poll(() => json('feeds list')).toMatchObject([synced]);
  expect((await ctl('locks show search')).output).toMatch(/^feed search\nheld by: alpha\n/);
  await json('feeds reset search');
  // The consumer detects the reset when it stores the cursor after this change.
  await client.kv.put('products/1', 'new');
  await expect.poll(() => snapshots).toBe(2);
  await expect.poll(() => json('feeds show search')).toMatchObject(synced);
});

it('quoratectl feeds show reports that the revision at which a stopped feed would resume is compacted', async () => {
  const { revision } = await client.kv.put('products/1', 'new');
  await client.kv.put('feed/stopped/cursor', JSON.stringify({ revision, synced: true, prefix: 'products/' }));
  await client.kv.put('products/2', 'new');
  for (const [ahead, state] of ['synced', 'synced', 'compacted'].entries()) {
    expect((await run(`compact ${revision + ahead} --user root:secret`)).errors).toBe('');
    expect(await json('feeds show stopped')).toMatchObject({ state, cursor: revision });
  }
});

it('quoratectl list commands print names with their namespace, and show commands accept them', async () => {
  await client.registry('api').register({ address: 'a:1' });
  await client.queue('mail', { value }).add('job');
  await new Promise((resolve) => void client.partitions('mail', { count: 1 }).run(resolve));
  await client.kv.put('feed/search/cursor', '{"revision":1,"synced":true,"prefix":""}');
  const names = { services: 'registry/api', partitions: 'partitions/mail', queues: 'queue/mail', feeds: 'feed/search' };
  for (const [group, name] of Object.entries(names)) {
    expect((await run(`${group} list -o raw --user root:secret`)).output).toBe(`app/${name}\n`);
    expect((await run(`${group} show app/${name} --user app:secret`)).code).toBe(0);
    expect((await run(`${group} list -o raw --user app:secret`)).output).toBe(`app/${name}\n`);
  }
});

it('quoratectl lists queues without reading all jobs of a long queue', async () => {
  for (let batch = 0; batch < 30; batch += 1) {
    const puts = Array.from({ length: 100 }, (_, index) => put(`queue/deep/ready/${batch}-${index}`, ''));
    await client
      .txn()
      .then(...puts)
      .commit();
  }
  await client.queue('mail', { value }).add('job');
  const root = createAdmin(server.clientUrls, { auth: { ...auth, user: 'root' }, timeout: 60_000 });
  let keys = 0;
  const read = async (...args: Parameters<Admin['rpc']['read']>): Promise<unknown> => {
    const result = await root.rpc.read(...args);
    keys += (result.response as { readonly kvs?: readonly unknown[] }).kvs?.length ?? 0;
    return result;
  };
  const cluster = { admin: { rpc: { read } }, namespace: '' } as unknown as Cluster;
  const { rows } = await listRecipe(cluster, { ...queues, read: async (_, name) => ({ name }) }).finally(() =>
    root.close(),
  );
  expect(rows).toEqual([{ name: 'app/queue/deep' }, { name: 'app/queue/mail' }]);
  expect(keys).toBe(0);
});

it("quoratectl's service, partition, queue and feed listings tolerate foreign and malformed records", {
  tags: 'expensive',
}, async () => {
  const red = '\x1b[31m';
  const lease = await client.lease.grant({ ttl: 900_000 });
  const values = [
    '',
    'null',
    '[1]',
    Buffer.from([0xff, 0x0a]),
    '{"name":{},"count":1e12,"concurrency":1,"revision":"x"}\n',
  ];
  for (const [index, stored] of values.entries()) {
    const directories = [
      'registry/x',
      'partitions/x/workers',
      'partitions/x/owners',
      'queue/x/consumers',
      'queue/x/active',
      'queue/x/dead',
    ];
    const keys = [...directories.map((directory) => `${directory}/${index}`), `feed/x${index}/cursor`];
    await client
      .txn()
      .then(...keys.map((key) => put(key, stored, { lease })))
      .commit();
  }
  for (const directory of ['registry/', 'partitions/', 'queue/', 'feed/']) {
    const rests = ['', 'file', '/a/depth', 'foreign/key', '\xff/depth', `${'n'.repeat(200)}/depth`];
    await client
      .txn()
      .then(...rests.map((rest) => put(Buffer.from(directory + rest, 'latin1'), 'text')))
      .commit();
  }
  const nested = '['.repeat(100_000) + ']'.repeat(100_000);
  await client.kv.put('registry/x/nested', `{"address":"a:1","state":"ready","metadata":{"a":${nested}}}`);
  await client.kv.put(`registry/x/${red}`, JSON.stringify({ address: red, state: 'ready', metadata: null }));
  await client.kv.put('partitions/x/workers/w', JSON.stringify({ name: red, count: 1 }), { lease });
  await client.kv.put('queue/x/dead/j/1', `${JSON.stringify({ id: 'j', failures: 1, losses: 0, error: red })}\n`);
  await client.kv.put('feed/x/cursor', JSON.stringify({ revision: 1, synced: true, prefix: red }));
  for (const group of ['services', 'partitions', 'queues', 'feeds']) {
    expect((await ctl(`${group} list -o raw`)).output).toBe(group === 'feeds' ? 'x\nx0\nx1\nx2\nx3\nx4\n' : 'x\n');
    expect((await ctl(`${group} show foreign`)).code).toBe(3);
  }
  for (const line of ['services show x', 'partitions show x', 'queues dead x', 'feeds show x', 'feeds list']) {
    const { code, output } = await ctl(line);
    expect([code, output.includes(red), output.includes('\\x1b[31m')], line).toEqual([0, false, true]);
  }
  expect((await ctl('queues show x')).output).toContain('(not a job)');
  expect(await json('feeds show x0')).toMatchObject({ state: 'invalid' });
  expect((await ctl('services drain x 0')).code).toBe(3);
  expect(await json('queues discard x --all')).toEqual({ discarded: 1, skipped: 5 });
  expect((await ctl('queues remove foreign')).code).toBe(3);
  expect(await client.kv.get('queue/foreign/key')).not.toBeNull();
});
