import { describe, expect, it } from 'vitest';
import type { Event } from '../../../../server/state/model/result.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { checkWatches } from '../../../verification/checkers/watch-checker.ts';
import { spec } from '../../watch/hub-kit.ts';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { compact, del, put, txn } from '../../node/requests.ts';
import { Watching } from '../../node/watching.ts';

const everything = (startRevision = 0) => spec('\0', { rangeEnd: '\0', startRevision, prevKv: true });

async function single(): Promise<{ cluster: NodeCluster; member: RunningMember; history: Event[] }> {
  const cluster = new NodeCluster(1);
  const member = await cluster.start(1n);
  const history: Event[] = [];
  member.node.onEvents((events) => history.push(...events));
  await cluster.untilLeader();
  return { cluster, member, history };
}

/**
 * Writes `count` keys, one log entry each, because logs are trimmed by entry count. Concurrent puts would be batched.
 */
async function putMany(cluster: NodeCluster, member: RunningMember, count: number, size = 10): Promise<void> {
  const value = 'x'.repeat(size);
  const putOne = (at: number) => member.kv.txn(txn({ success: [put(`k${at % 7}`, value)] }));
  await cluster.run(Promise.all(Array.from({ length: count }, (_, at) => putOne(at))));
}

/**
 * Restarts the member with nothing to replay, so that it has no recent events in memory and reads history from disk.
 */
async function restart(cluster: NodeCluster): Promise<RunningMember> {
  await cluster.run(cluster.member(1n).node.written());
  await cluster.stop(1n);
  const member = await cluster.start(1n);
  await cluster.untilLeader();
  return member;
}

/** Blocks history scans until the returned function is called. */
function holdScans({ store }: RunningMember): () => void {
  const gate = Promise.withResolvers<void>();
  const scan = store.scanRevisions.bind(store);
  store.scanRevisions = async (...range) => {
    await gate.promise;
    return scan(...range);
  };
  return () => gate.resolve();
}

/** Blocks reads of previous values until `release` is called. `held` returns the number of blocked reads. */
function holdReads({ store }: RunningMember): { readonly release: () => void; readonly held: () => number } {
  const gate = Promise.withResolvers<void>();
  let held = 0;
  const read = store.readRevisions.bind(store);
  store.readRevisions = async (revisions) => {
    held += 1;
    await gate.promise;
    return read(revisions);
  };
  return { release: () => gate.resolve(), held: () => held };
}

function violations(history: readonly Event[], watching: Watching, member: RunningMember): unknown {
  const { compactedRevision, revision } = member.node.machine;
  return checkWatches({ events: history, compactedRevision }, watching.records(revision));
}

