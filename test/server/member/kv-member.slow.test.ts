import { afterEach, describe, expect, it, vi } from 'vitest';
import { QuorateError } from '../../../server/lib/quorate-error.ts';
import { LIMITS } from '../../../server/node/limits.ts';
import { codeOf } from '../../harness/error-codes.ts';
import { NodeCluster, type RunningMember } from '../node/node-cluster.ts';
import { compact, del, get, getAll, put, txn } from '../node/requests.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

async function single(): Promise<RunningMember> {
  cluster = new NodeCluster(1);
  await cluster.startAll();
  return cluster.untilLeader();
}

async function writeSome(member: RunningMember, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) await cluster.run(member.kv.put(put(`k${i % 10}`, `v${i}`)));
}

/** Stalls the member's disk until the returned function is called. */
function stallDisk(member: RunningMember): () => void {
  const held = Promise.withResolvers<void>();
  const probe = cluster.probe(member.node.id);
  probe.beforeWrite = () => held.promise;
  return () => {
    probe.beforeWrite = () => undefined;
    held.resolve();
  };
}

describe("KvMember (a member's key-value API)", () => {
  it('lets a transaction put a key, read its value and then delete it', async () => {
    const { kv } = await single();
    // Only nested transactions may write a key and delete it again.
    const again = txn({ success: [getAll(), del('k')] });
    const { results } = await cluster.run(kv.txn(txn({ success: [txn({ success: [put('k', 'v')] }), again] })));
    expect(results[1]).toMatchObject({ results: [{ kvs: [{ key: 'k', value: 'v' }] }, { deleted: 1 }] });
  });

  it('serves put, txn, range, delete, status and member list requests', async () => {
    const { kv } = await single();
    const first = await cluster.run(kv.put(put('a', '1')));
    expect(first.header).toEqual({ clusterId: 77n, memberId: 1n, revision: 2, raftTerm: 1 });
    const second = await cluster.run(kv.put(put('a', '2', { prevKv: true })));
    expect(second.prevKv?.value).toBe('1');
    const both = await cluster.run(
      kv.txn(txn({ success: [put('b', '3'), get('a'), get('b'), del('a'), txn({ success: [get('a')] })] })),
    );
    expect(both.succeeded).toBe(true);
    expect(both.header.revision).toBe(4);
    const [, beforeDelete, ownWrite, deleted, nested] = both.results;
    expect(beforeDelete).toMatchObject({ kind: 'range', count: 1 });
    expect(ownWrite).toMatchObject({ kind: 'range', kvs: [{ key: 'b', value: '3' }] });
    expect(deleted).toMatchObject({ kind: 'deleteRange', deleted: 1 });
    expect(nested).toMatchObject({ kind: 'txn', results: [{ kind: 'range', count: 0 }] });
    const old = await cluster.run(kv.range(get('a', { revision: 2 })));
    expect(old.kvs.map(({ value }) => value)).toEqual(['1']);
    expect(old.header.revision).toBe(4);
    const gone = await cluster.run(kv.deleteRange(del('\0', '\0')));
    expect(gone.deleted).toBe(1);
    const status = await kv.admin.status();
    expect(status).toMatchObject({ leader: 1n, isLearner: false });
    expect(status.appliedIndex).toBe(status.commitIndex);
    expect((await cluster.run(kv.admin.members(true))).map(({ name }) => name)).toEqual(['m1']);
  });

  it('reads a large range at one revision despite concurrent deletes', async () => {
    const { kv } = await single();
    const many = Array.from({ length: 5000 }, (_, i) => put(`k${String(i).padStart(5, '0')}`, 'old'));
    for (let i = 0; i < many.length; i += 100) {
      await cluster.run(kv.txn(txn({ success: many.slice(i, i + 100) })));
    }
    const { header } = await cluster.run(kv.put(put('k00000', 'old')));
    const current = kv.range(get('k', { rangeEnd: 'l' }));
    const past = kv.range(get('k', { rangeEnd: 'l', revision: header.revision }));
    await cluster.clock.settle();
    const writes = Array.from({ length: 50 }, (_, i) => kv.deleteRange(del(`k${String(i * 100).padStart(5, '0')}`)));
    writes.push(kv.deleteRange(del('k00001', 'k04999')));
    for (const { kvs, count } of await cluster.run(Promise.all([current, past]))) {
      expect([kvs.length, count]).toEqual([5000, 5000]);
      expect(new Set(kvs.map(({ value }) => value))).toEqual(new Set(['old']));
    }
    await cluster.run(Promise.all(writes));
    expect((await cluster.run(kv.range(get('k', { rangeEnd: 'l' })))).count).toBe(1);
    const again = await cluster.run(kv.range(get('k', { rangeEnd: 'l', revision: header.revision })));
    expect([again.kvs.length, new Set(again.kvs.map(({ value }) => value))]).toEqual([5000, new Set(['old'])]);
  });

  it('returns the error code of a write that fails during apply, and advances the applied index', async () => {
    const { kv, node } = await single();
    const before = node.status().appliedIndex;
    expect(await cluster.run(codeOf(kv.put(put('', 'x'))))).toBe('EMPTY_KEY');
    expect(await cluster.run(codeOf(kv.put(put('k', 'x', { lease: 5n }))))).toBe('LEASE_NOT_FOUND');
    expect(await cluster.run(codeOf(kv.compact(compact(99), false)))).toBe('FUTURE_REVISION');
    expect(await cluster.run(codeOf(kv.range(get('k', { revision: 99 }))))).toBe('FUTURE_REVISION');
    expect(await cluster.run(codeOf(kv.admin.hashKv(99)))).toBe('FUTURE_REVISION');
    expect(node.status().appliedIndex).toBe(before + 3);
  });

  it('rejects a transaction whose compares cover too many keys, before it is proposed', async () => {
    const { kv, node } = await single();
    const before = node.status().lastIndex;
    vi.spyOn(node.machine, 'comparedKeys').mockReturnValue(LIMITS.comparedKeysMax + 1);
    expect(await cluster.run(codeOf(kv.txn(txn({ success: [put('k', 'v')] }))))).toBe('TOO_MANY_OPS');
    expect(await cluster.run(codeOf(kv.txn(txn({ success: [get('k')] }))))).toBe('TOO_MANY_OPS');
    expect(node.status().lastIndex).toBe(before);
  });

  it('returns TOO_MANY_REQUESTS only while too many writes or reads are pending', async () => {
    cluster = new NodeCluster(3);
    const { kv, node } = await cluster.start(1n);
    const waiting = Array.from({ length: LIMITS.proposalsMax }, () => codeOf(kv.put(put('k', 'v'))));
    expect(await codeOf(kv.put(put('k', 'v')))).toBe('TOO_MANY_REQUESTS');
    const reading = Array.from({ length: LIMITS.readsMax }, () => codeOf(kv.range(get('k'))));
    expect(await codeOf(kv.range(get('k')))).toBe('TOO_MANY_REQUESTS');
    await cluster.clock.advance(node.requestTimeoutMs + 20);
    expect(new Set(await Promise.all(waiting))).toEqual(new Set(['DEADLINE_EXCEEDED']));
    expect(new Set(await Promise.all(reading))).toEqual(new Set(['TIMEOUT']));
    await cluster.start(2n);
    await cluster.untilLeader();
    expect(await cluster.run(codeOf(kv.put(put('k', 'v'))))).toBe('ok');
  });

  it('returns TOO_MANY_REQUESTS beyond the limit of uncommitted bytes', async () => {
    cluster = new NodeCluster(1, { raft: { uncommittedBytesMax: 40_000 } });
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    const release = stallDisk(leader);
    // Each put is too large to share a log entry with another.
    const codes = Array.from({ length: 5 }, () => codeOf(leader.kv.put(put('k', 'v'.repeat(15_000)))));
    await cluster.clock.advance(50);
    release();
    expect(await cluster.run(Promise.all(codes))).toEqual([
      'ok',
      'ok',
      'TOO_MANY_REQUESTS',
      'TOO_MANY_REQUESTS',
      'TOO_MANY_REQUESTS',
    ]);
  });
});

