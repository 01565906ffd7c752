/** Tests physical compaction: which versions it removes, which ones pins protect, and how the work is sliced. */
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import { Compaction } from '../../../../server/state/mvcc/compaction.ts';
import { storedBytes } from '../../../../server/state/mvcc/revision.ts';
import { RevisionWriter } from '../../../../server/state/mvcc/revision-writer.ts';
import { Store } from '../../../../server/state/mvcc/store.ts';
import type { PendingRange } from '../../../../server/state/model/result.ts';
import { compact, del, put, range, txn } from '../commands.ts';
import { keyOf, MachineOnDisk, opened } from '../machine-on-disk.ts';

function onDisk(real: MachineOnDisk): string[] {
  return real.records().map(({ revision, kv }) => `${kv.key}@${keyOf(revision)}`);
}

/** Runs compaction until it is complete or blocked by a pin. */
function runCompaction(real: MachineOnDisk): void {
  while (real.machine.hasCompactionWork) real.compactionStep(2);
}

function storeAfter(...commands: (ReturnType<typeof put> | ReturnType<typeof del>)[]): Store {
  const store = new Store();
  for (const command of commands) {
    const writer = new RevisionWriter(store, 'delete');
    if (command.kind === 'put') writer.put(command);
    else writer.deleteRange(command);
  }
  return store;
}

describe('MVCC compaction', () => {
  it('keeps the versions visible at the compacted revision, and all writes at or after that revision', () => {
    const real = new MachineOnDisk();
    [put('a'), put('a'), put('b'), del('b'), put('c'), del('c'), put('a')].forEach((command) => real.apply(command));
    real.apply(compact(7));
    expect(onDisk(real).length).toBe(7);
    runCompaction(real);
    expect(onDisk(real)).toEqual(['a@3/0', 'c@7/0', 'a@8/0']);
    real.apply(compact(8));
    runCompaction(real);
    expect(onDisk(real)).toEqual(['a@8/0']);
  });

  it('removes deleted keys from the in-memory index', () => {
    const store = storeAfter(put('a'), put('b'), del('a'), put('c'));
    const compaction = new Compaction(store);
    store.compact(5);
    expect(store.keys.size).toBe(3);
    while (!compaction.step(1).done);
    expect(store.keys.size).toBe(2);
  });

  it('removes versions in bounded batches, oldest first', () => {
    const store = storeAfter(
      ...Array.from({ length: 50 }, () => put('hot')),
      ...['a', 'b', 'z'].map((key) => put(key)),
    );
    const compaction = new Compaction(store);
    store.compact(store.revision);
    const removed: number[] = [];
    const lengths: number[] = [];
    for (let done = false; !done;) {
      const slice = compaction.step(8);
      done = slice.done;
      lengths.push(slice.writes.length);
      for (const write of slice.writes) if (write.kind === 'deleteRevision') removed.push(write.revision.main);
    }
    expect(removed).toEqual(Array.from({ length: 49 }, (_, at) => at + 2));
    expect(Math.max(...lengths)).toBe(8);
    expect(compaction.removedTo).toBe(store.revision);
  });

  it('removes a long history from memory incrementally, and keeps the size counters exact', () => {
    const store = storeAfter(...Array.from({ length: 299 }, () => put('hot')), del('hot'), put('z'), put('z'));
    const compaction = new Compaction(store);
    store.compact(store.revision);
    const oldVersions = (): number =>
      ['hot', 'z'].reduce((sum, key) => sum + (store.keys.get(key)?.versions ?? 1) - 1, 0);
    const states = [[oldVersions(), store.keys.size]];
    for (let done = false; !done;) {
      done = compaction.step(100).done;
      states.push([oldVersions(), store.keys.size]);
    }
    expect(states).toEqual([
      [300, 2],
      [200, 2],
      [100, 2],
      [1, 1],
      [0, 1],
    ]);
    expect([store.size.bytes, store.size.historyHeapBytes]).toEqual([store.size.liveBytes, 0]);
  });

  it('has pending work only between a Compact request and its completion', () => {
    const real = new MachineOnDisk();
    real.apply(put('a'));
    expect([real.machine.hasCompactionWork, real.compactionStep(1)]).toEqual([false, true]);
    real.apply(compact(2));
    expect(real.machine.hasCompactionWork).toBe(true);
    runCompaction(real);
    expect([real.machine.hasCompactionWork, real.machine.removedRevision]).toEqual([false, 2]);
  });

  it('finishes the compaction in progress, and then runs one that was requested meanwhile', () => {
    const real = new MachineOnDisk();
    for (const key of ['a', 'b', 'c', 'a', 'b', 'c', 'a', 'b', 'c']) real.apply(put(key));
    real.apply(compact(6));
    real.compactionStep(1);
    real.apply(compact(10));
    expect(real.compactionStep(1)).toBe(false);
    runCompaction(real);
    expect(onDisk(real)).toEqual(['a@8/0', 'b@9/0', 'c@10/0']);
  });

  it('resumes after a restart, even if only some deletions were persisted', () => {
    const real = new MachineOnDisk();
    for (const command of [put('a'), put('a'), del('a'), put('b'), put('b'), put('c')]) real.apply(command);
    real.apply(compact(7));
    const { writes } = real.machine.compactionStep(100);
    expect(writes.length).toBe(4);
    for (let kept = 0; kept < writes.length; kept += 1) {
      real.restart();
      expect(
        real.range(range('\0', '\0')).kvs.map((kv) => kv.key),
        `${kept} of the writes`,
      ).toEqual(['b', 'c']);
      real.save(writes.slice(kept, kept + 1));
    }
    real.restart();
    runCompaction(real);
    expect(onDisk(real)).toEqual(['b@6/0', 'c@7/0']);
  });
});

