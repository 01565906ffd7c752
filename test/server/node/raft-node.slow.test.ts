import { afterEach, describe, expect, it } from 'vitest';
import { USUAL_BUDGET } from '../../../server/lib/memory-budget.ts';
import { LIMITS } from '../../../server/node/limits.ts';
import type { StoreDisk } from '../../../server/storage/store-disk.ts';
import { codeOf } from '../../harness/error-codes.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from './node-cluster.ts';
import { compact, del, get, getAll, put, txn } from './requests.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

interface Three {
  readonly leader: RunningMember;
  readonly one: RunningMember;
  readonly other: RunningMember;
}

async function three(options: ClusterOptions = {}): Promise<Three> {
  cluster = new NodeCluster(3, options);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  const [one, other] = cluster.followers();
  if (one === undefined || other === undefined) throw new Error('no followers');
  return { leader, one, other };
}

async function versionOf(member: RunningMember, key: string): Promise<number> {
  const { kvs } = await cluster.run(member.kv.range(get(key)));
  return kvs[0]?.version ?? 0;
}

/** Proposes a put and records every outcome, so that tests can check that there is exactly one. */
function proposeCounted(member: RunningMember, key: string): { readonly outcomes: readonly string[] } {
  const outcomes: string[] = [];
  member.node.propose(put(key, 'v'), cluster.clock.now() + 7000, {
    applied: () => void outcomes.push('applied'),
    failed: ({ code }) => void outcomes.push(code),
  });
  return { outcomes };
}

describe('a leader whose disk takes longer than an election timeout', () => {
  const slowWrite = (): Promise<void> => new Promise((done) => void cluster.clock.setTimer(done, 1_200));

  it('steps down', async () => {
    const { leader } = await three();
    cluster.probe(leader.node.id).beforeWrite = slowWrite;
    await cluster.run(leader.kv.put(put('k', 'v')));
    await cluster.until(() => cluster.leader()?.node.id !== leader.node.id);
  });

  it('stays leader if the write only seemed slow because the process was paused', async () => {
    cluster = new NodeCluster(1);
    const { node, kv } = await cluster.start(1n);
    await cluster.untilLeader();
    const { term } = node.core;
    cluster.probe(1n).beforeWrite = () => new Promise((done) => void cluster.clock.setTimer(done, 200));
    const written = kv.put(put('k', 'v'));
    await cluster.clock.settle();
    cluster.clock.skip(5_000);
    await cluster.run(written);
    expect(node.core.term).toBe(term);
  });

  it('stays leader if the cause is a large write that is equally slow on the followers', {
    tags: 'expensive',
  }, async () => {
    const keys = 20_000;
    let isSlow = false;
    const wrapDisk = (disk: StoreDisk): StoreDisk => {
      const write = disk.engine.write.bind(disk.engine);
      disk.engine.write = (ops) => (isSlow && ops.length >= keys ? slowWrite().then(() => write(ops)) : write(ops));
      return disk;
    };
    const { leader } = await three({ wrapDisk });
    for (let first = 0; first < keys; first += 1000) {
      const success = Array.from({ length: 1000 }, (_, place) => put(`k${first + place}`, 'v'));
      await cluster.run(leader.kv.txn(txn({ success })));
    }
    await cluster.quiet();
    const { term } = leader.node.core;
    isSlow = true;
    await cluster.run(leader.kv.deleteRange(del('k', 'l')));
    await cluster.clock.advance(3_000);
    await cluster.quiet();
    expect(leader.node.core.term).toBe(term);
  });
});