describe('a watcher', () => {
  it('receives live events', async () => {
    const { cluster, member, history } = await single();
    const watching = new Watching(member.kv);
    watching.create(everything());
    await putMany(cluster, member, 50);
    await cluster.run(member.kv.deleteRange(del('k1', 'k4')));
    await cluster.clock.settle();
    expect(watching.revisions().length).toBe(53);
    expect(violations(history, watching, member)).toEqual([]);
  });

  it('catches up from disk in batches, with previous values, during concurrent writes', async () => {
    const { cluster, member, history } = await single();
    await putMany(cluster, member, 3_000);
    await cluster.run(member.kv.deleteRange(del('\0', '\0')));
    const again = await restart(cluster);
    again.node.onEvents((events) => history.push(...events));
    const watching = new Watching(again.kv);
    watching.create(everything(1));
    watching.create(spec('k3', { startRevision: 1_500 }));
    await putMany(cluster, again, 100);
    await cluster.until(() => watching.revisions().length === 3_107);
    expect(violations(history, watching, again)).toEqual([]);
    const batches = watching.outputs.flatMap((output) => (output.kind === 'events' ? [output] : []));
    expect(Math.max(...batches.map(({ events }) => new Set(events.map(({ revision }) => revision.main)).size))).toBe(
      1_000,
    );
    expect(batches.filter(({ watchId }) => watchId === 0n).length).toBeLessThan(120);
  });

  it('receives the previous values of a 10,001-key delete, which need several disk reads', {
    tags: 'expensive',
  }, async () => {
    const { cluster, member, history } = await single();
    const keys = Array.from({ length: 10_001 }, (_, at) => `k${at}`);
    await cluster.run(member.kv.txn(txn({ success: keys.map((key) => put(key, 'before')) })));
    await cluster.run(member.kv.deleteRange(del('k', 'l')));
    const again = await restart(cluster);
    const watching = new Watching(again.kv);
    watching.create(everything(3));
    await cluster.until(() => watching.isEnded || watching.revisions().length > 0);
    expect(watching.isEnded).toBe(false);
    expect(violations(history, watching, again)).toEqual([]);
  });

  it('receives history in batches below 2 MiB even if the previous values are large', async () => {
    const { cluster, member, history } = await single();
    const keys = Array.from({ length: 200 }, (_, at) => `k${at}`);
    for (const key of keys) await cluster.run(member.kv.put(put(key, 'x'.repeat(20_000))));
    // Three keys per revision, so that a read of previous values can end in the middle of a revision.
    for (let at = 0; at < keys.length; at += 3) {
      await cluster.run(member.kv.txn(txn({ success: keys.slice(at, at + 3).map((key) => del(key)) })));
    }
    const again = await restart(cluster);
    const watching = new Watching(again.kv);
    watching.create(everything(202));
    await cluster.until(() => watching.revisions().length === 200);
    const batches = watching.outputs.flatMap((output) => (output.kind === 'events' ? [output.events] : []));
    const bytes = batches.map((events) => events.reduce((sum, { prevKv }) => sum + (prevKv?.value.length ?? 0), 0));
    expect(Math.max(...bytes)).toBeLessThan(2 * 1024 * 1024);
    expect(violations(history, watching, again)).toEqual([]);
  });

  it('buffers a bounded amount while its client is paused, and then receives every event', async () => {
    const { cluster, member, history } = await single();
    const [slow, quick] = [new Watching(member.kv), new Watching(member.kv)];
    slow.create(everything());
    quick.create(everything());
    slow.isReading = false;
    // Write more than the in-memory cache of recent events holds.
    for (let round = 0; round < 25; round += 1) {
      await putMany(cluster, member, 10, 100_000);
      expect(slow.stream.queued.bytes).toBeLessThan(3.2 * 1024 * 1024);
    }
    await cluster.clock.settle();
    expect(quick.revisions().length).toBe(250);
    expect(slow.stream.behind.size).toBe(1);
    slow.isReading = true;
    slow.read();
    await cluster.until(() => slow.revisions().length === 250);
    expect(violations(history, slow, member)).toEqual([]);
    slow.stream.close();
    quick.stream.close();
  }, 60_000);
});

describe('a disk read error', () => {
  it('ends only the watch streams that are reading history', async () => {
    const { cluster, member } = await single();
    await putMany(cluster, member, 20);
    const again = await restart(cluster);
    const [past, present] = [new Watching(again.kv), new Watching(again.kv)];
    again.store.scanRevisions = () => Promise.reject(new Error('unreadable'));
    present.create(everything());
    past.create(everything(2));
    await cluster.until(() => past.isEnded);
    expect([past.isEnded, past.stream.isOpen, present.isEnded]).toEqual([true, false, false]);
    await cluster.run(again.kv.put(put('a', '1')));
    await cluster.clock.settle();
    expect([present.revisions().length, again.kv.watchers]).toEqual([1, 1]);
  });
});

