import { afterEach, describe, expect, it } from 'vitest';
import { InvariantError } from '../../../../common/assert.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import type { OutgoingSnapshot } from '../../../../server/node/ports.ts';
import { EngineError } from '../../../../server/storage/engine/engine.ts';
import { StorageCorruptionError } from '../../../../server/storage/storage-errors.ts';
import { Snapshots } from '../../../../server/node/persist/snapshots.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from '../node-cluster.ts';
import { getAll, put } from '../requests.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

/** Starts three members and isolates one until it is so far behind that it needs a snapshot. */
async function withLaggard(
  valueBytes = 4,
  options: ClusterOptions = {},
): Promise<{ leader: RunningMember; laggard: RunningMember }> {
  cluster = new NodeCluster(3, { snapshotCount: 20, snapshotCatchUpEntries: 5, ...options });
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  const [laggard] = cluster.followers();
  if (laggard === undefined) throw new Error('no follower');
  cluster.isolate(laggard.node.id);
  // Wait until the leader considers the follower inactive. It keeps the log for an active one.
  await cluster.clock.advance(2500);
  await writeSome(leader, 60, valueBytes);
  expect(leader.node.status().startIndex).toBeGreaterThan(laggard.node.status().lastIndex);
  return { leader, laggard };
}

async function writeSome(member: RunningMember, count: number, valueBytes = 4): Promise<void> {
  for (let i = 0; i < count; i += 1) {
    await cluster.run(member.kv.put(put(`k${i % 10}`, `v${i}`.padEnd(valueBytes, '.'))));
  }
}

async function chunksOf(member: RunningMember): Promise<readonly Buffer[]> {
  const reader = await member.store.openSnapshot();
  const chunks: Buffer[] = [];
  for (let chunk = await reader.nextChunk(); chunk !== undefined; chunk = await reader.nextChunk()) chunks.push(chunk);
  await reader.close();
  return chunks;
}

async function* stream(chunks: readonly Buffer[]): AsyncGenerator<Buffer> {
  yield* chunks;
}

/** Delivers a snapshot of `from` to `to`, as a transport would. */
async function sendSnapshotTo(from: RunningMember, to: RunningMember): Promise<number> {
  const chunks = stream(await chunksOf(from));
  return to.node.receiveSnapshot({ from: from.node.id, term: from.node.core.term, chunks });
}

function outcomeOf(work: Promise<number>): Promise<string> {
  return work.then(
    () => 'installed',
    (error: unknown) => String(error),
  );
}

async function expectEqualStates(): Promise<void> {
  await cluster.quiet();
  const hashes = await Promise.all(cluster.running.map(({ kv }) => cluster.run(kv.admin.hashKv(0))));
  expect(new Set(hashes.map(({ hash, hashRevision }) => `${hashRevision} ${hash}`)).size).toBe(1);
}

