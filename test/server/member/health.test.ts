import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { MemberHealth } from '../../../server/member/health.ts';
import { NodeCluster } from '../node/node-cluster.ts';

/** Returns the names of the failing checks. */
const failing = (health: MemberHealth): readonly string[] =>
  health.checks().flatMap(({ name, problem }) => (problem === undefined ? [] : [name]));

describe('readiness in an idle three-member cluster', () => {
  let cluster: NodeCluster;
  beforeEach(async () => {
    cluster = new NodeCluster(3);
    await cluster.startAll();
  });
  afterEach(() => cluster.stopAll());

  it('is reached after startup, and costs at most one quorum check every two seconds', async () => {
    const healths = cluster.running.map(({ node, process }) => new MemberHealth(node, process));
    expect(healths.map(failing)).toEqual(Array(3).fill(['state', 'quorum']));
    for (const health of healths) health.start();
    await cluster.until(() => healths.every((health) => failing(health).length === 0), 5_000);
    const seen = new Set<string>();
    const rounds = new Set<number>();
    for (let waited = 0; waited < 60_000; waited += 50) {
      await cluster.clock.advance(50);
      for (const name of healths.flatMap(failing)) seen.add(name);
      const { node } = cluster.member(1n);
      rounds.add(node.freshness.freshAt);
    }
    expect([...seen]).toEqual([]);
    expect(rounds.size).toBeLessThanOrEqual(31);
    for (const health of healths) health.stop();
    expect(healths.map(failing)).toEqual(Array(3).fill(['shutdown']));
  });

  it('is confirmed for a diagnosis without waiting for the periodic probe', async () => {
    const { node, process } = await cluster.untilLeader();
    const health = new MemberHealth(node, process);
    expect(await cluster.run(health.failedChecks())).toEqual([]);
    cluster.isolate(node.id);
    await cluster.clock.advance(6_000);
    expect(await cluster.run(health.failedChecks())).toEqual([{ name: 'quorum', problem: expect.any(String) }]);
  });

  it('is lost 5 s after a member loses the quorum, and returns when the partition heals', async () => {
    const { node, process } = await cluster.untilLeader();
    const health = new MemberHealth(node, process);
    health.start();
    await cluster.until(() => failing(health).length === 0);
    expect(await cluster.run(health.readProblem(false))).toBeUndefined();
    cluster.isolate(node.id);
    const waiting = health.readProblem(false);
    await cluster.clock.advance(2_900);
    expect(failing(health)).toEqual([]);
    await cluster.clock.advance(2_200);
    expect(failing(health)).toEqual(['quorum']);
    expect(await cluster.run(waiting)).toMatch(/^RANGE ERROR:.*not confirmed in time/);
    expect(await health.readProblem(false)).toBe('RAFT NO LEADER');
    expect(await health.readProblem(true)).toBeUndefined();
    cluster.heal();
    await cluster.until(() => failing(health).length === 0);
    health.stop();
  });
});

it('the readiness check of a follower with a stalled disk blames the disk, not the quorum', async () => {
  const cluster = new NodeCluster(3);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  const [follower] = cluster.followers();
  if (follower === undefined) throw new Error('no follower');
  const { node, process } = follower;
  const health = new MemberHealth(node, process, () => cluster.diskCallMsOf(node.id));
  health.start();
  await cluster.until(() => failing(health).length === 0);
  cluster.diskCallMsOf = () => 9_000;
  cluster.probe(node.id).beforeSync = () => new Promise(() => undefined);
  await cluster.run(
    leader.kv.admin.changeAlarm({ change: 'raise', alarm: { member: 1n, type: 'noSpace', isOwn: true } }),
  );
  await cluster.clock.advance(9_000);
  expect(health.checks().filter(({ problem }) => problem !== undefined)).toEqual([
    { name: 'state', problem: expect.stringMatching(/committed in the last 9 s: its disk has not responded for 9 s$/) },
  ]);
  health.stop();
});

it('a NOSPACE alarm fails /health as in etcd, but not the readiness check', async () => {
  const cluster = new NodeCluster(1);
  const { node, kv, process } = await cluster.start(1n);
  await cluster.untilLeader();
  const health = new MemberHealth(node, process);
  health.start();
  await cluster.run(kv.admin.changeAlarm({ change: 'raise', alarm: { member: 1n, type: 'noSpace', isOwn: true } }));
  expect(await health.readProblem(true)).toBe('ALARM NOSPACE');
  expect(await cluster.run(health.readProblem(false, ['NOSPACE']))).toBeUndefined();
  expect(failing(health)).toEqual([]);
  health.stop();
});

it('a CORRUPT alarm on any member fails the data_corruption health check until it is cleared', async () => {
  const cluster = new NodeCluster(1);
  const { node, kv, process } = await cluster.start(1n);
  await cluster.untilLeader();
  const health = new MemberHealth(node, process);
  await cluster.run(health.readProblem(false));
  const alarm = { member: 7n, type: 'corrupt', isOwn: false } as const;
  await cluster.run(kv.admin.changeAlarm({ change: 'raise', alarm }));
  expect(failing(health)).toEqual(['data_corruption']);
  await cluster.run(kv.admin.changeAlarm({ change: 'clear', alarm }));
  expect(failing(health)).toEqual([]);
  await cluster.stopAll();
});

it('a non-voting member fails the readiness check', async () => {
  const cluster = new NodeCluster(1);
  const { node, process } = await cluster.start(9n);
  expect(failing(new MemberHealth(node, process))).toContain('voter');
  await cluster.stopAll();
});
