/** Tests that a member restores its unflushed state from the log, and that the log to replay stays short. */
import { describe, expect, it } from 'vitest';
import { FEATURE_LEVEL } from '../../../../server/lib/feature-level.ts';
import { NewerReleaseError } from '../../../../server/lib/newer-release-error.ts';
import { rebuildState } from '../../../../server/node/apply/rebuild.ts';
import { type ReplayDeps, replayCommitted } from '../../../../server/node/apply/replay.ts';
import { encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { LIMITS } from '../../../../server/node/limits.ts';
import type { Entry } from '../../../../server/raft/types.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import { MemoryIdentityFile } from '../../../../server/storage/data-dir/identity.ts';
import { EngineError } from '../../../../server/storage/engine/engine.ts';
import { readLog } from '../../../../server/storage/log/read-log.ts';
import { compact, del, grant, put, revoke, sessionOpen } from '../../state/commands.ts';
import { acquire, release } from '../../state/grant-commands.ts';
import { CrashDisk } from '../../storage/crash-disk.ts';
import { dumpState, hard, MEMBER, openStore } from '../../storage/member-kit.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from '../node-cluster.ts';

async function startCluster(size: number, options: ClusterOptions = {}) {
  const cluster = new NodeCluster(size, options);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  const propose = (command: Command): Promise<unknown> =>
    new Promise((applied, failed) => leader.node.propose(command, Infinity, { applied, failed }));
  /** Proposes the commands together, so that they can share an entry. */
  const run = (...commands: readonly Command[]) => cluster.run(Promise.all(commands.map(propose)));
  const storedLog = (id: bigint) => readLog(cluster.disk(id).copy().mount().logFolder);
  return { cluster, leader, run, storedLog };
}

/** Opens a store whose log has one entry for each command, and whose state is empty. */
async function storeWith(commands: readonly Command[], commit = commands.length) {
  const disk = new CrashDisk();
  const identityFile = new MemoryIdentityFile();
  const open = async () => {
    const store = await openStore(disk.mount(), { identityFile });
    const loaded = await store.load();
    const machine = await rebuildState(store);
    const replay = (deps: Partial<ReplayDeps> = {}) =>
      replayCommitted(loaded, { store, machine, knownLevel: FEATURE_LEVEL, ...deps });
    return { store, loaded, machine, replay };
  };
  const entries = commands.map((command, seq): Entry => {
    return { kind: 'normal', index: seq + 1, term: 1, data: encodeCommand({ member: MEMBER, boot: 1, seq }, command) };
  });
  const { store } = await open();
  await store.save({ hardState: hard(1, commit), entries });
  await store.close();
  return { disk, open, ...(await open()) };
}

describe('replayCommitted', () => {
  it('restores the state and the hash at each index that live application produced, from any flushed prefix', async () => {
    const { cluster, leader, run } = await startCluster(1);
    await run(put('a', '1'), put('b', '1'), put('', 'rejected'), grant(1n, 600_000), grant(2n, 600_000), sessionOpen());
    await run(put('leased', '1', { lease: 2n }), acquire('x', 1n), acquire('y', 1n));
    for (const command of [put('a', '2'), del('b'), compact(6), release('x'), revoke(2n), put('c', '1')])
      await run(command);
    await cluster.clock.advance(100);
    const { appliedIndex } = leader.node.status();
    const describeState = async ({
      store,
      node,
    }: Pick<RunningMember, 'store'> & { node: Pick<RunningMember['node'], 'machine'> }) => ({
      stored: await dumpState(await store.openState()),
      holder: node.machine.grants.find('y'),
      bytes: node.machine.bytes,
    });
    const live = await describeState(leader);
    expect(live).toMatchObject({ stored: { compactedRevision: 6 }, holder: { token: 2 } });
    const disk = cluster.disk(1n);
    expect(disk.unflushedBatches).toBeGreaterThan(5);
    for (let keep = 0; keep <= disk.unflushedBatches; keep += 1) {
      const identityFile = new MemoryIdentityFile(await cluster.identityFile(1n).read());
      const store = await openStore(disk.copy(keep).mount(), { identityFile, name: 'm1' });
      const loaded = await store.load();
      const machine = await rebuildState(store);
      const replayed = await replayCommitted(loaded, { store, machine, knownLevel: FEATURE_LEVEL });
      expect(replayed).toEqual({ ...loaded, applied: live.stored.applied });
      for (let index = loaded.applied.index; index <= appliedIndex; index += 1)
        expect(store.hashes.at(index), `${keep} batches, index ${index}`).toEqual(leader.store.hashes.at(index));
      // The node continues a compaction whose entry was flushed before its deletes.
      while (machine.hasCompactionWork) await store.save({ maintenance: machine.compactionStep(100).writes });
      expect(await describeState({ store, node: { machine } })).toEqual(live);
    }
  });

  it('leaves uncommitted entries unapplied', async () => {
    const { replay, machine } = await storeWith([put('a', '1'), put('a', '2'), put('a', '3')], 2);
    expect(await replay()).toMatchObject({ applied: { index: 2, revision: 3 }, entries: { length: 3 } });
    expect(machine.live('a')?.value).toBe('2');
  });

  it('leaves a diverged state and its mark unchanged', async () => {
    const { store, open } = await storeWith([put('a', '1'), put('a', '2'), put('a', '3')]);
    await store.markDiverged(1);
    await store.close();
    const diverged = await open();
    expect(await diverged.replay()).toMatchObject({ applied: { index: 0 }, divergedIndex: 1 });
    expect(diverged.machine.revision).toBe(1);
    await diverged.store.close();
    expect((await open()).loaded).toMatchObject({ applied: { index: 0 }, divergedIndex: 1 });
  });

  it('rejects an entry of a newer feature level, and leaves the store to a release that knows the level', async () => {
    const { replay, store, open, disk } = await storeWith([
      put('a', '1'),
      { kind: 'raiseLevel', level: 2 },
      put('a', '2'),
    ]);
    await expect(replay({ knownLevel: 1 })).rejects.toThrow(NewerReleaseError);
    await store.close();
    expect((await readLog(disk.mount().logFolder)).metadata.level).toBe(0);
    expect((await (await open()).replay()).applied).toMatchObject({ index: 3, level: 2, revision: 3 });
    expect((await readLog(disk.mount().logFolder)).metadata.level).toBe(2);
  });

  it('deletes compacted history before it applies the next slice, so that the heap never holds both', async () => {
    const value = 'v'.repeat(LIMITS.replaySliceBytes);
    const commands = [2, 3, 4, 5, 6].flatMap((revision) => [put('a', value), compact(revision)]);
    const { replay, store } = await storeWith(commands);
    const versions: number[] = [];
    const afterSlice = async () => void versions.push((await dumpState(await store.openState())).revisions.length);
    await replay({ afterSlice });
    expect(versions.length).toBeGreaterThan(5);
    expect([Math.max(...versions), versions.at(-1)]).toEqual([2, 1]);
  });

  it('ends when afterSlice rejects, and the next start continues after the saved slice', async () => {
    const count = LIMITS.rebuildSliceRecords / 2 + 10;
    const { replay, store, open } = await storeWith(Array.from({ length: count }, () => put('a', 'v')));
    await expect(replay({ afterSlice: () => Promise.reject(new Error('the heap is full')) })).rejects.toThrow('heap');
    await store.close();
    const next = await open();
    expect(next.loaded.applied.index).toBe(count - 10);
    await next.replay();
    expect(next.machine.live('a')?.version).toBe(count);
  });
});

describe('the entries that a member must replay', () => {
  it('are none after a graceful stop, even right after a write', async () => {
    const { cluster, leader, run } = await startCluster(1);
    await run(put('a', '1'));
    const { appliedIndex } = leader.node.status();
    // The test disk also flushes when its engine closes, which would hide a missing flush.
    let flushedDisk: CrashDisk | undefined;
    cluster.disk(1n).onStep = (step) => {
      if (step === 'flushed') flushedDisk = cluster.disk(1n).copy(0);
    };
    await cluster.stop(1n);
    expect(flushedDisk?.table.entries('\0')).toEqual(cluster.disk(1n).table.entries('\0'));
    cluster.crash(1n);
    expect(await cluster.start(1n)).toMatchObject({ replayed: 0, loaded: { applied: { index: appliedIndex } } });
  });

  it.each([100, 1_000])(
    'include each write 50 ms after its commit, on every member, with a heartbeat of %i ms',
    async (heartbeatMs) => {
      const { cluster, leader, storedLog } = await startCluster(3, { heartbeatMs, electionMs: 10 * heartbeatMs });
      for (let write = 0; write < 5; write += 1) {
        // Each write starts at another point between two ticks.
        await cluster.clock.advance(203);
        const index = leader.node.status().lastIndex + 1;
        const written = leader.kv.put(put('a', 'v'));
        const waits = new Map(cluster.ids.map((id) => [id, 0]));
        for (let ms = 0; ms < 60; ms += 1) {
          await cluster.clock.advance(1);
          for (const { node } of cluster.running) {
            const isWaiting = node.status().commitIndex >= index && (await storedLog(node.id)).hardState.commit < index;
            if (isWaiting) waits.set(node.id, (waits.get(node.id) ?? 0) + 1);
          }
        }
        await written;
        expect(Math.max(...waits.values())).toBeLessThanOrEqual(50);
      }
      const { commitIndex } = leader.node.status();
      for (const id of cluster.ids) cluster.crash(id);
      for (const id of cluster.ids) expect((await cluster.start(id)).loaded.applied.index).toBe(commitIndex);
    },
  );

  it('stay few under a load of only locks, which never fills a memtable', async () => {
    const { cluster, run, storedLog } = await startCluster(1, { snapshotCount: 20, snapshotCatchUpEntries: 5 });
    await run(grant(1n, 600_000));
    for (let lock = 0; lock < 100; lock += 1) {
      await run(acquire(`a${lock}`, 1n));
      await run(release(`a${lock}`));
    }
    await run(acquire('last', 1n));
    await cluster.clock.advance(100);
    expect((await storedLog(1n)).entries.length).toBeLessThan(25);
    cluster.crash(1n);
    const { replayed, node } = await cluster.start(1n);
    expect(replayed).toBeLessThan(20);
    expect(node.machine.grants.find('last')).toMatchObject({ token: 101 });
  });

  it('stay in the log while a flush hangs, which delays no write', async () => {
    const { cluster, run } = await startCluster(1, { snapshotCount: 10, snapshotCatchUpEntries: 2 });
    cluster.disk(1n).onStep = (step) => (step === 'flush' ? new Promise(() => undefined) : undefined);
    const startedAt = cluster.clock.now();
    for (let count = 0; count < 40; count += 1) await run(put('a', 'v'));
    expect(cluster.clock.now()).toBe(startedAt);
    await cluster.clock.advance(100);
    cluster.crash(1n);
    const { replayed, node } = await cluster.start(1n);
    expect(replayed).toBeGreaterThan(40);
    expect(node.machine.live('a')?.version).toBe(40);
  });

  it('stay in the log if a flush fails, which stops the node', async () => {
    const { cluster, leader, run } = await startCluster(1, { snapshotCount: 10, snapshotCatchUpEntries: 2 });
    cluster.disk(1n).failNext('flush', new EngineError('IO', 'EIO'));
    let acknowledged = 0;
    const load = async () => {
      for (; acknowledged < 100; acknowledged += 1) await run(put('a', 'v'));
    };
    await expect(load()).rejects.toThrow(Error);
    expect(await leader.node.fatal).toMatchObject({ cause: 'storage', error: { code: 'IO' } });
    cluster.crash(1n);
    const { node } = await cluster.start(1n);
    await cluster.untilLeader();
    await cluster.quiet();
    expect(node.machine.live('a')?.version).toBe(acknowledged);
  });
});
