import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../../server/node/limits.js';
import { tickMs } from '../../../../server/node/options.js';
import { acquire, release } from '../../state/grant-commands.js';
import { NodeCluster, TEST_OPTIONS } from '../node-cluster.js';

const TICK_MS = tickMs(TEST_OPTIONS);

/** Returns a cluster just after a tick and a handover: `b` holds the lock `n`, and `c` waits for it. */
async function busyLock() {
  const cluster = new NodeCluster(3);
  await cluster.startAll();
  const { grants, leases, node } = await cluster.untilLeader();
  const { clock } = cluster;
  await cluster.run(leases.grant({ id: 1n, ttl: 60n }));
  for (const attempt of ['a', 'b', 'c']) await cluster.run(grants.acquire(acquire(attempt, 1n)));
  await cluster.run(grants.release(release('a')));
  await clock.advance(TICK_MS - (clock.now() % TICK_MS));
  const { lastIndex } = node.status();
  return { cluster, clock, grants, node, appended: () => node.status().lastIndex - lastIndex };
}

describe('an acquire of a busy lock', () => {
  it('shares one disk sync with the next release', async () => {
    const { cluster, clock, grants, node } = await busyLock();
    let syncs = 0;
    cluster.probe(node.id).beforeSync = () => void (syncs += 1);
    const queued = grants.acquire(acquire('d', 1n));
    await clock.advance(3);
    await cluster.run(Promise.all([queued, grants.release(release('b'))]));
    expect(syncs).toBe(1);
  });

  it('is appended at the next tick if no release comes', async () => {
    const { clock, grants, appended } = await busyLock();
    void grants.acquire(acquire('d', 1n));
    await clock.advance(TICK_MS - 1);
    expect(appended()).toBe(0);
    await clock.advance(1);
    expect(appended()).toBe(1);
  });

  it('stays ahead of a later acquire that a follower forwards', async () => {
    const { cluster, clock, grants, node } = await busyLock();
    void grants.acquire(acquire('d', 1n));
    void cluster.followers()[0]?.grants.acquire(acquire('e', 1n));
    await clock.advance(2 * TICK_MS);
    expect(node.machine.grants.queue('n')?.waiting.map(({ attempt }) => attempt)).toEqual(['c', 'd', 'e']);
  });

  it.each([
    ['may not wait', { mayWait: false }, 0],
    ['would be the first waiter', { priority: 1 }, 0],
    ['is for another lock', { names: ['other'] }, 0],
    ['comes long after the last release', {}, LIMITS.busyLockMs],
  ])('is appended at once if it %s', async (_, fields, afterMs) => {
    const { clock, grants, appended } = await busyLock();
    await clock.advance(afterMs);
    void grants.acquire(acquire('d', 1n, fields));
    await clock.advance(1);
    expect(appended()).toBe(1);
  });
});