describe('a canceled write', () => {
  it('fails with CANCELED while it still waits for a leader', async () => {
    cluster = new NodeCluster(3);
    const { kv } = await cluster.start(1n);
    const gone = new AbortController();
    const code = codeOf(kv.put(put('k', 'v'), { signal: gone.signal }));
    await cluster.clock.advance(20);
    gone.abort();
    expect(await cluster.run(code)).toBe('CANCELED');
  });

  it('fails with OUTCOME_UNKNOWN and is still applied if it is already in the Raft log', async () => {
    const leader = await single();
    const release = stallDisk(leader);
    const gone = new AbortController();
    const code = codeOf(leader.kv.put(put('k', 'v'), { signal: gone.signal }));
    await cluster.clock.advance(20);
    gone.abort();
    expect(await cluster.run(code)).toBe('OUTCOME_UNKNOWN');
    release();
    const { kvs } = await cluster.run(leader.kv.range(get('k')));
    expect(kvs).toHaveLength(1);
  });

  it('is not applied if its signal was aborted before the call', async () => {
    const { kv } = await single();
    expect(await cluster.run(codeOf(kv.put(put('k', 'v'), { signal: AbortSignal.abort() })))).toBe('CANCELED');
    const { count } = await cluster.run(kv.range(get('k')));
    expect(count).toBe(0);
  });
});