describe('a compaction', () => {
  it('cancels a watcher whose start revision is compacted, and reports the compact revision', async () => {
    const { cluster, member } = await single();
    await putMany(cluster, member, 20);
    await cluster.run(member.kv.compact(compact(15), true));
    const watching = new Watching(member.kv);
    watching.create(everything(14));
    watching.create(everything(15));
    await cluster.clock.settle();
    const end = watching.outputs.find(({ kind }) => kind === 'canceled');
    expect(end).toEqual({ kind: 'canceled', watchId: 0n, revision: 0, compactRevision: 15 });
    expect(watching.revisions(1n)).toEqual([15, 16, 17, 18, 19, 20, 21]);
  });

  it('keeps a delete event at the compact revision watchable, even after a restart', async () => {
    const { cluster, member } = await single();
    await cluster.run(member.kv.put(put('a', '1')));
    await cluster.run(member.kv.put(put('a', '2')));
    await cluster.run(member.kv.deleteRange(del('a')));
    await cluster.run(member.kv.put(put('b', '1')));
    await cluster.run(member.kv.compact(compact(4), true));
    for (const value of ['2', '3']) {
      const again = await restart(cluster);
      await cluster.run(again.kv.put(put('b', value)));
      const watching = new Watching(again.kv);
      watching.create(spec('a', { startRevision: 4, prevKv: true }));
      await cluster.until(() => watching.revisions().length === 1);
      expect(watching.events()).toMatchObject([{ type: 'delete', prevKv: undefined }]);
    }
  });

  it("does not remove revisions that a watcher's pending disk read needs", async () => {
    const { cluster, member, history } = await single();
    await putMany(cluster, member, 40);
    const again = await restart(cluster);
    again.node.onEvents((events) => history.push(...events));
    const release = holdScans(again);
    const watching = new Watching(again.kv);
    watching.create(everything(5));
    await cluster.clock.advance(100);
    await cluster.run(again.kv.compact(compact(35), false));
    await cluster.clock.advance(1_000);
    expect(again.node.machine.removedRevision).toBeLessThan(5);
    release();
    await cluster.until(() => watching.stream.behind.size === 0);
    expect(watching.revisions()[0]).toBe(5);
    expect(violations(history, watching, again)).toEqual([]);
    await cluster.until(() => again.node.machine.removedRevision === 35);
  });

  it('causes no gap in the events of a watcher that is catching up', async () => {
    const { cluster, member, history } = await single();
    await putMany(cluster, member, 40);
    await cluster.run(member.kv.deleteRange(del('\0', '\0')));
    const again = await restart(cluster);
    again.node.onEvents((events) => history.push(...events));
    for (let delay = 0; delay < 12; delay += 1) {
      const { machine } = again.node;
      const from = Math.max(2, machine.compactedRevision);
      const watching = new Watching(again.kv);
      watching.create(everything(from));
      const compacted = cluster.run(again.kv.compact(compact(from + 2), true));
      for (let turn = 0; turn < delay; turn += 1) await Promise.resolve();
      await compacted;
      await cluster.run(again.kv.put(put('z', String(delay))));
      await cluster.until(
        () => watching.outputs.some(({ kind }) => kind === 'canceled') || watching.stream.behind.size === 0,
      );
      expect(violations(history, watching, again), `delay ${delay}`).toEqual([]);
      watching.stream.close();
    }
  });
});