describe('a RaftNode cluster', () => {
  it('elects a leader, and any member takes writes and reads', async () => {
    await three();
    for (const id of cluster.ids) {
      const { kv } = cluster.member(id);
      const answer = await cluster.run(kv.put(put(`k${id}`, `v${id}`)));
      expect(answer.header.memberId).toBe(id);
      expect(answer.header.revision).toBe(Number(id) + 1);
    }
    for (const id of cluster.ids) {
      const { kvs, header } = await cluster.run(cluster.member(id).kv.range(get('k2')));
      expect(kvs.map((kv) => kv.value)).toEqual(['v2']);
      expect(header.revision).toBe(4);
    }
  });

  it('keeps acknowledged writes when every member loses power at once', async () => {
    await three();
    for (let i = 0; i < 20; i += 1) await cluster.run(cluster.member(1n).kv.put(put(`k${i}`, `v${i}`)));
    for (const id of cluster.ids) cluster.crash(id);
    await cluster.startAll();
    await cluster.untilLeader();
    for (let i = 0; i < 20; i += 1) {
      const { kvs } = await cluster.run(cluster.member(2n).kv.range(get(`k${i}`)));
      expect(kvs[0]?.value).toBe(`v${i}`);
    }
  });

  it('applies each entry exactly once across restarts, including failed commands', async () => {
    cluster = new NodeCluster(1);
    await cluster.start(1n);
    let leader = await cluster.untilLeader();
    for (let boot = 1; boot <= 5; boot += 1) {
      await cluster.run(leader.kv.put(put('k', `${boot}`)));
      expect(await cluster.run(codeOf(leader.kv.put(put('', 'x'))))).toBe('EMPTY_KEY');
      expect(await cluster.run(codeOf(leader.kv.compact(compact(1000), false)))).toBe('FUTURE_REVISION');
      const { appliedIndex } = leader.node.status();
      if (boot % 2 === 0) await cluster.stop(1n);
      else cluster.crash(1n);
      await cluster.start(1n);
      leader = await cluster.untilLeader();
      await cluster.quiet();
      // Only the new leader's no-op entry was added.
      expect(leader.node.status().appliedIndex).toBe(appliedIndex + 1);
      expect(await versionOf(leader, 'k')).toBe(boot);
      expect(leader.node.machine.revision).toBe(boot + 1);
    }
  });

  it('restores a history larger than one read batch after a crash', async () => {
    cluster = new NodeCluster(1);
    await cluster.start(1n);
    const leader = await cluster.untilLeader();
    const requests = Math.ceil((2.5 * LIMITS.rebuildSliceRecords) / 128);
    for (let i = 0; i < requests; i += 1) {
      const success = Array.from({ length: 128 }, (_, op) => put(`k${op}`, `${i}`));
      await cluster.run(leader.kv.txn(txn({ success })));
    }
    const before = await cluster.run(leader.kv.admin.hashKv(0));
    cluster.crash(1n);
    await cluster.start(1n);
    const again = await cluster.untilLeader();
    await cluster.quiet();
    expect(await cluster.run(again.kv.admin.hashKv(0))).toMatchObject({
      hash: before.hash,
      hashRevision: requests + 1,
    });
    expect(await versionOf(again, 'k0')).toBe(requests);
  });

  it('applies a burst that exceeds the limit of pending disk writes', { tags: 'expensive' }, async () => {
    cluster = new NodeCluster(1);
    await cluster.start(1n);
    const leader = await cluster.untilLeader();
    const held = Promise.withResolvers<void>();
    cluster.probe(1n).beforeWrite = () => held.promise;
    const ops = 128;
    const count = Math.ceil(USUAL_BUDGET.pendingWritesMax / ops) + 50;
    const first = leader.kv.put(put('first', 'v'));
    await cluster.clock.settle();
    const writes = Array.from({ length: count }, (_, i) => {
      return leader.kv.txn(txn({ success: Array.from({ length: ops }, (_, op) => put(`k${op}`, `${i}`)) }));
    });
    await cluster.clock.settle();
    cluster.probe(1n).beforeWrite = () => undefined;
    held.resolve();
    await cluster.run(first);
    await cluster.run(Promise.all(writes));
    expect(leader.node.machine.revision).toBe(count + 2);
    cluster.crash(1n);
    await cluster.start(1n);
    const again = await cluster.untilLeader();
    expect(await versionOf(again, 'k7')).toBe(count);
  });
});