describe('receiving a snapshot', () => {
  it('catches up a lagging follower while writes continue', async () => {
    const { leader, laggard } = await withLaggard();
    cluster.heal();
    await writeSome(leader, 30);
    await expectEqualStates();
    expect(laggard.node.status().startIndex).toBeGreaterThan(40);
    await cluster.run(laggard.kv.put(put('after', 'x')));
  });

  it('happens only once for a follower that then catches up slowly', async () => {
    const raft = { appendBytesMax: 2000, inflightMessagesMax: 1 };
    const { leader, laggard } = await withLaggard(4, { electionMs: 200, raft });
    const { id } = laggard.node;
    const held = Promise.withResolvers<void>();
    let snapshots = 0;
    cluster.onChunk = (_from, _to, sequence) => {
      if (sequence === 0) snapshots += 1;
      return held.promise;
    };
    cluster.network = ({ from, to }) => (from === id || to === id ? [30] : [1]);
    cluster.heal();
    await writeSome(leader, 100);
    held.resolve();
    await writeSome(leader, 200);
    expect(snapshots).toBe(1);
    await expectEqualStates();
  });

  it('succeeds for at least one of two overlapping transfers, whenever the second starts', {
    tags: 'expensive',
  }, async () => {
    const seen = new Set<string>();
    for (let at = 0; ; at += 1) {
      // More data than may be pending in the engine at once.
      const { leader, laggard } = await withLaggard(40_000);
      const held = Promise.withResolvers<void>();
      const reached = Promise.withResolvers<boolean>();
      let moment = 0;
      const hold = (): Promise<void> | void => {
        if (moment++ !== at) return;
        reached.resolve(true);
        return held.promise;
      };
      cluster.probe(laggard.node.id).beforeWrite = hold;
      cluster.probe(laggard.node.id).beforeSync = hold;
      const first = outcomeOf(sendSnapshotTo(leader, laggard));
      void first.then(() => reached.resolve(false));
      if (!(await cluster.run(reached.promise))) break;
      const second = outcomeOf(sendSnapshotTo(leader, laggard));
      await cluster.clock.settle();
      held.resolve();
      const outcomes = [await cluster.run(first), await cluster.run(second)];
      expect(outcomes.filter((text) => text === 'installed').length).toBeGreaterThanOrEqual(1);
      expect(cluster.fatals).toEqual([]);
      for (const text of outcomes) seen.add(text);
      cluster.heal();
      await expectEqualStates();
    }
    // Either the first transfer is aborted, or the second is rejected and must retry.
    expect([...seen].some((text) => text.includes('ABORTED') || text.includes('was aborted'))).toBe(true);
    expect([...seen].some((text) => text.includes('TOO_MANY_REQUESTS'))).toBe(true);
  });

  it('accepts a newer snapshot after a slow install has finished', async () => {
    const { leader, laggard } = await withLaggard();
    const held = Promise.withResolvers<void>();
    const first = outcomeOf(sendSnapshotTo(leader, laggard));
    // Block the batch that installs the snapshot.
    cluster.probe(laggard.node.id).beforeWrite = (sync) => (sync ? held.promise : undefined);
    await cluster.clock.advance(5);
    await cluster.clock.advance(5);
    cluster.probe(laggard.node.id).beforeWrite = () => undefined;
    held.resolve();
    expect(await cluster.run(first)).toBe('installed');
    await writeSome(leader, 30);
    expect(await cluster.run(outcomeOf(sendSnapshotTo(leader, laggard)))).toBe('installed');
    cluster.heal();
    await expectEqualStates();
  });

  it('acknowledges a duplicate snapshot immediately', async () => {
    const { leader, laggard } = await withLaggard();
    const index = await cluster.run(sendSnapshotTo(leader, laggard));
    expect(laggard.node.status().startIndex).toBe(index);
    expect(await cluster.run(sendSnapshotTo(leader, laggard), 1000)).toBe(index);
    expect(laggard.node.isServing).toBe(true);
    cluster.heal();
    await expectEqualStates();
  });

  it('acknowledges an outdated snapshot without installing it', async () => {
    const { leader, laggard } = await withLaggard();
    const old = await chunksOf(leader);
    const { term } = leader.node.core;
    await writeSome(leader, 10);
    const index = await cluster.run(sendSnapshotTo(leader, laggard));
    const again = laggard.node.receiveSnapshot({ from: leader.node.id, term, chunks: stream(old) });
    expect(await cluster.run(again, 1000)).toBe(index);
    cluster.heal();
    await expectEqualStates();
  });

  it("fails with LEADER_CHANGED if the sender's term is stale", async () => {
    const { leader, laggard } = await withLaggard();
    const chunks = stream(await chunksOf(leader));
    const term = laggard.node.core.term - 1;
    const before = laggard.node.status();
    const outcome = laggard.node.receiveSnapshot({ from: leader.node.id, term, chunks });
    // If it got an index, the deposed leader would keep sending snapshots.
    expect(await cluster.run(outcome.catch(String), 1000)).toContain('LEADER_CHANGED');
    expect(laggard.node.status().startIndex).toBe(before.startIndex);
    cluster.heal();
    await expectEqualStates();
  });

  it('is retried after the stream breaks', async () => {
    const { laggard } = await withLaggard();
    let brokenStreams = 0;
    cluster.onChunk = (_from, to, sequence) => {
      if (to !== laggard.node.id || sequence !== 1 || brokenStreams === 2) return;
      brokenStreams += 1;
      throw new Error('the stream broke');
    };
    cluster.heal();
    await expectEqualStates();
    expect(brokenStreams).toBe(2);
  });

  it('fails if the member stops during the install', async () => {
    const { leader, laggard } = await withLaggard();
    const held = Promise.withResolvers<void>();
    cluster.probe(laggard.node.id).beforeWrite = (sync) => (sync ? held.promise : undefined);
    const work = outcomeOf(sendSnapshotTo(leader, laggard));
    await cluster.clock.settle();
    const stopped = laggard.node.stop();
    await cluster.clock.advance(1500);
    held.resolve();
    await cluster.run(stopped);
    expect(await cluster.run(work)).not.toBe('installed');
  });
});

