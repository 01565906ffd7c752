/**
 * Snapshots of every `quoratectl` command in each output format, against an in-memory member. `vitest -u` rewrites the
 * transcripts in test/testdata/ctl; review the diff.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import { commands } from '../../ctl/spec/commands.ts';
import { createConfig } from '../../server/config/config.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { startServer } from '../../server/server.ts';
import { freePort } from '../harness/ports.ts';
import { runCtl } from './fake-host.ts';
import {
  begunTerm,
  startFeeds,
  storePartitions,
  storeQueueGroups,
  storeQueues,
  storeQueueSchedules,
  storeSchedules,
  storeServices,
  storeWorkSet,
  unrenewed,
} from './transcript-fixtures.ts';
import { Transcript, typed } from './transcript.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-ctl-'));
let server: RunningServer;
let client: Client;
let endpoint = '';
let peerPort = 0;

beforeAll(async () => {
  peerPort = await freePort();
  server = await startServer(
    createConfig({
      name: 'm1',
      'data-dir': ':memory:',
      'listen-client-urls': 'http://127.0.0.1:0',
      'listen-peer-urls': `http://127.0.0.1:${peerPort}`,
    }),
  );
  endpoint = server.clientUrls[0]?.replace('http://', '') ?? '';
  client = await connect(server);
});
afterAll(async () => {
  await client.close();
  await server.stop();
  rmSync(folder, { recursive: true });
});

function transcript(isMeasured = false, more: Readonly<Record<string, string>> = {}): Transcript {
  const environment = { QUORATE_ENDPOINTS: endpoint, XDG_CONFIG_HOME: folder, ...more };
  const known = [
    [folder, '/FOLDER'],
    [endpoint, 'MEMBER:CLIENTS'],
    [`${peerPort}`, 'PEERS'],
    [process.version, 'NODE'],
  ] as const;
  return new Transcript({ environment }, { known, isMeasured });
}

// First, while no lock of another test has a lease.
it('quoratectl leases commands match their output snapshots', async () => {
  const text = transcript();
  await text.all('leases grant 600');
  const { output } = await runCtl(['leases', 'grant', '600', '-o', 'raw'], {
    environment: { QUORATE_ENDPOINTS: endpoint },
  });
  const lease = output.trim();
  await text.one(`put on-lease value --lease ${lease}`);
  await text.all(`leases keep-alive ${lease} --once`);
  await text.all('leases revoke-all unnamed');
  await text.one('leases revoke-all client:none --yes');
  await text.one('leases revoke-all app');
  await text.all(`leases revoke ${lease}`);
  await text.all(`leases show ${lease}`);
  await text.all('leases show nonsense');
  await text.one('leases revoke-all unnamed --yes');
  // With equal TTLs, the order of the list would depend on the time at which it is read.
  for (const ttl of [1_800, 600, 1_200]) await text.one(`leases grant ${ttl}`);
  await text.matches('leases');
  const measured = transcript(true);
  await measured.all('leases ls');
  const { output: ids } = await runCtl(['leases', 'ls', '-o', 'raw'], { environment: { QUORATE_ENDPOINTS: endpoint } });
  await measured.all(`leases show ${ids.split('\n')[0]}`);
  await measured.matches('leases-left');
});

it('quoratectl key-value commands match their output snapshot', async () => {
  const text = transcript();
  await text.all("put greeting 'hello there'");
  await text.all('get greeting');
  await text.all('get greeting --keys-only');
  await text.all('put shop/{} new --if-absent');
  await text.all('put shop/1 other --if-absent');
  await text.all('put shop/1 other --if-rev 1');
  await text.all('put shop/1 old --prev-kv');
  await text.one('put from/stdin', 'a line\nand \x1b[31mred\n');
  await text.all('get from/stdin');
  await text.all('get --prefix shop/');
  await text.all('get --prefix shop/ --limit 2');
  await text.one('get --prefix shop/ --print-value-only --order descend');
  await text.all('get --prefix shop/ --count-only');
  await text.all('get --prefix nothing/');
  await text.all('get nothing');
  await text.all('ls');
  await text.all('ls shop');
  await text.all('du shop/');
  await text.one('du --limit 1');
  await text.all('tree');
  await text.one('tree --depth 1');
  await text.all('txn', 'value("greeting") = "hello there"\n\nput sold yes\nget greeting\n\nget greeting\n');
  await text.one('txn', 'version("greeting") > "99"\n\nput sold yes\n\ndel --prefix shop/2\n');
  await text.all('del shop/{}');
  await text.all('del shop/1');
  await text.all('history shop/1');
  await text.all('history nothing');
  await text.all('watch --prefix shop --initial --rev 1');
  await text.matches('keys');
});

it('quoratectl watch, history and compact match their output snapshot', async () => {
  const text = transcript();
  const { revision } = await client.kv.put('seen', 'one');
  await client.kv.put('seen', 'two');
  await client.kv.delete('seen');
  await text.all(`watch seen --rev ${revision} --events 3 --prev-kv`);
  await text.all('history seen');
  await text.all('watch greeting --initial --events 1');
  await text.all(`compact ${revision + 1}`);
  await text.all('history seen');
  await text.all(`watch seen --rev ${revision} --events 1`);
  await text.matches('changes');
});

it('quoratectl locks and elections commands match their output snapshot', async () => {
  const text = transcript(true);
  const held = await client.mutex('stock/17').acquire({ ...unrenewed, metadata: 'alpha' });
  const waiting = client.mutex('stock/17').acquire({ ...unrenewed, metadata: 'beta' });
  const shared = await client.semaphore('uploads', { permits: 3 }).acquire({ ...unrenewed, metadata: 'gamma' });
  let resigns = (): void => undefined;
  const led = client.election('billing').lead(() => new Promise<void>((resolve) => (resigns = resolve)), {
    value: 'host-a:8080',
    ...unrenewed,
    metadata: 'delta',
  });
  const isSettled = async (): Promise<boolean> => {
    const { output } = await runCtl(['elections', 'ls', '-o', 'raw'], { environment: { QUORATE_ENDPOINTS: endpoint } });
    const { output: locks } = await runCtl(['locks', 'ls', '--waiting', '-o', 'raw'], {
      environment: { QUORATE_ENDPOINTS: endpoint },
    });
    return output === 'billing\n' && locks === 'stock/17\n';
  };
  await expect.poll(isSettled).toBe(true);
  for (const command of ['locks ls', 'locks ls --waiting', 'locks ls --older 1h', 'locks show stock/17']) {
    await text.all(command);
  }
  await text.all('locks show uploads');
  await text.all('locks show nothing');
  await text.all('locks force stock/17');
  await text.all('locks force stock/17 --token 999');
  await text.one(`locks force stock/17 --token ${held.token}`);
  const second = await waiting;
  await text.one(`locks force stock/17 --token ${second.token} -o json`);
  const third = await client.mutex('stock/17').acquire({ ...unrenewed, metadata: 'alpha' });
  await text.one(`locks force stock/17 --token ${third.token} -o raw`);
  await text.all('elections ls');
  await text.all('elections show billing');
  await text.all('elections observe billing --events 1');
  await text.one('elections resign billing --token 999');
  await text.all('elections resign nothing');
  resigns();
  await led;
  for (const format of ['table', 'json', 'raw']) {
    const { over } = await begunTerm(client);
    await text.one(`elections resign shift -o ${format}`);
    await over;
  }
  await shared.release();
  await text.all('elections observe billing --events 1');
  await text.all('locks ls');
  await text.matches('locks');
});

async function learnerBeside(own: string): Promise<string> {
  const { output } = await runCtl(['members', 'ls', '-o', 'raw'], { environment: { QUORATE_ENDPOINTS: endpoint } });
  return output.split('\n').find((id) => id !== '' && id !== own) ?? '';
}

it('quoratectl members commands match their output snapshot', async () => {
  const text = transcript();
  await text.all('members ls');
  await text.all('members update m1 http://127.0.0.1:PEERS'.replace('PEERS', `${peerPort}`));
  await text.all('members add nonsense');
  await text.all('members promote m1');
  await text.all('members lead m1');
  await text.all('members lead nobody');
  // The cluster allows only one learner at a time.
  for (const format of ['table', 'json', 'raw']) {
    const { output: own } = await text.one(`members ls -o raw`);
    await text.one(`members add http://127.0.0.1:11000 --learner -o ${format}`);
    await text.one('members add http://127.0.0.1:12000 --learner');
    const learner = await learnerBeside(own.trim());
    await text.one(`members replace ${learner} http://127.0.0.1:13000 -o ${format}`);
    await text.one(`members remove ${await learnerBeside(own.trim())} -o ${format}`);
  }
  await text.matches('members');
});

it('quoratectl user, role and auth commands match their output snapshot', async () => {
  const text = transcript();
  for (const command of ['user add u{}', 'user passwd u{}']) await text.all(command, 'a password\n');
  await text.all('role add r{}');
  await text.all('role grant-permission r1 readwrite shop/ --prefix');
  await text.all('role grant-permission r1 read a b');
  await text.all('role get r1');
  await text.all('role revoke-permission r{} shop/ --prefix');
  await text.all('user grant-role u{} r1');
  await text.all('user get u1');
  await text.all('user revoke-role u{} r1');
  await text.all('user list');
  await text.all('role list');
  await text.all('user delete u{}');
  await text.all('role delete r{}');
  await text.all('user get nobody');
  await text.all('auth enable');
  await text.all('auth disable');
  await text.all('auth status');
  await text.matches('access');
});

it('quoratectl backup commands match their output snapshot', async () => {
  const text = transcript(true);
  await text.all(`backup save ${join(folder, 'backup-{}.db')}`);
  await text.one(`backup check ${join(folder, 'backup-1.db')} -o raw`);
  writeFileSync(join(folder, 'text'), 'no backup, but long enough to have a checksum at its end');
  await text.all(`backup check ${join(folder, 'text')}`);
  await text.all('backup check /nowhere/at/all');
  await text.matches('backups');
});

it('quoratectl cron commands match their output snapshots', async () => {
  await storeSchedules(client);
  const measured = transcript(true);
  await measured.all('cron ls');
  await measured.matches('schedules-next');
  const text = transcript();
  await text.all('cron history report');
  await text.all('cron history nothing');
  await text.all('cron trigger report');
  await text.all('cron trigger nothing');
  await text.matches('schedules');
  const removal = transcript();
  await removal.one('cron rm report');
  await removal.one('cron ls');
  await removal.all('cron rm report');
  await removal.matches('schedules-remove');
});

it('quoratectl context commands match their output snapshot', async () => {
  const text = transcript(false, { QUORATE_TIMEOUT: '' });
  await text.all('context ls');
  await text.one('context set prod --endpoints a:2379,b:2379 --user root --password-file /secrets/root');
  await text.one('context set test --endpoints 127.0.0.1:2379 --timeout 10s -o json');
  await text.one('context set test --timeout never');
  await text.one('context set test --user root:secret');
  await text.all('context ls');
  await text.all('context use test');
  await text.all('context use nothing');
  await text.all('context show');
  await text.all('context show --context prod');
  await text.one('get x --context nothing');
  await text.all('context remove test');
  await text.one('context remove prod -o json');
  await text.matches('contexts');
});

it('quoratectl health, alarms, hashes and version match their output snapshot', async () => {
  const text = transcript(true);
  await text.all('health');
  await text.all('alarms');
  await text.all('hashes');
  await text.all('version');
  await text.matches('health');
});

it('quoratectl completion matches its output snapshot for each shell', async () => {
  const text = transcript();
  for (const shell of ['bash', 'zsh', 'fish', 'tcsh', 'constructor']) await text.one(`completion ${shell}`);
  await text.matches('completion');
});

it('quoratectl tree limits its depth for a key with 50,000 path segments', async () => {
  const hostOptions = { environment: { QUORATE_ENDPOINTS: endpoint } };
  await client.kv.put(`deep${'/x'.repeat(50_000)}`, '');
  const { output, code } = await runCtl(['tree', 'deep'], hostOptions);
  expect(code).toBe(0);
  expect(output.trimEnd().split('\n')).toHaveLength(101);
  expect(output).toContain('x/ (1 key)');
});

it('quoratectl -o raw prints binary keys and values unchanged', async () => {
  const environment = { QUORATE_ENDPOINTS: endpoint };
  const [key, value] = [Buffer.from('bytes/\xff', 'latin1'), Buffer.from([0x61, 0xff, 0xfe])];
  await client.kv.put(key, value);
  const raw = async (...args: readonly string[]): Promise<Buffer> =>
    (await runCtl([...args, '-o', 'raw'], { environment })).bytes;
  const line = Buffer.from('\n');
  expect(await raw('get', '--prefix', 'bytes/')).toEqual(Buffer.concat([key, line]));
  expect(await raw('get', '--prefix', 'bytes/', '--print-value-only')).toEqual(Buffer.concat([value, line]));
  expect(await raw('ls', 'bytes')).toEqual(Buffer.concat([key, line]));
  expect(await raw('tree', 'bytes')).toEqual(Buffer.concat([key, line]));
});

it('quoratectl locks force reports that the released lock has no new holder during its grace period (lockDelay)', async () => {
  const environment = { QUORATE_ENDPOINTS: endpoint };
  const held = await client.mutex('delayed').acquire({ ...unrenewed, lockDelay: 600_000 });
  const giveUp = new AbortController();
  const waiting = client.mutex('delayed').acquire({ ...unrenewed, metadata: 'beta', signal: giveUp.signal });
  const isWaiting = async (): Promise<boolean> =>
    (await runCtl(['locks', 'show', 'delayed'], { environment })).output.includes('beta');
  await expect.poll(isWaiting).toBe(true);
  const { output } = await runCtl(['locks', 'force', 'delayed', '--token', `${held.token}`], { environment });
  expect(output).toMatch(/\n1 waiter; the lock has no new holder yet\.\n$/);
  giveUp.abort();
  await waiting.catch(() => 0);
});

it('quoratectl txn treats an unpaired quote inside a word as a literal character', async () => {
  const environment = { QUORATE_ENDPOINTS: endpoint };
  expect((await runCtl(['txn'], { environment, input: '\nput size 5"\nput whose it\'s\n' })).code).toBe(0);
  expect((await runCtl(['get', 'size'], { environment })).output).toBe('5"\n');
  expect((await runCtl(['get', 'whose'], { environment })).output).toBe("it's\n");
});

it('quoratectl leases keep-alive --once exits with 4 if no member is reachable', async () => {
  const environment = { QUORATE_ENDPOINTS: '127.0.0.1:1', QUORATE_TIMEOUT: '500ms' };
  expect((await runCtl(['leases', 'keep-alive', '5', '--once'], { environment })).code).toBe(4);
});

it('quoratectl add, append and put --ttl match their output snapshot', async () => {
  const text = transcript();
  await text.all('add visits');
  await text.one('add --min 0 -- visits -4');
  await text.one('add visits 1.5');
  await text.one('add greeting');
  await text.all('append log/ line --ttl 1h');
  await text.one('put brief value --ttl 1h');
  await text.one('put brief value --ttl 1h --keep-lease');
  await text.matches('add-and-append');
  expect((await client.kv.get('brief'))?.lease).toBeDefined();
});

// The next tests write the records of workers by hand, so that the revisions are fixed. work.slow.test.ts runs real workers.
it('quoratectl services commands match their output snapshot', async () => {
  await storeServices(client);
  const text = transcript();
  await text.all('services list');
  await text.all('services drain api a{}');
  await text.one('services drain api a1');
  await text.all('services drain api nothing');
  await text.all('services show api');
  await text.one('services show api -o jsonl');
  await text.all('services show nothing');
  await text.one('services show a/b');
  await text.one('services list --namespace other/');
  await text.matches('services');
});

it('quoratectl partitions commands match their output snapshot', async () => {
  await storePartitions(client);
  const text = transcript();
  await text.all('partitions list');
  await text.all('partitions show mail');
  await text.all('partitions release mail {}');
  await text.all('partitions release mail 5');
  await text.one('partitions release mail first');
  await text.one('partitions release mail 7');
  await text.one('partitions show mail');
  await text.one('partitions show nothing');
  await text.matches('partitions');
});

it('quoratectl queues commands match their output snapshot', async () => {
  await storeQueues(client);
  const text = transcript();
  await text.all('queues remove old{}');
  await text.all('queues remove old1');
  await text.all('queues list');
  const jobs = transcript(true);
  await jobs.all('queues show mail');
  await jobs.all('queues find mail a1');
  await jobs.one('queues find mail nothing');
  await jobs.matches('queue-jobs');
  await text.all('queues dead mail --limit 2');
  await text.all('queues retry mail a{}');
  await text.all('queues discard mail b{}');
  await text.all('queues retry mail nothing');
  await text.all('queues release mail nothing');
  await text.all('queues cancel mail nothing');
  await text.one('queues discard mail');
  await text.one('queues discard mail c1 --all');
  await text.one('queues retry mail c1 --error full');
  await text.one('queues retry mail --all');
  await text.one('queues discard mail --all');
  await text.one('queues dead mail');
  await text.one('queues list');
  await text.matches('queues');
});

it('quoratectl feeds commands match their output snapshot', async () => {
  await startFeeds(client, server);
  const text = transcript();
  await text.all('feeds list');
  await text.all('feeds show old1');
  await text.all('feeds show search');
  await text.all('feeds reset old{}');
  await text.all('feeds reset old1');
  await text.matches('feeds');
});

it('quoratectl work-sets commands match their output snapshot', async () => {
  await storeWorkSet(client);
  const text = transcript();
  await text.all('work-sets list');
  await text.all('work-sets show connectors');
  await text.all('work-sets show connectors hooli');
  await text.one('work-sets show connectors eu/globex');
  await text.all('work-sets release connectors old{}');
  await text.one('work-sets release connectors umbrella');
  await text.one('work-sets release connectors nobody');
  await text.one('work-sets show nothing');
  await text.matches('work-sets');
});

it('quoratectl commands for the groups of a queue match their output snapshot', async () => {
  await storeQueueGroups(client);
  const text = transcript(true);
  await text.all('queues cancel-group hooks old{}');
  await text.one('queues cancel-group hooks old1');
  await client.queue('hooks').add('job', { id: 'next', group: 'globex' });
  await client.queue('hooks').add('job', { id: 'last', group: 'globex' });
  await text.one('queues show hooks');
  await text.all('queues group hooks acme');
  await text.one('queues find hooks acme-b');
  await text.one('queues dead hooks');
  await text.matches('queue-groups');
});

it('quoratectl commands for the schedules of a queue match their output snapshot', async () => {
  await storeQueueSchedules(client);
  const text = transcript(true);
  await text.all('queues schedules reports --limit 2');
  await text.all('queues trigger reports old{}');
  await text.one('queues trigger reports old1');
  await text.all('queues unschedule reports old{}');
  await text.one('queues unschedule reports old1');
  await text.matches('queue-schedules');
});

it('every quoratectl command has an output snapshot or its own test suite', () => {
  // Their own suites run them as processes.
  const others = [
    'locks run',
    'elections run',
    'cron run',
    'backup restore',
    'status',
    'doctor',
    'top',
    'check load',
    'check disk',
  ];
  others.push('events');
  const untried = commands.filter(({ name }) => !others.includes(name) && !typed.some((line) => line.startsWith(name)));
  expect(untried.map(({ name }) => name)).toEqual([]);
});