describe('in-flight writes during a leader change', () => {
  it('fail with PROPOSAL_DROPPED as soon as the isolated old leader rejoins', async () => {
    const { leader, one } = await three();
    cluster.isolate(leader.node.id);
    const lost = Array.from({ length: 10 }, (_, i) => proposeCounted(leader, `lost${i}`));
    await cluster.until(() => cluster.leader() !== leader);
    await cluster.run(one.kv.put(put('next', 'v')));
    cluster.heal();
    const before = cluster.clock.now();
    await cluster.quiet();
    expect(cluster.clock.now() - before).toBeLessThan(1000);
    expect(lost.map(({ outcomes }) => outcomes)).toEqual(lost.map(() => ['PROPOSAL_DROPPED']));
    for (let i = 0; i < 10; i += 1) expect(await versionOf(one, `lost${i}`)).toBe(0);
  });

  it('succeed on the old leader if they had been replicated', async () => {
    const { leader, one } = await three();
    // The followers receive everything, but their responses are lost, so nothing commits.
    for (const { node } of cluster.followers()) cluster.cutOneWay(node.id, leader.node.id);
    const kept = Array.from({ length: 10 }, (_, i) => proposeCounted(leader, `kept${i}`));
    await cluster.until(() => cluster.leader() !== leader && cluster.leader() !== undefined);
    cluster.heal();
    await cluster.quiet();
    expect(kept.map(({ outcomes }) => outcomes)).toEqual(kept.map(() => ['applied']));
    for (let i = 0; i < 10; i += 1) expect(await versionOf(one, `kept${i}`)).toBe(1);
  });

  it('are retried transparently if they were forwarded to a crashed leader', async () => {
    const { leader, one, other } = await three();
    cluster.crash(leader.node.id);
    const forwarded = [one, other].flatMap((member) =>
      Array.from({ length: 10 }, (_, i) => ({
        key: `${member.node.id}/${i}`,
        ...proposeCounted(member, `${member.node.id}/${i}`),
      })),
    );
    await cluster.clock.advance(50);
    await cluster.until(() => forwarded.every(({ outcomes }) => outcomes.length > 0), 5000);
    expect(forwarded.map(({ outcomes }) => outcomes)).toEqual(forwarded.map(() => ['applied']));
    for (const { key } of forwarded) expect(await versionOf(one, key)).toBe(1);
  });

  it('are applied once if the leader crashes right after appending them', async () => {
    const { leader, one } = await three();
    const forwarded = Array.from({ length: 10 }, (_, i) => proposeCounted(one, `f${i}`));
    // The forward arrives and is replicated, but the leader's response to it is lost.
    cluster.network = ({ from, message }) => (from === leader.node.id && message.kind === 'forwardResult' ? [] : [1]);
    await cluster.clock.advance(2);
    cluster.crash(leader.node.id);
    await cluster.until(() => forwarded.every(({ outcomes }) => outcomes.length > 0), 5000);
    expect(forwarded.map(({ outcomes }) => outcomes)).toEqual(forwarded.map(() => ['applied']));
    for (let i = 0; i < 10; i += 1) expect(await versionOf(one, `f${i}`)).toBe(1);
  });

  it('are resent if the forwarded message is lost', async () => {
    const { one } = await three();
    let lost = 0;
    cluster.network = ({ message }) => {
      if (message.kind !== 'forward' || lost === 3) return [1];
      lost += 1;
      return [];
    };
    const before = cluster.clock.now();
    const { outcomes } = proposeCounted(one, 'k');
    await cluster.until(() => outcomes.length > 0, 5000);
    expect([lost, outcomes]).toEqual([3, ['applied']]);
    expect(cluster.clock.now() - before).toBeLessThan(2000);
    expect(await versionOf(one, 'k')).toBe(1);
  });

  it('are applied once if forwarded messages are duplicated and delayed across terms', async () => {
    const { one } = await three();
    // Each forward arrives three times: at once, a little later, and long after its term has ended.
    cluster.network = ({ message }) => (message.kind === 'forward' ? [1, 30, 4000] : [1]);
    const forwarded = Array.from({ length: 30 }, (_, i) => ({ key: `f${i}` }));
    for (const [i, { key }] of forwarded.entries()) {
      const follower = cluster.followers()[i % 2] ?? one;
      await cluster.run(follower.kv.put(put(key, 'v')));
      if (i % 10 === 9) await cluster.run(cluster.leader()?.node.handOver() ?? Promise.reject());
    }
    await cluster.clock.advance(5000);
    for (const { key } of forwarded) expect(await versionOf(one, key)).toBe(1);
  });

  it('time out without a quorum: OUTCOME_UNKNOWN if appended, otherwise DEADLINE_EXCEEDED', async () => {
    const { leader, one, other } = await three();
    cluster.crash(one.node.id);
    cluster.crash(other.node.id);
    const placed = proposeCounted(leader, 'placed');
    await cluster.clock.advance(2000);
    const waiting = proposeCounted(leader, 'waiting');
    const read = codeOf(leader.kv.range(get('placed')));
    await cluster.clock.advance(7100);
    expect([placed.outcomes, waiting.outcomes]).toEqual([['OUTCOME_UNKNOWN'], ['DEADLINE_EXCEEDED']]);
    expect(await read).toBe('TIMEOUT');
    // Serializable reads need no quorum and still work.
    expect(await cluster.run(codeOf(leader.kv.range(getAll({ serializable: true }))))).toBe('ok');
    expect(leader.node.queues()).toEqual({ proposals: 0, reads: 0, leases: 0, writes: 0 });
  });
});