describe('the MVCC store size', () => {
  const kept = (real: MachineOnDisk): number => real.records().reduce((sum, { kv }) => sum + storedBytes(kv), 0);
  const live = (real: MachineOnDisk): number => {
    const latest = new Map(real.records().map((record) => [record.kv.key, record]));
    return [...latest.values()].reduce((sum, { tombstone, kv }) => sum + (tombstone ? 0 : storedBytes(kv)), 0);
  };

  it('decreases by exactly the bytes that a compaction removes', () => {
    const real = new MachineOnDisk();
    for (let key = 0; key < 50; key += 1) real.apply(put(`small ${key}`, 'x'));
    const small = real.machine.bytes;
    real.apply(put('large', 'x'.repeat(1_000_000)));
    real.apply(del('large'));
    expect(real.machine.bytes).toBeGreaterThan(1_000_000);
    real.apply(put('small 0', 'x'));
    real.apply(compact(real.machine.revision));
    runCompaction(real);
    expect(real.machine.bytes).toBe(small);
  });

  it('matches the stored records, even after a restart during compaction', () => {
    const random = seededRandom(7);
    const real = new MachineOnDisk();
    const existing = new Set<string>();
    for (let step = 0; step < 2_000; step += 1) {
      const key = `key ${random.below(20)}`;
      const what = random.below(40);
      if (what >= 15) existing.add(key);
      else if (what > 1 && what < 10) existing.delete(key);
      if (what === 0) real.apply(compact(real.machine.revision - random.below(5)));
      else if (what === 1) real.restart();
      else if (what < 10) real.apply(del(key));
      else if (what < 15) real.compactionStep(1 + random.below(10));
      else real.apply(put(key, 'x'.repeat(random.below(100))));
      if (!real.machine.hasCompactionWork) expect(real.machine.bytes).toBe(kept(real));
      expect(real.machine.liveBytes).toBe(live(real));
      expect(real.machine.liveKeyCount).toBe(existing.size);
    }
    runCompaction(real);
    expect(real.machine.bytes).toBe(kept(real));
  });
});

describe('a pin that protects a revision from compaction', () => {
  it('preserves the value that a Range between two writes of a Txn must return', () => {
    const real = new MachineOnDisk();
    real.apply(put('a', 'old'));
    // The range is positioned before the second write of its own revision.
    const applied = real.apply(txn([put('b', 'new'), range('a'), put('a', 'new')]));
    const pending = pendingOf(applied.outcome);
    const pin = real.machine.pin(pending.at);
    real.apply(compact(3));
    runCompaction(real);
    expect(real.finish(opened(real.machine.openRange(pending.query, pending.at))).kvs[0]?.value).toBe('old');
    pin.release();
    runCompaction(real);
    expect(onDisk(real)).toEqual(['b@3/0', 'a@3/1']);
  });

  it('blocks physical compaction until all pins are released', () => {
    const real = new MachineOnDisk();
    real.apply(put('a'));
    real.apply(put('a'));
    const pins = [real.machine.pin({ main: 2, sub: 0 }), real.machine.pin({ main: 2, sub: 0 })];
    real.apply(compact(3));
    runCompaction(real);
    pins[0]?.release();
    pins[0]?.release();
    expect(real.machine.hasCompactionWork).toBe(false);
    expect(onDisk(real).length).toBe(2);
    pins[1]?.release();
    expect(real.machine.hasCompactionWork).toBe(true);
  });

  it('cannot be created for a revision that compaction has removed', () => {
    const real = new MachineOnDisk();
    real.apply(put('a'));
    real.apply(put('a'));
    real.apply(compact(3));
    runCompaction(real);
    expect(() => real.machine.pin({ main: 2, sub: 0 })).toThrow(/not kept/);
    expect(() => real.machine.openRange(range('a'), { main: 2, sub: 0 })).toThrow(/not kept/);
  });
});

function pendingOf(outcome: ReturnType<MachineOnDisk['apply']>['outcome']): PendingRange {
  const result = outcome.ok && outcome.result.kind === 'txn' ? outcome.result.results[1] : undefined;
  if (result?.kind !== 'range') throw new Error('no range');
  return result;
}
