/** Tests the withdrawal of a request for an expiring lock before, at and after the raise to feature level 10. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { FEATURES } from '../../../server/node/options.ts';
import { NodeCluster } from '../node/node-cluster.ts';
import { acquire, release } from '../state/grant-commands.ts';

const DURATION_MS = 300_000;

/** Starts three members, of which member 1 leads. With the floor of 0.11.0, the cluster starts at feature level 9. */
async function start(floor = 9) {
  const cluster = new NodeCluster(3);
  cluster.releaseOf = () => ({ ...FEATURES, floor });
  await cluster.startAll();
  onTestFinished(() => expect(cluster.fatals).toEqual([]));
  (await cluster.untilLeader()).node.transferLeadership(1n);
  await cluster.until(() => cluster.leader()?.node.id === 1n);
  await cluster.quiet();
  const grantsOf = (id: bigint) => cluster.member(id).grants;
  const request = (name: string) =>
    acquire(name, 0n, { names: [name], owner: 'o', durationMs: DURATION_MS, mayWait: false });
  const extension = (name: string) => ({ kind: 'grantExtend', name, owner: 'o', durationMs: DURATION_MS }) as const;
  const machine = () => cluster.member(1n).node.machine;
  return {
    cluster,
    machine,
    lock: (name: string) => cluster.run(grantsOf(1n).acquire(request(name))),
    extend: (name: string, fields = {}) => cluster.run(grantsOf(1n).acquire({ ...extension(name), ...fields })),
    extension,
    withdraw: async (name: string, id = 2n) =>
      (await cluster.run(grantsOf(id).release({ ...release(name), unlessExtended: true }))).released,
    restart: async (): Promise<void> => {
      await cluster.stopAll();
      await cluster.startAll();
      await cluster.untilLeader();
      await cluster.quiet();
    },
  };
}

describe('the withdrawal of an expiring lock', () => {
  it.each([1n, 2n])('spares only extended locks on member %s, also if they precede the raise', async (id) => {
    const { lock, extend, withdraw, machine } = await start();
    for (const name of ['before', 'across', 'plain']) await lock(name);
    await extend('before');
    expect(await withdraw('before', id)).toBe(false);
    expect(machine().level).toBe(10);
    for (const name of ['after', 'later plain']) await lock(name);
    for (const name of ['across', 'after']) await extend(name);
    for (const name of ['across', 'after', 'plain', 'later plain']) await withdraw(name, id);
    expect(machine().grants.names()).toEqual(['across', 'after', 'before']);
  });

  it.each([9, 10])('spares an extension that its member has not applied yet, at level %i', async (level) => {
    const { cluster, lock, withdraw, extension, machine } = await start();
    if (level === 10) await withdraw('none');
    await lock('a');
    await cluster.quiet();
    const extending = cluster.member(1n).grants.acquire(extension('a'));
    expect(await withdraw('a')).toBe(false);
    expect((await extending).token).toBe(machine().grants.find('a')?.token);
  });

  it('releases a lock that only its own request has extended, by its token', async () => {
    const { lock, extend, withdraw } = await start();
    for (const name of ['before the raise', 'after the raise']) {
      await extend(name, { token: (await lock(name)).token });
      expect(await withdraw(name)).toBe(true);
    }
  });

  it('after a restart, spares the locks that are extended or older than the raise', async () => {
    const { lock, extend, withdraw, restart, machine } = await start();
    await lock('old');
    await extend('old');
    await withdraw('none');
    for (const name of ['extended', 'plain']) await lock(name);
    await extend('extended');
    await restart();
    for (const name of ['old', 'extended', 'plain']) await withdraw(name, 1n);
    expect(machine().grants.names()).toEqual(['extended', 'old']);
  });

  it('spares an extended lock at the current floor, also while a member is down', async () => {
    const { cluster, lock, extend, withdraw } = await start(FEATURES.floor);
    cluster.crash(3n);
    await lock('a');
    await extend('a');
    expect(await withdraw('a')).toBe(false);
  });

  it('releases an extended lock at once if a member is down before the raise', async () => {
    const { cluster, lock, extend, withdraw, machine } = await start();
    cluster.crash(3n);
    await lock('a');
    await extend('a');
    const startedAt = cluster.clock.now();
    expect([await withdraw('a'), machine().level]).toEqual([true, 9]);
    expect(cluster.clock.now() - startedAt).toBeLessThan(50);
  });

  it('is the only request that raises the level or records an extension', async () => {
    const { cluster, lock, extend, withdraw, machine } = await start();
    const { grants, leases } = cluster.member(1n);
    await lock('a');
    await extend('a');
    expect(machine().grants.find('a')).not.toHaveProperty('isExtended');
    await cluster.run(grants.release(release('a')));
    await cluster.run(leases.grant({ id: 1n, ttl: 60n }));
    await cluster.run(grants.acquire(acquire('renewed', 1n)));
    expect([await withdraw('renewed', 1n), machine().level]).toEqual([true, 9]);
  });
});