describe('a linearizable read', () => {
  it('that arrives during a ReadIndex round starts the next round without waiting for a tick', async () => {
    cluster = new NodeCluster(3);
    await cluster.startAll();
    await cluster.untilLeader();
    await cluster.quiet();
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error('no follower');
    const startedAt = cluster.clock.now();
    const answeredAfter: number[] = [];
    const read = (): void =>
      follower.node.read({
        deadline: Infinity,
        ready: () => void answeredAfter.push(cluster.clock.now() - startedAt),
        failed: () => void answeredAfter.push(Infinity),
      });
    read();
    await cluster.clock.advance(1);
    read();
    await cluster.clock.advance(100);
    const [first = 0, second] = answeredAfter;
    // Messages take the same time on all links.
    expect(first).toBeGreaterThan(1);
    expect(second).toBe(2 * first);
  });

  it('is never served by an isolated leader that has not stepped down yet', async () => {
    const { leader, one } = await three();
    await cluster.run(leader.kv.put(put('k', 'old')));
    cluster.isolate(leader.node.id);
    const outcomes: (string | undefined)[] = [];
    const read = (): void => {
      leader.kv.range(get('k')).then(
        ({ kvs }) => void outcomes.push(kvs[0]?.value),
        () => undefined,
      );
    };
    for (let i = 0; i < 20; i += 1) {
      read();
      await cluster.clock.advance(40);
    }
    expect(leader.node.status().role).toBe('leader');
    await cluster.until(() => cluster.leader() !== leader && cluster.leader() !== undefined);
    await cluster.run(one.kv.put(put('k', 'new')));
    for (let i = 0; i < 20; i += 1) {
      read();
      await cluster.clock.advance(40);
    }
    expect(outcomes).toEqual([]);
    cluster.heal();
    await cluster.clock.advance(1500);
    // The new leader confirms the reads whose deadline had not passed.
    expect(outcomes.length).toBeGreaterThan(20);
    expect(new Set(outcomes)).toEqual(new Set(['new']));
  });

  it('returns no stale value from a leader that was replaced while paused', async () => {
    const { leader, one } = await three();
    await cluster.run(leader.kv.put(put('k', 'old')));
    // The process pauses after it starts the ReadIndex round, with the responses still queued.
    const read = leader.kv.range(get('k'));
    cluster.pause(leader.node.id);
    await cluster.until(() => cluster.leader() !== leader && cluster.leader() !== undefined);
    await cluster.run(one.kv.put(put('k', 'new')));
    cluster.resume(leader.node.id);
    const late = leader.kv.range(get('k'));
    const [first, second] = await cluster.run(Promise.all([read, late]));
    // The first read began before the new value was written, so either value is correct. The second began after.
    expect(['old', 'new']).toContain(first?.kvs[0]?.value);
    expect(second?.kvs[0]?.value).toBe('new');
  });

  it('on a follower waits until the follower has applied all acknowledged writes', async () => {
    const { leader, one } = await three();
    const held = Promise.withResolvers<void>();
    cluster.probe(one.node.id).beforeWrite = () => held.promise;
    await cluster.run(leader.kv.put(put('k', 'v')));
    let isAnswered = false;
    const read = one.kv.range(get('k')).then((answer) => {
      isAnswered = true;
      return answer;
    });
    await cluster.clock.advance(400);
    expect(isAnswered).toBe(false);
    const local = await one.kv.range(get('k', { serializable: true }));
    expect(local.kvs).toEqual([]);
    held.resolve();
    const { kvs } = await cluster.run(read);
    expect(kvs[0]?.value).toBe('v');
  });

  it('shares one ReadIndex request with thousands of concurrent reads', async () => {
    const { one } = await three();
    let readIndexRequests = 0;
    cluster.network = ({ message }) => {
      if (message.kind === 'raft' && message.message.type === 'readIndexRequest') readIndexRequests += 1;
      return [1];
    };
    const reads = Array.from({ length: 5000 }, () => one.kv.range(get('k')));
    await cluster.run(Promise.all(reads));
    expect(readIndexRequests).toBe(1);
  });
});

