/** Tests that a refused release leaves nothing on a lease that other work keeps alive. */
import { expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { enableAuth, ROOT } from '../../auth-fixture.ts';
import { startCluster, waitFor } from '../../fixture.ts';

type Revoke = () => Promise<unknown>;

async function start() {
  const cluster = await startCluster();
  const root = await cluster.connect('root', ROOT);
  await cluster.advanceUntil(enableAuth(root));
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => warnings.push(message) };
  const app = await cluster.connect('app', { logger, namespace: 'app/', auth: { user: 'shop', password: 'shop' } });
  const singleton = await app.mutex('singleton').acquire();
  await app.barrier('other').enter({ count: 1 });
  const revoke: Revoke = () => root.admin.users.revokeRole('shop', 'shop');
  const restore = async (): Promise<void> => {
    await cluster.advance(300);
    await root.admin.users.grantRole('shop', 'shop');
    await cluster.advance(5_000);
    expect(singleton.state).toBe('held');
  };
  return { cluster, root, app, revoke, restore, warnings };
}

it.each<[string, (client: Client, work: Revoke) => Promise<unknown>]>([
  ['mutex', (client, work) => client.mutex('m').run(work)],
  ['cached mutex', (client, work) => client.mutex('m', { keepFor: 100 }).run(work)],
  ['web lock', (client, work) => client.locks.request('m', work)],
  ['multi-lock', (client, work) => client.multiLock(['m', 'n']).run(work)],
  ['permit', (client, work) => client.semaphore('s', { permits: 1 }).run(work)],
  ['leadership', (client, work) => client.election('e').lead(work)],
  [
    "mutex on the application's lease",
    async (client, work) => {
      const lock = await client.mutex('m').acquire({ lease: await client.lease.grant({ ttl: 10_000 }) });
      await work();
      await lock.release();
    },
  ],
  [
    'mutex with releaseOp',
    (client, work) => client.mutex('m').run((lock) => work().then(() => client.txn().then(lock.releaseOp()).commit())),
  ],
  [
    'barrier',
    async (client, work) => {
      const presence = await client.barrier('b').enter({ count: 1 });
      await work();
      await presence.leave();
    },
  ],
])('a %s whose release was denied is free once the permission is back', async (_, use) => {
  const { cluster, root, app, revoke, restore } = await start();
  await cluster.advanceUntil(use(app, revoke).catch((error) => expect(error.code).toBe('PERMISSION_DENIED')));
  await restore();
  await cluster.advanceUntil(
    use(root, () => Promise.resolve()),
    { timeLimit: 1_000 },
  );
});

it('a denied background release is logged, and succeeds once the permission is back', async () => {
  const { root, app, revoke, restore, warnings } = await start();
  await app.locks.request('m', { waitForRelease: false }, revoke);
  await restore();
  expect(warnings).toContainEqual(expect.stringMatching(/background release has failed: .*PERMISSION_DENIED/));
  expect(await root.mutex('m').tryAcquire()).not.toBeNull();
});

it('a waiter whose withdrawal was denied leaves the queue once the permission is back', async () => {
  const { cluster, root, app, revoke, restore } = await start();
  const held = await root.mutex('m').acquire();
  const waiting = app
    .mutex('m')
    .acquire({ timeout: 300 })
    .catch(() => undefined);
  await cluster.advance(100);
  await revoke();
  await cluster.advanceUntil(waiting);
  await restore();
  await held.release();
  expect(await root.mutex('m').tryAcquire()).not.toBeNull();
});

it('a cron run whose result was denied is recorded once the permission is back', async () => {
  const { cluster, root, app, revoke, restore } = await start();
  let hasRun = false;
  await app.cron('c', { rule: '15 * * * * *', timezone: 'UTC' }, async () => {
    await revoke();
    hasRun = true;
  });
  await waitFor(cluster, () => hasRun);
  await restore();
  const { entries } = await root.kv.list({ prefix: '' });
  expect(entries.map((entry) => entry.text()).join()).toContain('"state":"succeeded"');
});

it('a lock or barrier that was denied from the start causes no retries', async () => {
  const { cluster, app, revoke, restore } = await start();
  await revoke();
  for (const call of [() => app.mutex('m').acquire({ ttl: 60_000 }), () => app.barrier('b').enter({ count: 1 })])
    await expect(call()).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
  await cluster.advance(200);
  const { sent } = app.stats();
  await restore();
  expect(app.stats().sent).toBe(sent);
});