describe('a request deadline', () => {
  it("lets a query run for longer than the member's own limit", async () => {
    const leader = await single();
    await writeSome(leader, 12);
    const release = stallDisk(leader);
    const { kv, node } = leader;
    const write = codeOf(kv.put(put('x', 'y')));
    await cluster.clock.settle();
    const deadline = cluster.clock.now() + 3 * node.requestTimeoutMs;
    const read = codeOf(kv.range(get('k1', { revision: 4, serializable: true }), { deadline }));
    await cluster.clock.advance(2 * node.requestTimeoutMs);
    release();
    await cluster.run(write);
    expect(await cluster.run(read)).toBe('ok');
  });

  it('ends a historical read that waits for a stalled disk', async () => {
    const leader = await single();
    await writeSome(leader, 12);
    const release = stallDisk(leader);
    const { kv, node } = leader;
    // A write is pending on the disk, and the read has to wait for it.
    const write = codeOf(kv.put(put('x', 'y')));
    await cluster.clock.settle();
    const read = kv.range(get('k1', { revision: 4, serializable: true }), { deadline: cluster.clock.now() + 300 });
    expect(await cluster.run(codeOf(read), 400)).toBe('TIMEOUT');
    const hash = kv.admin.hashKv(0, { deadline: cluster.clock.now() + 300 });
    expect(await cluster.run(codeOf(hash), 400)).toBe('TIMEOUT');
    release();
    await cluster.run(write);
    await cluster.untilLeader();
    expect(await cluster.run(codeOf(kv.range(get('k1', { revision: 4 }))))).toBe('ok');
    expect(node.machine.pin({ main: 4, sub: 0 }).release()).toBeUndefined();
  });

  it('is not set by default for HashKV, which times out only at the deadline of its caller', async () => {
    const leader = await single();
    await writeSome(leader, 3);
    const { kv, store } = leader;
    const scan = store.scanRevisions.bind(store);
    store.scanRevisions = async (...range) => {
      await new Promise<void>((resolve) => cluster.clock.setTimer(resolve, 60_000));
      return scan(...range);
    };
    expect(await cluster.run(codeOf(kv.admin.hashKv(0, { deadline: cluster.clock.now() + 300 })), 400)).toBe('TIMEOUT');
    expect(await cluster.run(codeOf(kv.admin.hashKv(0)), 61_000)).toBe('ok');
    const signal = AbortSignal.abort(new QuorateError('CANCELED'));
    expect(await cluster.run(codeOf(kv.admin.hashKv(0, { signal })), 61_000)).toBe('CANCELED');
  });

  it('ends a blocked physical compaction with OUTCOME_UNKNOWN', async () => {
    const leader = await single();
    await writeSome(leader, 12);
    const pin = leader.node.machine.pin({ main: 2, sub: 0 });
    const work = leader.kv.compact(compact(10), true, { deadline: cluster.clock.now() + 300 });
    expect(await cluster.run(codeOf(work), 400)).toBe('OUTCOME_UNKNOWN');
    pin.release();
  });
});

