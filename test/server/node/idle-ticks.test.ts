import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../server/node/limits.ts';
import { Ticker } from '../../../server/node/loop-timing.ts';
import { tickMs } from '../../../server/node/options.ts';
import { type ClusterOptions, NodeCluster, TEST_OPTIONS } from './node-cluster.ts';
import { VirtualClock } from './virtual-clock.ts';

const TICK_MS = tickMs(TEST_OPTIONS);
/** Offsets that spread an event over the heartbeat interval. */
const PHASES_MS = [0, 23, 47, 71, 95];

async function idleCluster(phaseMs = 0, options: ClusterOptions = {}) {
  const cluster = new NodeCluster(3, options);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.clock.advance(1_000 + phaseMs);
  return { cluster, leader, clock: cluster.clock };
}

it('the Raft tick timer, which sleeps when idle, delivers the missed ticks on wake-up and then ticks normally', async () => {
  const clock = new VirtualClock();
  const delivered: number[] = [];
  const ticker = new Ticker(clock, TICK_MS, { due: (ticks) => void delivered.push(ticks), idleTicks: () => 12 });
  ticker.start();
  await clock.advance((LIMITS.ticksBeforeSleep + 12 + 5) * TICK_MS);
  ticker.wake();
  await clock.advance(2 * TICK_MS);
  expect(delivered.slice(LIMITS.ticksBeforeSleep)).toEqual([12, 5, 1, 1]);
});

describe('an idle cluster', () => {
  it('wakes each member only once per heartbeat interval, and misses no heartbeat', async () => {
    const { cluster, clock } = await idleCluster();
    const counts = { timers: 0, heartbeats: 0 };
    for (const { process } of cluster.running) {
      const setTimer = process.setTimer.bind(process);
      process.setTimer = (callback, ms) => {
        counts.timers += 1;
        return setTimer(callback, ms);
      };
    }
    cluster.network = ({ message }) => {
      if (message.kind === 'raft' && message.message.type === 'heartbeat') counts.heartbeats += 1;
      return [1];
    };
    await clock.advance(10 * TEST_OPTIONS.heartbeatMs);
    expect(counts).toEqual({ timers: 30, heartbeats: 20 });
  });

  it.each(PHASES_MS)(
    'expires a lease within one Raft tick of its deadline, although its timers sleep (start offset %i ms)',
    async (phaseMs) => {
      const { cluster, leader, clock } = await idleCluster(phaseMs);
      await cluster.run(leader.leases.grant({ id: 1n, ttl: 2n }));
      const { lastIndex } = leader.node.status();
      await clock.advance((leader.node.timedLease(1n)?.deadline ?? NaN) - clock.now() + TICK_MS);
      expect(leader.node.status().lastIndex).toBe(lastIndex + 1);
    },
  );

  it.each(PHASES_MS)(
    'detects a frozen leader without extra delay, although idle members suspend their tick timers (offset %i ms)',
    async (phaseMs) => {
      const detectionMs = async (isAwake: boolean): Promise<number> => {
        const { cluster, leader, clock } = await idleCluster(phaseMs, { seed: 1 + phaseMs });
        const [followers, frozenAt] = [cluster.followers(), clock.now()];
        cluster.pause(leader.node.id);
        while (followers.every(({ node }) => node.leader === leader.node.id)) {
          if (isAwake) for (const { node } of followers) node.unreachable(leader.node.id);
          await clock.advance(1);
        }
        return clock.now() - frozenAt;
      };
      expect(Math.abs((await detectionMs(false)) - (await detectionMs(true)))).toBeLessThan(TICK_MS);
    },
  );

  it('starts no election when its followers resume from a long pause', async () => {
    const { cluster, clock } = await idleCluster(0, { electionMs: 3 * TEST_OPTIONS.heartbeatMs });
    const sent = new Set<string>();
    cluster.network = ({ message }) => {
      if (message.kind === 'raft') sent.add(message.message.type);
      return [1];
    };
    for (const { node } of cluster.followers()) {
      cluster.pause(node.id);
      await clock.advance(2_000);
      cluster.resume(node.id);
      await clock.advance(500);
    }
    expect([...sent]).toEqual(['heartbeat', 'heartbeatResponse']);
  });
});