describe('installing a snapshot on a follower', () => {
  /** Sets up a follower with watchers that can catch up only by snapshot. `installs` counts its snapshots. */
  async function laggard(): Promise<{
    cluster: NodeCluster;
    leader: RunningMember;
    behind: RunningMember;
    history: readonly Event[];
    installs: () => number;
  }> {
    const cluster = new NodeCluster(3, { snapshotCount: 20, snapshotCatchUpEntries: 5 });
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    const history: Event[] = [];
    leader.node.onEvents((events) => history.push(...events));
    await cluster.quiet();
    const behind = cluster.followers()[0];
    if (behind === undefined) throw new Error('no follower');
    let installs = 0;
    cluster.onRebuild = () => {
      installs += 1;
    };
    return { cluster, leader, behind, history, installs: () => installs };
  }

  async function fallBehind(cluster: NodeCluster, leader: RunningMember, behind: RunningMember): Promise<void> {
    cluster.isolate(behind.node.id);
    // Wait until the leader considers the follower inactive. It keeps the log for an active one.
    await cluster.clock.advance(2_500);
    for (let round = 0; round < 10; round += 1) await putMany(cluster, leader, 10);
  }

  it('resumes every watcher from its last revision', async () => {
    const { cluster, leader, behind, history, installs } = await laggard();
    const watching = new Watching(behind.kv);
    watching.create(everything());
    watching.create(spec('k1', { startRevision: 60, prevKv: true }));
    watching.create(spec('k2', { startRevision: 1_000 }));
    await putMany(cluster, leader, 10);
    await cluster.quiet();
    expect(watching.revisions().length).toBe(10);
    await fallBehind(cluster, leader, behind);
    await cluster.run(leader.kv.txn(txn({ success: [put('k1', 'a'), put('k2', 'b')] })));
    cluster.heal();
    await cluster.quiet();
    await cluster.until(() => watching.stream.behind.size === 0);
    expect(installs()).toBe(1);
    expect(watching.revisions().length).toBe(112);
    expect(violations(history, watching, behind)).toEqual([]);
    await putMany(cluster, leader, 10);
    await cluster.quiet();
    expect(watching.revisions().length).toBe(122);
  });

  it('does not serve events from before the snapshot as later revisions', async () => {
    const { cluster, leader, behind, installs } = await laggard();
    // A member caches recent events only while it has a watcher.
    new Watching(behind.kv).create(everything());
    await putMany(cluster, leader, 10);
    await cluster.quiet();
    await fallBehind(cluster, leader, behind);
    cluster.heal();
    await cluster.quiet();
    const { header } = await cluster.run(leader.kv.put(put('later', '1')));
    await cluster.quiet();
    const watching = new Watching(behind.kv);
    watching.create(everything(header.revision));
    await cluster.clock.advance(100);
    const next = await cluster.run(leader.kv.put(put('later', '2')));
    await cluster.quiet();
    expect([installs(), watching.revisions()]).toEqual([1, [header.revision, next.header.revision]]);
  });

  it('cancels watchers whose next revision is compacted in the snapshot', async () => {
    const { cluster, leader, behind, installs } = await laggard();
    const watching = new Watching(behind.kv);
    watching.create(everything());
    await fallBehind(cluster, leader, behind);
    await cluster.run(leader.kv.compact(compact(50), true));
    cluster.heal();
    await cluster.quiet();
    await cluster.clock.settle();
    expect(installs()).toBe(1);
    expect(watching.outputs.at(-1)).toEqual({ kind: 'canceled', watchId: 0n, revision: 0, compactRevision: 50 });
    expect(watching.revisions()).toEqual([]);
  });

  it('cancels a watcher whose pending history scan covers revisions that the snapshot has compacted', async () => {
    const { cluster, leader, behind, history, installs } = await laggard();
    await putMany(cluster, leader, 30);
    // This event survives the compaction, unlike the earlier ones.
    await cluster.run(leader.kv.put(put('lasting', '1')));
    await cluster.quiet();
    const id = behind.node.id;
    await cluster.run(behind.node.written());
    await cluster.stop(id);
    const again = await cluster.start(id);
    await cluster.quiet();
    await fallBehind(cluster, leader, again);
    await cluster.run(leader.kv.compact(compact(100), true));
    const release = holdScans(again);
    const watching = new Watching(again.kv);
    watching.create(everything(2));
    await cluster.clock.advance(100);
    cluster.heal();
    await cluster.quiet();
    expect(installs()).toBe(1);
    release();
    await cluster.until(() => watching.outputs.length > 1);
    expect(watching.outputs.at(-1)).toEqual({ kind: 'canceled', watchId: 0n, revision: 0, compactRevision: 100 });
    expect(violations(history, watching, again)).toEqual([]);
    expect(watching.revisions()).toEqual([]);
  });

  it('cancels a watcher whose pending read needs previous values that the snapshot has compacted', async () => {
    const { cluster, leader, behind, history, installs } = await laggard();
    await putMany(cluster, leader, 30);
    await cluster.quiet();
    const id = behind.node.id;
    await cluster.run(behind.node.written());
    await cluster.stop(id);
    const again = await cluster.start(id);
    await cluster.quiet();
    await fallBehind(cluster, leader, again);
    await cluster.run(leader.kv.compact(compact(100), true));
    const { release, held } = holdReads(again);
    const watching = new Watching(again.kv);
    watching.create(everything(2));
    await cluster.until(() => held() > 0);
    cluster.heal();
    await cluster.quiet();
    expect(installs()).toBe(1);
    release();
    await cluster.until(() => watching.outputs.length > 1);
    expect(watching.outputs.at(-1)).toEqual({ kind: 'canceled', watchId: 0n, revision: 0, compactRevision: 100 });
    expect(violations(history, watching, again)).toEqual([]);
  });

  it('serves a watcher that was created during the installation, without waiting for a new write', async () => {
    const { cluster, leader, behind, history } = await laggard();
    await putMany(cluster, leader, 30);
    await cluster.quiet();
    const id = behind.node.id;
    await cluster.run(behind.node.written());
    await cluster.stop(id);
    const again = await cluster.start(id);
    await cluster.quiet();
    await fallBehind(cluster, leader, again);
    const gate = Promise.withResolvers<void>();
    cluster.onRebuild = () => gate.promise;
    cluster.heal();
    await cluster.until(() => !again.node.isServing);
    const watching = new Watching(again.kv);
    watching.create(everything(2));
    await cluster.clock.settle();
    gate.resolve();
    await cluster.until(() => again.node.isServing);
    await cluster.clock.advance(100);
    expect(watching.revisions().length).toBe(130);
    expect(violations(history, watching, again)).toEqual([]);
  });

  it('delivers all history to a watcher that was created during the transfer', async () => {
    const { cluster, leader, behind, history, installs } = await laggard();
    await putMany(cluster, leader, 30);
    await cluster.quiet();
    const id = behind.node.id;
    await cluster.stop(id);
    const again = await cluster.start(id);
    await cluster.quiet();
    await fallBehind(cluster, leader, again);
    const watching = new Watching(again.kv);
    cluster.heal();
    cluster.onChunk = () => {
      if (watching.outputs.length === 0) watching.create(everything(2));
    };
    await cluster.quiet();
    await cluster.until(() => watching.stream.behind.size === 0);
    expect(installs()).toBe(1);
    expect(watching.revisions().length).toBe(130);
    expect(violations(history, watching, again)).toEqual([]);
  });
});

