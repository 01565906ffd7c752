/** The lock commands that need feature level 7, which the cluster reaches only when it must. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { FEATURES } from '../../../server/node/options.js';
import { acquire, lockNames } from '../state/grant-commands.js';
import { NodeCluster } from './node-cluster.js';

/** Starts three members, of which member 1 leads and member 3 supports `level`. Lease 1 holds 16 locks. */
async function start(level: number): Promise<NodeCluster> {
  const cluster = new NodeCluster(3);
  onTestFinished(() => expect(cluster.fatals).toEqual([]));
  cluster.releaseOf = (id) => (id === 3n ? { ...FEATURES, known: level } : FEATURES);
  await cluster.startAll();
  cluster.member(1n).node.campaign();
  const { leases, grants } = await cluster.untilLeader();
  await cluster.run(leases.grant({ id: 1n, ttl: 600n }));
  await cluster.run(grants.acquire(acquire('holder', 1n, { names: lockNames(16), lockDelayMs: 60_000 })));
  await cluster.quiet();
  return cluster;
}

const levels = ({ running }: NodeCluster): number[] => running.map(({ node }) => node.machine.level);

describe.each([
  ['a steal', acquire('a', 1n, { names: ['n0'], steals: true })],
  ['a request for 17 locks', acquire('a', 1n, { names: lockNames(17) })],
])('%s', (_, command) => {
  it('raises the feature level, and survives a restart', async () => {
    const cluster = await start(7);
    expect(levels(cluster)).toEqual([0, 0, 0]);
    await cluster.run(cluster.member(2n).grants.acquire(command));
    await cluster.quiet();
    cluster.crash(3n);
    const { node } = await cluster.start(3n);
    await cluster.quiet();
    expect(levels(cluster)).toEqual([7, 7, 7]);
    expect(node.machine.grants.queue('n0')?.waiting).toEqual([cluster.member(1n).node.machine.grants.find('a')]);
    expect(node.machine.grants.isCurrent('n1', 1)).toBe(command.steals !== true);
  });

  it('is rejected by leader and follower while a member runs an older release', async () => {
    const cluster = await start(6);
    for (const id of [1n, 2n]) {
      await expect(cluster.run(cluster.member(id).grants.acquire(command))).rejects.toMatchObject({
        code: 'UNIMPLEMENTED',
        message: expect.stringContaining('every member'),
      });
    }
    expect(levels(cluster)).toEqual([0, 0, 0]);
  });
});

it('a listing repeats all names of a small request, and only the listed name of a large one', async () => {
  const cluster = await start(7);
  const { grants } = cluster.member(1n);
  await cluster.run(grants.acquire(acquire('a', 1n, { names: lockNames(128) })));
  const { queues } = await cluster.run(grants.describe({ key: 'n7', rangeEnd: '' }, 1));
  expect(queues).toMatchObject([{ granted: [{ names: lockNames(16) }], waiting: [{ names: ['n7'] }] }]);
});

describe('a forced revocation of a lease', () => {
  it('applies the lock-delay, and raises the feature level only for a lease that has one', async () => {
    const cluster = await start(7);
    const { leases, node } = cluster.member(2n);
    await cluster.run(leases.grant({ id: 2n, ttl: 600n }));
    await cluster.run(leases.revoke(2n, {}, true));
    expect(node.machine.level).toBe(0);
    await cluster.run(leases.revoke(1n, {}, true));
    await cluster.clock.advance(59_000);
    expect([levels(cluster), node.machine.grants.size]).toEqual([[7, 7, 7], 1]);
    await cluster.clock.advance(3_000);
    expect(node.machine.grants.size).toBe(0);
  });

  it('succeeds without the delay, and gives the reason, while a member runs an older release', async () => {
    const cluster = await start(6);
    const { leases, node } = cluster.member(1n);
    const { whyNoDelay } = await cluster.run(leases.revoke(1n, {}, true));
    expect([whyNoDelay, node.machine.grants.size]).toEqual([expect.stringContaining('member 3 runs an older'), 0]);
  });
});
