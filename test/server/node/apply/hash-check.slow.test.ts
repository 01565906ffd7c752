/** Tests that members with diverged state are detected and stop serving. */
import { afterEach, describe, expect, it } from 'vitest';
import { compareBigints } from '../../../../server/lib/bytes.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { LIMITS } from '../../../../server/node/limits.ts';
import { HashCheck } from '../../../../server/node/apply/hash-check.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import { StateHashes } from '../../../../server/storage/state-hash.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from '../node-cluster.ts';
import { compact, put } from '../requests.ts';

let cluster = new NodeCluster(0);
afterEach(async () => {
  for (const { node } of cluster.running) cluster.remove(node.id);
});

async function start(
  size: number,
  options: ClusterOptions = {},
): Promise<{ leader: RunningMember; followers: readonly RunningMember[] }> {
  cluster = new NodeCluster(size, options);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.run(leader.kv.put(put('before', 'x')));
  await cluster.quiet();
  return { leader, followers: cluster.followers() };
}

/** Makes the member apply a different value in place of `value`, so that its state diverges. */
function injectDivergence({ node }: RunningMember, value = 'right'): void {
  const { machine } = node;
  const apply = machine.apply.bind(machine);
  const wrong = (command: Command): Command =>
    command.kind === 'put' && command.value === value ? { ...command, value: 'wrong' } : command;
  machine.apply = (command, ...rest) => apply(wrong(command), ...rest);
}

async function write(member: RunningMember, value = 'right'): Promise<void> {
  await cluster.run(member.kv.put(put('k', value)));
}

const nextCheck = (): Promise<void> => cluster.clock.advance(LIMITS.stateCheckMs + 2 * LIMITS.stateCheckRepeatMs);
const stopped = (): readonly bigint[] => cluster.fatals.map(({ id }) => id).sort(compareBigints);

describe('state hash check with identical members', () => {
  it('reports no divergence across restarts, snapshots and compactions', async () => {
    cluster = new NodeCluster(3, { snapshotCount: 20, snapshotCatchUpEntries: 5 });
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    const [one, other] = cluster.followers();
    if (one === undefined || other === undefined) throw new Error('no followers');
    cluster.isolate(one.node.id);
    await cluster.clock.advance(2500);
    for (let i = 0; i < 60; i += 1) await write(leader, `v${i}`);
    cluster.crash(other.node.id);
    await cluster.start(other.node.id);
    await cluster.run(leader.kv.compact(compact(30), true));
    cluster.heal();
    await cluster.quiet();
    await write(leader);
    await nextCheck();
    expect(cluster.fatals).toEqual([]);
    const { index } = leader.store.hashes;
    const stateHashes = cluster.running.map(({ store }) => store.hashes.at(index));
    expect(stateHashes).toEqual([leader.store.hashes.latest, leader.store.hashes.latest, leader.store.hashes.latest]);
  });
});