it('an oversized historical range fails with RESPONSE_TOO_LARGE before all values are loaded', async () => {
  const leader = await single();
  const { kv, store } = leader;
  const keys = Array.from({ length: 1_000 }, (_, at) => `k${at}`);
  await cluster.run(kv.txn(txn({ success: keys.map((key) => put(key, 'old')) })));
  await cluster.run(kv.deleteRange(del('k', 'l')));
  const value = 'x'.repeat(1024 * 1024);
  let fetched = 0;
  const read = store.readRevisions.bind(store);
  store.readRevisions = async (revisions) => {
    fetched += revisions.length;
    const records = await read(revisions);
    return records.map((record) => record && { ...record, kv: { ...record.kv, value } });
  };
  expect(await cluster.run(codeOf(kv.range(get('k', { rangeEnd: 'l', revision: 2 }))))).toBe('RESPONSE_TOO_LARGE');
  expect(fetched).toBeLessThan(200);
});

it("a member's count of open reads includes reads of old revisions until they finish", async () => {
  const leader = await single();
  const { kv, sessions, store } = leader;
  await writeSome(leader, 20);
  const held = Promise.withResolvers<void>();
  const [read, scan] = [store.readRevisions.bind(store), store.scanRevisions.bind(store)];
  store.readRevisions = (revisions) => held.promise.then(() => read(revisions));
  store.scanRevisions = (upTo, from) => held.promise.then(() => scan(upTo, from));
  expect(kv.openReads).toBe(0);
  const old = get('k1', { revision: 4 });
  const reads = [kv.range(old), sessions.read(old, { kind: 'linearizable' }), kv.admin.hashKv(0)];
  await cluster.until(() => kv.openReads === reads.length);
  held.resolve();
  await cluster.run(Promise.all(reads));
  expect(kv.openReads).toBe(0);
});

describe('a physical compaction', () => {
  it('returns once the old revisions are deleted from disk, even under constant writes', async () => {
    const leader = await single();
    await writeSome(leader, 40);
    cluster.probe(1n).beforeSync = () => new Promise((resolve) => cluster.clock.setTimer(resolve, 3));
    let isOver = false;
    const writes: Promise<unknown>[] = [];
    // Start a write every millisecond, so that the save queue is never empty.
    const load = (): void => {
      if (isOver) return;
      writes.push(leader.kv.put(put('load', 'x')));
      cluster.clock.setTimer(load, 1);
    };
    load();
    await cluster.clock.advance(50);
    await cluster.run(leader.kv.compact(compact(41), true), 1000);
    isOver = true;
    await cluster.run(Promise.all(writes));
    const old = Array.from({ length: 30 }, (_, i) => ({ main: i + 2, sub: 0 }));
    expect(await cluster.run(leader.store.readRevisions(old))).toEqual(old.map(() => undefined));
  });

  it('fails with OUTCOME_UNKNOWN if the member stops first', async () => {
    const leader = await single();
    await writeSome(leader, 12);
    const pin = leader.node.machine.pin({ main: 2, sub: 0 });
    const code = codeOf(leader.kv.compact(compact(10), true));
    await cluster.clock.advance(20);
    await cluster.stop(1n);
    expect(await code).toBe('OUTCOME_UNKNOWN');
    pin.release();
  });
});