describe('watches under random writes and compactions', () => {
  it('deliver correct event sequences to both fast and paused clients', async () => {
    const random = seededRandom(11);
    const { cluster, member, history } = await single();
    const readers: Watching[] = [];
    for (let round = 0; round < 60; round += 1) {
      const { machine } = member.node;
      const watching = new Watching(member.kv);
      watching.isReading = random.below(3) > 0;
      watching.create(everything(random.below(2) === 0 ? 0 : Math.max(1, machine.revision - random.below(40))));
      watching.create(
        spec('k1', { startRevision: Math.max(1, machine.revision + 5 - random.below(20)), prevKv: true }),
      );
      readers.push(watching);
      await putMany(cluster, member, random.below(30), random.below(4) === 0 ? 60_000 : 10);
      if (random.below(3) === 0) await cluster.run(member.kv.deleteRange(del('k1', 'k3')));
      if (random.below(9) === 0) {
        await cluster
          .run(member.kv.compact(compact(member.node.machine.revision - random.below(5)), false))
          .catch(() => undefined);
      }
      readers[random.below(readers.length)]?.stream.requestProgress();
    }
    for (let isBusy = true; isBusy;) {
      for (const reader of readers) {
        reader.isReading = true;
        reader.read();
      }
      await cluster.clock.settle();
      isBusy = readers.some(({ stream }) => stream.behind.size > 0 || stream.queued.outputs > 0);
    }
    for (const reader of readers) expect(violations(history, reader, member)).toEqual([]);
  }, 60_000);
});
