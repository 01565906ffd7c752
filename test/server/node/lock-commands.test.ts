/** Steals, large lock requests and forced revocations in a cluster of three members. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { acquire, lockNames } from '../state/grant-commands.ts';
import { NodeCluster } from './node-cluster.ts';

/** Starts three members, of which member 1 leads. Lease 1 holds 16 locks. */
async function start(): Promise<NodeCluster> {
  const cluster = new NodeCluster(3);
  onTestFinished(() => expect(cluster.fatals).toEqual([]));
  await cluster.startAll();
  cluster.member(1n).node.campaign();
  const { leases, grants } = await cluster.untilLeader();
  await cluster.run(leases.grant({ id: 1n, ttl: 600n }));
  await cluster.run(grants.acquire(acquire('holder', 1n, { names: lockNames(16), lockDelayMs: 60_000 })));
  await cluster.quiet();
  return cluster;
}

describe.each([
  ['a steal', acquire('a', 1n, { names: ['n0'], steals: true })],
  ['a request for 17 locks', acquire('a', 1n, { names: lockNames(17) })],
])('%s', (_, command) => {
  it('survives a restart', async () => {
    const cluster = await start();
    await cluster.run(cluster.member(2n).grants.acquire(command));
    await cluster.quiet();
    cluster.crash(3n);
    const { node } = await cluster.start(3n);
    await cluster.quiet();
    expect(node.machine.grants.queue('n0')?.waiting).toEqual([cluster.member(1n).node.machine.grants.find('a')]);
    expect(node.machine.grants.isCurrent('n1', 1)).toBe(command.steals !== true);
  });
});

it('a listing repeats all names of a small request, and only the listed name of a large one', async () => {
  const cluster = await start();
  const { grants } = cluster.member(1n);
  await cluster.run(grants.acquire(acquire('a', 1n, { names: lockNames(128) })));
  const { queues } = await cluster.run(grants.describe({ key: 'n7', rangeEnd: '' }, 1));
  expect(queues).toMatchObject([{ granted: [{ names: lockNames(16) }], waiting: [{ names: ['n7'] }] }]);
});

it('the holder of a large request has all its names only if one lock is described', async () => {
  const cluster = await start();
  const { grants } = cluster.member(1n);
  const names = lockNames(128).map((name) => `large/${name}`);
  await cluster.run(grants.acquire(acquire('a', 1n, { names })));
  const namesIn = async (rangeEnd: string) =>
    (await cluster.run(grants.describe({ key: 'large/n7', rangeEnd }, 1))).queues[0]?.granted[0]?.names;
  expect([await namesIn(''), await namesIn('large0')]).toEqual([names, ['large/n7']]);
});

describe('a forced revocation of a lease', () => {
  it('applies the lock-delay', async () => {
    const cluster = await start();
    const { leases, node } = cluster.member(2n);
    await cluster.run(leases.revoke(1n, {}, 'operator'));
    await cluster.clock.advance(59_000);
    expect(node.machine.grants.size).toBe(1);
    await cluster.clock.advance(3_000);
    expect(node.machine.grants.size).toBe(0);
  });
});