describe("the leader's Raft log", () => {
  it('is retained for a slow but active follower, which needs no snapshot', async () => {
    const { leader, one } = await three({ snapshotCount: 20, snapshotCatchUpEntries: 2 });
    let rebuilds = 0;
    cluster.onRebuild = () => {
      rebuilds += 1;
    };
    cluster.probe(one.node.id).beforeSync = () => new Promise((resolve) => cluster.clock.setTimer(resolve, 300));
    for (let i = 0; i < 300; i += 1) await cluster.run(leader.kv.put(put(`k${i % 5}`, `${i}`)));
    await cluster.quiet();
    expect(rebuilds).toBe(0);
    expect(leader.node.status().startIndex).toBeGreaterThan(100);
    expect(one.node.status().startIndex).toBeGreaterThan(100);
  });

  it('is trimmed past a crashed follower, which then catches up from a snapshot', async () => {
    const { leader, one } = await three({ snapshotCount: 20, snapshotCatchUpEntries: 5 });
    cluster.crash(one.node.id);
    await cluster.clock.advance(2500);
    for (let i = 0; i < 100; i += 1) await cluster.run(leader.kv.put(put(`k${i % 10}`, `v${i}`)));
    expect(leader.node.status().startIndex).toBeGreaterThan(50);
    const back = await cluster.start(one.node.id);
    await cluster.quiet();
    expect(back.node.status().startIndex).toBeGreaterThan(50);
    const hashes = [await cluster.run(back.kv.admin.hashKv(0)), await cluster.run(leader.kv.admin.hashKv(0))];
    expect(hashes[0]?.hash).toBe(hashes[1]?.hash);
  });
});

describe('a member that resumes from a long pause', () => {
  it('does not depose the leader', async () => {
    const { leader, one } = await three();
    const { term } = leader.node.core;
    cluster.pause(one.node.id);
    await cluster.clock.advance(10_000);
    cluster.resume(one.node.id);
    await cluster.clock.advance(3000);
    expect(leader.node.status()).toMatchObject({ role: 'leader', term });
    await cluster.run(one.kv.put(put('k', 'v')));
  });

  it('steps down and follows the new leader if it was the leader', async () => {
    const { leader, one } = await three();
    cluster.pause(leader.node.id);
    await cluster.clock.advance(4000);
    await cluster.run(one.kv.put(put('k', 'v')));
    cluster.resume(leader.node.id);
    await cluster.quiet();
    expect(leader.node.status().role).toBe('follower');
    expect(await versionOf(leader, 'k')).toBe(1);
  });
});