describe('a member whose state hash differs from the majority', () => {
  it('stops and reports the log index, while the other members keep serving', async () => {
    const { leader, followers } = await start(3);
    const [wrong] = followers;
    if (wrong === undefined) throw new Error('no follower');
    await nextCheck();
    injectDivergence(wrong);
    await write(leader);
    await nextCheck();
    expect(cluster.fatals).toMatchObject([{ id: wrong.node.id, cause: 'stateDiffers' }]);
    const { index } = leader.store.hashes;
    expect(String(cluster.fatals[0]?.error)).toContain(
      `other members at index ${index}, revision ${leader.node.machine.revision}; it last matched at index ${index - 1}`,
    );
    expect(wrong.node.isServing).toBe(false);
    await write(leader, 'after');
  });

  it('is detected immediately after a compaction', async () => {
    const { leader, followers } = await start(3);
    for (const one of followers.slice(0, 1)) injectDivergence(one);
    await write(leader);
    await cluster.run(leader.kv.compact(compact(2), false));
    await cluster.clock.advance(500);
    expect(stopped()).toEqual([followers[0]?.node.id]);
  });

  it('is detected after a partition heals', async () => {
    const { leader, followers } = await start(3);
    const [wrong] = followers;
    if (wrong === undefined) throw new Error('no follower');
    cluster.isolate(wrong.node.id);
    injectDivergence(wrong);
    await write(leader);
    await cluster.clock.advance(2 * LIMITS.lazyWriteMs);
    cluster.heal();
    await cluster.clock.advance(3 * LIMITS.stateCheckRepeatMs);
    expect(stopped()).toEqual([wrong.node.id]);
  });

  it('stops and is replaced by a new leader if it was the leader', async () => {
    const { leader, followers } = await start(3);
    injectDivergence(leader);
    await write(leader);
    await nextCheck();
    expect(stopped()).toEqual([leader.node.id]);
    cluster.remove(leader.node.id);
    const next = await cluster.untilLeader();
    expect(followers).toContain(next);
    await write(next, 'after');
  });

  it('persists the index at which it diverged across a restart', async () => {
    const { leader, followers } = await start(3);
    const [wrong] = followers;
    if (wrong === undefined) throw new Error('no follower');
    injectDivergence(wrong);
    await write(leader);
    await nextCheck();
    const { index } = leader.store.hashes;
    cluster.crash(wrong.node.id);
    const again = await cluster.start(wrong.node.id);
    expect(again.loaded.divergedIndex).toBe(index);
  });

  it('is detected despite message loss', async () => {
    const { leader, followers } = await start(3);
    const [wrong] = followers;
    if (wrong === undefined) throw new Error('no follower');
    const random = seededRandom(7);
    cluster.network = ({ message }) => (message.kind === 'stateCheck' && random.below(3) === 0 ? [] : [1]);
    injectDivergence(wrong);
    await write(leader);
    await nextCheck();
    await cluster.clock.advance(9 * LIMITS.stateCheckRepeatMs);
    expect(stopped()).toEqual([wrong.node.id]);
  });
});

describe('a diverged member that misses the hash mismatch notification', () => {
  it('is notified again after each later hash check, until it shuts down', async () => {
    const { leader, followers } = await start(3);
    const [wrong] = followers;
    if (wrong === undefined) throw new Error('no follower');
    const mismatchIndexes = new Set<number>();
    cluster.network = ({ message }) => {
      if (message.kind !== 'stateCheck' || message.purpose !== 'refute') return [1];
      mismatchIndexes.add(message.index);
      return mismatchIndexes.size < 3 ? [] : [1];
    };
    injectDivergence(wrong);
    await write(leader);
    await nextCheck();
    for (const value of ['a', 'b', 'c']) {
      await write(leader, value);
      await cluster.clock.advance(LIMITS.stateCheckRepeatMs);
    }
    expect(mismatchIndexes.size).toBe(3);
    expect(stopped()).toEqual([wrong.node.id]);
  });
});

