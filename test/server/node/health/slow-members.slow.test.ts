import { describe, expect, it } from 'vitest';
import type { RunningMember } from '../node-cluster.ts';
import { observedCluster } from './observed-cluster.ts';

async function busyCluster(size = 3) {
  const observed = await observedCluster(size);
  const { cluster, clock, leader, every, writeEvery } = observed;
  writeEvery(100);
  const { term } = leader.node.core;
  /** Blocks the event loops of `members()` for 300 of every 400 ms. */
  const stall = (members: () => readonly (RunningMember | undefined)[]): void =>
    every(400, () => {
      for (const member of members()) {
        member?.process.pause();
        clock.setTimer(() => member?.process.resume(), 300);
      }
    });
  const elections = (): number => Math.max(...cluster.running.map(({ node }) => node.core.term)) - term;
  return { ...observed, stall, elections };
}

describe('a slow leader', () => {
  it.each([
    [250, 2200],
    [600, 2000],
    [60_000, 1100],
  ])('with syncs of %i ms is replaced within %i ms', async (syncMs, withinMs) => {
    const { cluster, clock, leader, setSyncMs, elections } = await busyCluster();
    setSyncMs(leader, syncMs);
    await clock.advance(withinMs);
    expect(elections()).toBe(1);
    await clock.advance(10_000);
    expect([elections(), cluster.leader() === leader]).toEqual([1, false]);
  });

  it('is replaced if its event loop keeps stalling', async () => {
    const { clock, leader, stall, elections } = await busyCluster();
    stall(() => [leader]);
    await clock.advance(3000);
    expect(elections()).toBe(1);
  });

  it('steps down if its disk hangs and the followers run an older release', async () => {
    const { cluster, clock, leader, setSyncMs, elections } = await busyCluster();
    cluster.network = ({ message }) => {
      if (message.kind === 'raft') Reflect.deleteProperty(message.message, 'delays');
      return [1];
    };
    setSyncMs(leader, 60_000);
    await clock.advance(2500);
    expect(elections()).toBeGreaterThan(0);
  });

  it('stays after a single slow sync', async () => {
    const { clock, leader, setSyncMs, elections } = await busyCluster();
    setSyncMs(leader, 900);
    await clock.advance(200);
    setSyncMs(leader, 0);
    await clock.advance(5000);
    expect(elections()).toBe(0);
  });

  it.each([600, 2500])('stays, and all members stay ready, if every sync takes about %i ms', async (ms) => {
    const { cluster, clock, leader, setSyncMs, elections, readiness } = await busyCluster();
    for (const member of cluster.running) setSyncMs(member, member === leader ? ms * 1.1 : ms);
    await clock.advance(30_000);
    expect([elections(), readiness, leader.node.core.role]).toEqual([0, [], 'leader']);
  });

  it('stays if all event loops stall', async () => {
    const { cluster, clock, stall, elections } = await busyCluster();
    stall(() => cluster.running);
    await clock.advance(15_000);
    expect(elections()).toBe(0);
  });

  it('stays if the quorum needs its disk anyway', async () => {
    const { cluster, clock, leader, follower, setSyncMs, elections } = await busyCluster();
    cluster.crash(follower.node.id);
    setSyncMs(leader, 600);
    await clock.advance(10_000);
    expect(elections()).toBe(0);
  });

  it('is replaced only every five minutes once the load has slowed down the same leader twice', {
    tags: 'expensive',
  }, async () => {
    const { cluster, clock, stall, elections } = await busyCluster();
    stall(() => [cluster.leader()]);
    const counts = [];
    for (const ms of [15_000, 10_000, 280_000, 30_000]) {
      await clock.advance(ms);
      counts.push(elections());
    }
    expect(counts).toEqual([1, 2, 2, 3]);
  });

  it.each([
    ['stays slow', 600],
    ['has recovered', 0],
  ])('is replaced 15 s after it took over from a slow leader that %s', async (_, firstSyncMs) => {
    const { cluster, clock, leader, setSyncMs, elections } = await busyCluster(5);
    setSyncMs(leader, 600);
    await clock.advance(5000);
    const second = await cluster.untilLeader();
    setSyncMs(leader, firstSyncMs);
    setSyncMs(second, 600);
    await clock.advance(10_000);
    expect(elections()).toBe(1);
    await clock.advance(3000);
    expect([elections(), cluster.leader() === second]).toEqual([2, false]);
    await clock.advance(20_000);
    expect(elections()).toBe(2);
  });

  it('is replaced again after its successor was healthy for a while, but not by the first slow member', async () => {
    const { cluster, clock, leader, setSyncMs } = await busyCluster(5);
    setSyncMs(leader, 600);
    await clock.advance(20_000);
    const second = await cluster.untilLeader();
    setSyncMs(second, 600);
    await clock.advance(3000);
    expect([leader.node.id, second.node.id]).not.toContain((await cluster.untilLeader()).node.id);
  });
});

it('a leader that shuts down does not choose a slow successor', async () => {
  const { cluster, clock, leader, follower, other } = await observedCluster();
  follower.process.pause();
  await clock.advance(500);
  follower.process.resume();
  await clock.advance(200);
  await cluster.stop(leader.node.id);
  expect(other.node.core.role).toBe('leader');
});

it('a follower lags for as long as its disk is much slower than the others', async () => {
  const { clock, follower, changes, readiness, writeEvery, setSyncMs } = await observedCluster();
  setSyncMs(follower, 500);
  writeEvery(700);
  await clock.advance(2500);
  changes.length = 0;
  await clock.advance(10_000);
  expect([follower.kv.servingState, changes, readiness]).toEqual(['lagging', [], [false]]);
  setSyncMs(follower, 0);
  await clock.advance(1000);
  expect([follower.kv.servingState, follower.kv.isReady]).toEqual(['serving', true]);
});