describe('a member whose disk fails while it receives a snapshot', () => {
  const failures: readonly (readonly [string, (member: RunningMember) => void])[] = [
    ['in a write', ({ node }) => cluster.disk(node.id).failNext('write', new EngineError('NO_SPACE', 'ENOSPC'))],
    ['in a flush', ({ node }) => cluster.disk(node.id).failNext('flush', new EngineError('IO', 'EIO'))],
  ];
  for (const [where, breakDisk] of failures) {
    // The member has nothing else to write, so without stopping it would reject snapshots forever.
    it(`stops after an error ${where}, and catches up after a restart`, async () => {
      const { leader, laggard } = await withLaggard();
      breakDisk(laggard);
      expect(await cluster.run(outcomeOf(sendSnapshotTo(leader, laggard)))).not.toBe('installed');
      expect(cluster.fatals.splice(0)).toMatchObject([{ id: laggard.node.id, cause: 'storage' }]);
      await cluster.stop(laggard.node.id);
      cluster.crash(laggard.node.id);
      await cluster.start(laggard.node.id);
      cluster.heal();
      await expectEqualStates();
    });
  }
});

describe('sending a snapshot', () => {
  const send = async (error: Error, isRead: boolean): Promise<readonly unknown[]> => {
    const failed: unknown[] = [];
    const unused = () => Promise.reject(new Error('not asked for'));
    const meta = { index: 5, term: 1, conf: { voters: [1n], learners: [] } };
    const reader = { meta, nextChunk: () => Promise.reject(error), close: () => Promise.resolve() };
    const store = { receiveSnapshot: unused, openSnapshot: () => Promise.resolve(reader) };
    const transport = {
      sendSnapshot: (_: bigint, outgoing: OutgoingSnapshot) =>
        isRead ? outgoing.nextChunk().then(() => 5) : Promise.reject(error),
    };
    const snapshots = new Snapshots(
      store,
      transport,
      silentLogger,
      (failure) => failed.push(failure),
      () => Promise.resolve(),
    );
    expect(await snapshots.send(2n, 1, 5)).toBeUndefined();
    expect(snapshots.neededIndex).toBe(Infinity);
    return failed;
  };

  it.each([
    ['an unreadable disk', new EngineError('IO', 'EIO')],
    ['corruption', new StorageCorruptionError('a record')],
  ])('treats %s on the sender as fatal', async (_, error) => {
    cluster = new NodeCluster(1);
    expect(await send(error, true)).toEqual([error]);
  });

  it("does not treat a receiver's disk error or a closed engine as fatal", async () => {
    cluster = new NodeCluster(1);
    expect(await send(new EngineError('IO', 'EIO'), false)).toEqual([]);
    expect(await send(new EngineError('CLOSED', 'closed'), true)).toEqual([]);
  });
});

