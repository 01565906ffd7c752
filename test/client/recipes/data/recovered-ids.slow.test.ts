/** `client.ids` after a recovery, which can set its counters back. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { createConfig } from '../../../../server/config/config.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { startServer } from '../../../../server/server.ts';
import { ANY_PORTS } from '../../../harness/ports.ts';
import { backUp as backUpServer, runRestore } from '../../../integration/restoring.ts';
import { backUp, restore, TICKS } from '../../restored-cluster.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

const STALE = 'STALE_COUNTER';

/** Resolves with the next ID, or with the error code. */
const nextOf = (client: Client, name = 'orders'): Promise<unknown> =>
  client
    .ids(name, { block: 1 })
    .next()
    .catch(({ code }) => code);
const nextIn = async (cluster: SdkCluster, name?: string) => cluster.run(nextOf(await cluster.connect(), name));

/** Starts a cluster that issues the ID 1, and backs it up after `prepare`. */
async function start(prepare?: (client: Client) => Promise<unknown>) {
  const cluster = new SdkCluster(1, TICKS);
  onTestFinished(() => cluster.nodes.stopAll());
  await cluster.startAll();
  const client = await cluster.connect();
  expect(await cluster.run(nextOf(client))).toBe(1);
  if (prepare !== undefined) await cluster.run(prepare(client));
  const backup = await cluster.run(backUp(cluster));
  return { cluster, backup };
}

async function raise(cluster: SdkCluster): Promise<void> {
  await cluster.run((await cluster.connect()).kv.add('ids/orders', 100));
}

it('a restored counter rejects and stays unchanged until it is raised, and a new counter works at once', async () => {
  const { cluster, backup } = await start();
  const restored = await restore(cluster, backup);
  const stored = async (from: SdkCluster) => (await from.run((await from.connect()).kv.list({ prefix: '' }))).entries;
  expect([await nextIn(restored), await nextIn(restored)]).toEqual([STALE, STALE]);
  expect(await stored(restored)).toEqual(await stored(cluster));
  expect([await nextIn(restored, 'new'), await nextIn(restored, 'new')]).toEqual([1, 2]);
  await raise(restored);
  expect([await nextIn(restored), await nextIn(restored)]).toEqual([102, 103]);
});

it('a call that waits through the restore rejects, and its client continues after the counter is raised', async () => {
  const { cluster, backup } = await start();
  let serving = cluster;
  const transport = { connect: (address: string) => serving.network.connect(address) };
  const client = await cluster.connect({ transport, timeout: 120_000 });
  expect(await cluster.run(nextOf(client))).toBe(2);
  const restored = await restore(cluster, backup);
  cluster.crash(1n);
  const waiting = nextOf(client);
  serving = restored;
  expect(await restored.run(waiting, 120_000)).toBe(STALE);
  await raise(restored);
  expect(await restored.run(nextOf(client))).toBe(102);
});

it('a compaction and a restart change neither a stale nor a raised counter', async () => {
  const { cluster, backup } = await start((client) => nextOf(client, 'unused'));
  const restored = await restore(cluster, backup);
  await raise(restored);
  const { kv } = await restored.connect();
  await restored.run(kv.compact((await restored.run(kv.put('other', ''))).revision));
  restored.crash(1n);
  await restored.startAll();
  expect([await nextIn(restored, 'unused'), await nextIn(restored)]).toEqual([STALE, 102]);
});

it('a member that joins the restored cluster receives the revision of the restore, and lists no further member', async () => {
  const { cluster, backup } = await start();
  const { nodes } = await restore(cluster, backup);
  const { kv, node } = nodes.member(1n);
  await nodes.run(kv.admin.changeMember({ change: 'addLearner', id: 2n, peerUrls: ['http://m2'] }));
  const joined = await nodes.start(2n);
  await nodes.until(() => joined.node.machine.revision === node.machine.revision);
  expect(joined.kv.recoveryRevision).toBe(node.machine.revision);
  expect(joined.node.machine.memberRecords().map(({ id }) => id)).toEqual([1n, 2n]);
});

it('a user with only the counter in its namespace gets an error with the command for the full key', async () => {
  const { cluster, backup } = await start(async ({ admin, kv }) => {
    await kv.put('my app/ids/orders', '7');
    for (const name of ['root', 'app']) {
      await admin.users.add(name, 'secret');
      await admin.roles.add(name);
      await admin.users.grantRole(name, name);
    }
    await admin.roles.grantPermission('app', 'readwrite', 'my app/ids/orders');
  });
  const restored = await restore(cluster, backup);
  await restored.run((await restored.connect()).admin.auth.enable());
  const client = await restored.connect({ namespace: 'my app/', auth: { user: 'app', password: 'secret' } });
  await expect(restored.run(client.ids('orders').next())).rejects.toMatchObject({
    code: STALE,
    outcome: 'notApplied',
    message: expect.stringMatching(/to 7\. .*`quoratectl add 'my app\/ids\/orders' AMOUNT`.*recovered data lacks/),
  });
});

it.each([
  ['a second restore', {}, STALE],
  ['import-etcd', { isImport: true }, STALE],
  ['--bump-revision=0', { bumpRevision: 0 }, 102],
])('%s of a backup of the restored cluster keeps a stale counter stale', async (_, options, raised) => {
  const { cluster, backup } = await start((client) => nextOf(client, 'unused'));
  const first = await restore(cluster, backup);
  await raise(first);
  const second = await restore(first, await first.run(backUp(first)), options);
  expect([await nextIn(second, 'unused'), await nextIn(second)]).toEqual([STALE, raised]);
});

it('a counter works after --bump-revision=0 of a cluster that was never recovered', async () => {
  const { cluster, backup } = await start();
  expect(await nextIn(await restore(cluster, backup, { bumpRevision: 0 }))).toBe(2);
});

it.each(['restore', '--force-new-cluster'])(
  '%s prints the command that ends the rejection',
  { tags: 'expensive' },
  async (recovery) => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-recovered-ids-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    let output = '';
    async function serve(name: string, isForced: boolean, work: (client: Client) => Promise<void>): Promise<Buffer> {
      const config = createConfig({ 'data-dir': join(folder, name), 'force-new-cluster': isForced, ...ANY_PORTS });
      const server = await startServer(config, { logger: { ...silentLogger, warn: (text) => void (output += text) } });
      const client = await connect(server, { timeout: 60_000 });
      try {
        await work(client);
        return await backUpServer(server);
      } finally {
        await client.close();
        await server.stop();
      }
    }
    const file = join(folder, 'backup.db');
    await writeFile(file, await serve('former', false, async (client) => expect(await nextOf(client)).toBe(1)));
    const isForced = recovery !== 'restore';
    if (!isForced) output = (await runRestore(file, '--data-dir', join(folder, 'restored'))).out;
    await serve(isForced ? 'former' : 'restored', isForced, async (client) => {
      expect(await nextOf(client)).toBe(STALE);
      await client.kv.add('ids/orders', 100);
      expect(await nextOf(client)).toBe(102);
    });
    expect(output).toMatch(/quoratectl add ids\/NAME AMOUNT.*recovered data lacks/);
  },
);