describe('a state hash mismatch between two members', () => {
  it('stops both members of a two-member cluster', async () => {
    const { leader } = await start(2);
    injectDivergence(leader);
    await write(leader);
    await nextCheck();
    expect(stopped()).toEqual([1n, 2n]);
  });

  it.each([0, 1])(
    'stops only the diverged member once a restarted third member breaks the tie (writes before the restart: %i)',
    async (writes) => {
      const { leader, followers } = await start(3);
      const [wrong, offline] = followers;
      if (wrong === undefined || offline === undefined) throw new Error('no followers');
      cluster.crash(offline.node.id);
      injectDivergence(wrong);
      await write(leader);
      await nextCheck();
      expect(stopped()).toEqual([]);
      if (writes > 0) await write(leader, 'later');
      await cluster.start(offline.node.id);
      await cluster.clock.advance(3 * LIMITS.stateCheckRepeatMs);
      expect(stopped()).toEqual([wrong.node.id]);
    },
  );

  it('stops only the diverged member once a third member catches up from a snapshot and breaks the tie', async () => {
    const { leader, followers } = await start(3, { snapshotCount: 10, snapshotCatchUpEntries: 2 });
    const [wrong, offline] = followers;
    if (wrong === undefined || offline === undefined) throw new Error('no followers');
    cluster.crash(offline.node.id);
    await cluster.clock.advance(5_000);
    injectDivergence(wrong);
    for (let count = 0; count < 30; count += 1) await write(leader);
    await nextCheck();
    const later = Promise.withResolvers<void>();
    const open = leader.store.openSnapshot.bind(leader.store);
    leader.store.openSnapshot = () => later.promise.then(open);
    const { store } = await cluster.start(offline.node.id);
    await cluster.clock.advance(LIMITS.stateCheckRepeatMs);
    await write(leader, 'later');
    await cluster.clock.advance(LIMITS.stateCheckRepeatMs);
    expect(store.hashes.index).toBeLessThan(10);
    later.resolve();
    await cluster.clock.advance(3 * LIMITS.stateCheckRepeatMs);
    expect(stopped()).toEqual([wrong.node.id]);
  });

  it('stops both after a timeout if the third member, which could break the tie, stays down', async () => {
    const { leader, followers } = await start(3);
    const [wrong, offline] = followers;
    if (wrong === undefined || offline === undefined) throw new Error('no followers');
    cluster.crash(offline.node.id);
    injectDivergence(wrong);
    await write(leader);
    await nextCheck();
    await cluster.clock.advance(LIMITS.stateTieTimeoutMs);
    expect(stopped()).toEqual([leader.node.id, wrong.node.id].sort(compareBigints));
  });
});

describe('a member upgraded from a release without comparable state hashes', () => {
  it("adopts the leader's state hash, and is checked for divergence from then on", async () => {
    const { leader, followers } = await start(3);
    const [updated] = followers;
    if (updated === undefined) throw new Error('no follower');
    const { index } = updated.store.hashes;
    updated.store.hashes.restart({ index, revision: updated.node.machine.revision }, { origin: 9, sum: 0 });
    await write(leader, 'more');
    await nextCheck();
    expect(cluster.fatals).toEqual([]);
    expect(updated.store.hashes.latest).toEqual(leader.store.hashes.latest);
    injectDivergence(updated);
    await write(leader);
    await nextCheck();
    expect(stopped()).toEqual([updated.node.id]);
  });
});

describe('a member that has just joined', () => {
  it("receives no state hash check until the leader's own hash covers all committed entries", () => {
    const stateHashes = new StateHashes();
    const entries = (count: number) => Array.from({ length: count }, () => ({ writes: 0, revision: 1 }));
    stateHashes.add([], entries(2), 2);
    const checkRequests: [bigint, number][] = [];
    const raft = { id: 1n, role: 'leader', term: 1, leader: 1n, conf: { voters: [1n, 2n], learners: [] } } as const;
    const comparison = new HashCheck({
      raft: { ...raft, commitIndex: 5, isConfKnown: true, hasMatchedLeader: true },
      transport: {
        levelOf: () => 1,
        send: (to, message) => {
          if (message.kind === 'stateCheck') checkRequests.push([to, message.index]);
        },
      },
      store: { hashes: stateHashes, markDiverged: () => Promise.resolve() },
      clock: { now: () => 0 },
      logger: silentLogger,
      options: {},
      state: () => ({ compactedRevision: 0 }),
      stop: () => undefined,
    });
    for (const now of [0, 1, 2 * LIMITS.stateCheckRepeatMs, 2 * LIMITS.stateCheckMs]) comparison.tick(now);
    expect(checkRequests).toEqual([]);
    stateHashes.add([], entries(3), 5);
    comparison.tick(2 * LIMITS.stateCheckMs + 1);
    expect(checkRequests).toEqual([[2n, 5]]);
  });
});