describe('an error while receiving a snapshot', () => {
  const failed: unknown[] = [];
  async function* chunksThatEndWith(error: Error): AsyncIterable<Buffer> {
    yield Buffer.from('a chunk');
    throw error;
  }
  const receive = async (error: Error, write: () => Promise<void>): Promise<unknown> => {
    const writer = { writeChunk: write, finish: () => Promise.reject(error), abort: () => Promise.resolve() };
    const store = { receiveSnapshot: () => Promise.resolve(writer), openSnapshot: () => Promise.reject(error) };
    const transport = { sendSnapshot: () => Promise.reject(error) };
    const snapshots = new Snapshots(
      store,
      transport,
      silentLogger,
      (failure) => failed.push(failure),
      () => Promise.resolve(),
    );
    const chunks = chunksThatEndWith(error);
    return snapshots.receive({ from: 2n, term: 1, chunks }).catch((reason: unknown) => reason);
  };
  afterEach(() => failed.splice(0));

  it('is not fatal to the receiver if it comes from the sender', async () => {
    cluster = new NodeCluster(1);
    const error = new EngineError('IO', 'EIO');
    expect(await receive(error, () => Promise.resolve())).toBe(error);
    expect(failed).toEqual([]);
  });

  it('is fatal if it is a local write error or invariant violation', async () => {
    cluster = new NodeCluster(1);
    for (const error of [new EngineError('IO', 'EIO'), new InvariantError('broken')]) {
      expect(await receive(new Error('not reached'), () => Promise.reject(error))).toBe(error);
    }
    expect(failed).toMatchObject([{ code: 'IO' }, { message: 'broken' }]);
  });
});

describe('a member that cannot rebuild its state from a snapshot', () => {
  const failures: readonly (readonly [string, Error, string])[] = [
    ['after a disk error', new EngineError('IO', 'EIO'), 'storage'],
    ['after an invariant violation', new InvariantError('records out of order'), 'invariant'],
  ];
  for (const [why, error, cause] of failures) {
    it(`shuts down ${why}, and the snapshot transfer fails`, async () => {
      const { leader, laggard } = await withLaggard();
      cluster.onRebuild = () => Promise.reject(error);
      const work = outcomeOf(sendSnapshotTo(leader, laggard));
      expect(await cluster.run(work)).toContain('STOPPED');
      expect(cluster.fatals.splice(0)).toMatchObject([{ id: laggard.node.id, cause }]);
      await cluster.stop(laggard.node.id);
      // The snapshot is already installed on disk.
      cluster.onRebuild = () => undefined;
      await cluster.start(laggard.node.id);
      cluster.heal();
      await expectEqualStates();
    });
  }
});

describe('a member that loses power while it receives a snapshot', () => {
  it('recovers and catches up from every crash point', async () => {
    // Count every write and sync on the receiver's disk, from the first chunk to the end of the rebuild.
    let points = 0;
    for (let at = 0; ; at += 1) {
      // Several chunks, each larger than what the engine leaves unsynced.
      const { laggard } = await withLaggard(30_000);
      const { id } = laggard.node;
      let moment = 0;
      let isCut = false;
      const cutAt = (): Promise<void> | void => {
        if (isCut || moment++ < at) return;
        isCut = true;
        cluster.crash(id);
        return new Promise<never>(() => undefined);
      };
      cluster.probe(id).beforeWrite = cutAt;
      cluster.probe(id).beforeSync = cutAt;
      cluster.heal();
      await cluster.clock.advance(3000);
      cluster.probe(id).beforeWrite = () => undefined;
      cluster.probe(id).beforeSync = () => undefined;
      if (isCut) await cluster.start(id);
      await expectEqualStates();
      const { kvs } = await cluster.run(cluster.member(id).kv.range(getAll({ serializable: true })));
      expect(kvs).toHaveLength(10);
      expect(cluster.fatals).toEqual([]);
      if (!isCut) break;
      points += 1;
      if (points > 60) break;
    }
    console.info(`receiving a snapshot: ${points} points`);
    expect(points).toBeGreaterThan(10);
  });
});