describe('while a follower installs a snapshot', () => {
  /** Makes a member catch up from a snapshot of compacted state. Its rebuild blocks until `finish` is called. */
  async function reloading(): Promise<{ leader: RunningMember; reloaded: RunningMember; finish: () => void }> {
    cluster = new NodeCluster(3, { snapshotCount: 20, snapshotCatchUpEntries: 5 });
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    await writeSome(leader, 25);
    await cluster.quiet();
    const [reloaded] = cluster.followers();
    if (reloaded === undefined) throw new Error('no follower');
    cluster.isolate(reloaded.node.id);
    await cluster.clock.advance(2500);
    await writeSome(leader, 60);
    await cluster.run(leader.kv.compact(compact(80), true));
    const held = Promise.withResolvers<void>();
    cluster.onRebuild = () => held.promise;
    cluster.heal();
    await cluster.until(() => !reloaded.node.isServing);
    await cluster.clock.advance(50);
    return { leader, reloaded, finish: () => held.resolve() };
  }

  it("HashKV fails, and afterwards matches the leader's hash", async () => {
    const { leader, reloaded, finish } = await reloading();
    expect(await cluster.run(codeOf(reloaded.kv.admin.hashKv(0)))).toBe('LEADER_CHANGED');
    finish();
    await cluster.quiet();
    const [mine, theirs] = [
      await cluster.run(reloaded.kv.admin.hashKv(0)),
      await cluster.run(leader.kv.admin.hashKv(0)),
    ];
    expect(mine.hash).toBe(theirs.hash);
  });

  it('serializable and linearizable reads wait, and then return the new state', async () => {
    const { reloaded, finish } = await reloading();
    const reads = [true, false].map((serializable) => reloaded.kv.range(get('k1', { serializable })));
    const all = Promise.all(reads);
    let isAnswered = false;
    void all.then(() => {
      isAnswered = true;
    });
    await cluster.clock.advance(500);
    expect(isAnswered).toBe(false);
    finish();
    for (const { kvs } of await cluster.run(all)) expect(kvs.map(({ value }) => value)).toEqual(['v51']);
  });

  it('a streamed range read pauses, then fails with COMPACTED if the snapshot lacks its revision', async () => {
    const { reloaded, finish } = await reloading();
    const code = codeOf(reloaded.kv.rangeChunk(getAll({ revision: 26, serializable: true })));
    await cluster.clock.advance(100);
    finish();
    expect(await cluster.run(code)).toBe('COMPACTED');
  });

  it('the member is not ready, and notifies listeners when it is ready again', async () => {
    const { leader, reloaded, finish } = await reloading();
    const notifications: boolean[] = [];
    reloaded.kv.onReadyChange((isReady) => notifications.push(isReady));
    expect(reloaded.kv.isReady).toBe(false);
    // The leader changes meanwhile, and the last notification must still be correct.
    await cluster.stop(leader.node.id);
    await cluster.untilLeader();
    await cluster.clock.advance(200);
    finish();
    await cluster.until(() => reloaded.kv.isReady);
    expect(notifications.at(-1)).toBe(true);
    await cluster.quiet();
  });
});

describe('an unexpected exception during a read', () => {
  it('stops the member and fails all pending requests', async () => {
    const leader = await single();
    const { kv, node } = leader;
    await writeSome(leader, 3);
    node.machine.openRange = () => {
      throw new Error('a bug');
    };
    const reads = Array.from({ length: 3 }, () => codeOf(kv.range(get('k1'))));
    const write = codeOf(kv.txn(txn({ success: [put('x', 'y'), get('x')] })));
    expect(await cluster.run(Promise.all(reads))).toEqual(['OUTCOME_UNKNOWN', 'STOPPED', 'STOPPED']);
    expect(await cluster.run(write)).toBe('OUTCOME_UNKNOWN');
    expect(cluster.fatals.splice(0)).toMatchObject([{ cause: 'invariant' }]);
    expect(node.queues()).toMatchObject({ proposals: 0, reads: 0 });
    await cluster.stop(1n);
  });
});

describe('member shutdown', () => {
  it('fails in-flight requests, and rejects new ones with STOPPED', async () => {
    const leader = await single();
    await writeSome(leader, 12);
    const release = stallDisk(leader);
    const write = codeOf(leader.kv.put(put('x', 'y')));
    await cluster.clock.settle();
    const read = codeOf(leader.kv.range(get('k1', { revision: 4, serializable: true })));
    const stopped = leader.node.stop();
    await cluster.clock.advance(1100);
    release();
    await cluster.run(stopped);
    expect(['STOPPED', 'LEADER_CHANGED']).toContain(await read);
    expect(await write).toBe('OUTCOME_UNKNOWN');
    expect(await codeOf(leader.kv.put(put('k', 'v')))).toBe('STOPPED');
    expect(await codeOf(leader.kv.range(getAll({ serializable: true })))).toBe('STOPPED');
    expect(await codeOf(leader.kv.admin.hashKv(0))).toBe('STOPPED');
    expect(await codeOf(leader.kv.admin.status())).toBe('STOPPED');
    expect(await codeOf(leader.kv.admin.members(true))).toBe('STOPPED');
    expect(leader.kv.isReady).toBe(false);
  });
});
