/** Tests that startup reports corrupt or missing records, and never mistakes corruption for the end of the log. */
import * as fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { byteStringFrom } from '../../../server/lib/bytes.ts';
import type { EngineOp } from '../../../server/storage/engine/engine.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import {
  appliedSubkey,
  compactedSubkey,
  logKey,
  metaKey,
  replySubkey,
  revisionSubkey,
  sessionClockSubkey,
  sessionSubkey,
  stateKey,
} from '../../../server/storage/codec/keys.ts';
import { MemoryDisk } from '../../../server/storage/engine/memory-disk.ts';
import { MemoryEngine } from '../../../server/storage/engine/memory-engine.ts';
import { entryOp, hardStateOp, metaPut, stateOp, statePut } from '../../../server/storage/codec/record-ops.ts';
import { StorageCorruptionError } from '../../../server/storage/storage-errors.ts';
import { encodeApplied } from '../../../server/storage/codec/codec.ts';
import {
  applied,
  dumpMember,
  entries,
  entry,
  failureOf,
  hard,
  meta,
  openStore,
  putRevision,
  session,
  sessionReply,
  stateUpTo,
  SYNC,
  type MemberDump,
} from './member-kit.ts';

let disk: MemoryDisk;
let identityFile: MemoryIdentityFile;
let whole: MemberDump;

beforeEach(async () => {
  disk = new MemoryDisk();
  identityFile = new MemoryIdentityFile();
  const store = await openStore(new MemoryEngine(disk), { identityFile });
  await store.load();
  await store.save({ hardState: hard(2, 6), entries: [...entries(1, 4, 1), ...entries(5, 9, 2)] }, SYNC);
  await store.save({ state: stateUpTo(0, 6, 2) }, SYNC);
  const compacted = { kind: 'compacted', revision: 3 } as const;
  await store.save({ maintenance: [compacted, session(1), sessionReply(1, 1)], trimTo: meta(3, 1) }, SYNC);
  await store.close();
  whole = await find(disk);
});

async function find(on: MemoryDisk): Promise<MemberDump> {
  const copy = new MemoryDisk({}, on.table.clone());
  const store = await openStore(new MemoryEngine(copy), { identityFile });
  return dumpMember(await store.load(), store);
}

/** Applies the corrupting operations, and returns the error of the next startup. */
async function startupErrorAfter(...ops: readonly EngineOp[]): Promise<StorageCorruptionError> {
  const copy = new MemoryDisk({}, disk.table.clone());
  copy.table.apply(ops);
  const failure = await failureOf(find(copy));
  if (failure instanceof StorageCorruptionError) return failure;
  throw failure;
}

function remove(key: Buffer): EngineOp {
  return { type: 'del', key };
}

describe('Raft log verification at startup', () => {
  test.each([4, 5, 7, 8])('reports the missing entry %i by its index', async (index) => {
    const failure = await startupErrorAfter(remove(logKey(1, index)));
    expect(failure.index).toBe(index);
    expect(failure.message).toContain(`log entry ${index} is missing`);
  });

  test('reports the first index of a gap of several entries', async () => {
    const failure = await startupErrorAfter(...[5, 6, 7].map((index) => remove(logKey(1, index))));
    expect(failure.index).toBe(5);
  });

  test('rejects a log that ends before the commit or applied index', async () => {
    const failure = await startupErrorAfter(...[6, 7, 8, 9].map((index) => remove(logKey(1, index))));
    expect(failure.message).toMatch(/the log ends at 5/);
    const committed = await startupErrorAfter(hardStateOp(hard(2, 10)));
    expect(committed.message).toContain('entry 10 is committed, but the log ends at 9');
    expect(committed.index).toBe(10);
  });

  test('reports the index of a corrupt entry', async () => {
    for (const index of [4, 6, 9]) {
      const record = Buffer.from(disk.table.get(byteStringFrom(logKey(1, index))) ?? Buffer.alloc(0));
      record.writeUInt8(record.readUInt8(7) ^ 0x40, 7);
      const failure = await startupErrorAfter({ type: 'put', key: logKey(1, index), value: record });
      expect(failure.index).toBe(index);
      expect(failure.message).toContain(`log entry ${index} is corrupt`);
    }
  });

  test('rejects an entry stored under another index, even with a valid checksum', async () => {
    const other = disk.table.get(byteStringFrom(logKey(1, 6))) ?? Buffer.alloc(0);
    expect((await startupErrorAfter({ type: 'put', key: logKey(1, 7), value: other })).index).toBe(7);
    const forged = metaPut(logKey(1, 7), Buffer.from(other.subarray(4)));
    expect((await startupErrorAfter(forged)).message).toContain('it holds entry 6');
  });

  test('rejects a decreasing term', async () => {
    expect((await startupErrorAfter(entryOp(1, entry(8, 1)))).message).toContain('log entry 8 has term 1');
    expect((await startupErrorAfter(metaPut(logKey(1, 9), Buffer.from([0xff, 0xff])))).index).toBe(9);
  });

  test('rejects a log with a newer term than the hard state, because a vote may be lost', async () => {
    expect((await startupErrorAfter(hardStateOp(hard(1, 6)))).message).toContain('the log ends in term 2');
  });

  test('rejects an applied index or term that does not match the log', async () => {
    const at = (index: number, term: number): EngineOp =>
      statePut(1, appliedSubkey, encodeApplied(applied(index, term, 7)));
    expect((await startupErrorAfter(at(2, 1))).message).toContain('the log begins after 3');
    expect((await startupErrorAfter(at(10, 2))).message).toContain('the log ends at 9');
    expect((await startupErrorAfter(at(6, 1))).message).toContain('term 1 of index 6');
    expect((await startupErrorAfter(at(3, 2))).message).toContain('term 2 of index 3');
  });
});

describe('verification of the stored state', () => {
  const revision = (main: number, sub = 0): Buffer => stateKey(1, revisionSubkey({ main, sub }));

  test.each([4, 5, 6, 7])('reports a missing revision (%i) that is newer than the compacted revision', async (main) => {
    const failure = await startupErrorAfter(remove(revision(main)));
    expect(failure.message).toContain(`revision ${main} is missing`);
  });

  test('allows missing revisions up to the compacted revision', async () => {
    disk.table.apply([remove(revision(2)), remove(revision(3))]);
    expect((await find(disk)).state.revisions.map((stored) => stored.revision.main)).toEqual([4, 5, 6, 7]);
    disk.table.apply([
      stateOp(1, { kind: 'compacted', revision: 7 }),
      ...[4, 5, 6, 7].map((main) => remove(revision(main))),
    ]);
    expect((await find(disk)).state.revisions).toEqual([]);
  });

  test('rejects a gap in sub-revisions, and revisions beyond the applied one', async () => {
    const put = (main: number, sub: number): EngineOp => stateOp(1, putRevision(main, sub));
    expect((await startupErrorAfter(put(5, 2))).message).toContain('revision 6 is missing');
    expect((await startupErrorAfter(remove(revision(5)), put(5, 1))).message).toContain('revision 5 is missing');
    expect((await startupErrorAfter(put(8, 0))).message).toContain('revision 8 is stored, but the state is at 7');
    expect((await startupErrorAfter(stateOp(1, { kind: 'compacted', revision: 8 }))).message).toContain(
      'compacted at 8',
    );
  });

  test('rejects a missing applied index record', async () => {
    expect((await startupErrorAfter(remove(stateKey(1, appliedSubkey)))).message).toContain(
      'the applied point is missing',
    );
  });

  test('reports compacted revisions as missing if the record that stores the compacted revision is lost', async () => {
    const failure = await startupErrorAfter(remove(stateKey(1, compactedSubkey)), remove(revision(2)));
    expect(failure.message).toContain('revision 2 is missing');
  });

  test('rejects a record under an unknown key or the wrong revision', async () => {
    const strange = Buffer.from([3, 1]);
    expect((await startupErrorAfter(statePut(1, strange, Buffer.from([0xff])))).message).toContain('corrupt');
    expect((await startupErrorAfter(statePut(1, Buffer.from([4, 1]), Buffer.alloc(0)))).message).toContain(
      'unknown key',
    );
    const other = disk.table.get(byteStringFrom(revision(5))) ?? Buffer.alloc(0);
    expect(
      (await startupErrorAfter(statePut(1, revisionSubkey({ main: 6, sub: 0 }), other.subarray(4)))).message,
    ).toContain('it holds revision 5');
  });

  test('rejects a session or reply stored under the wrong key', async () => {
    const placed = (subkey: Buffer, from: Buffer): EngineOp => {
      const record = disk.table.get(byteStringFrom(stateKey(1, from))) ?? Buffer.alloc(0);
      return statePut(1, subkey, record.subarray(4));
    };
    expect((await startupErrorAfter(placed(sessionSubkey(2), sessionSubkey(1)))).message).toContain(
      'stored under the wrong key',
    );
    expect((await startupErrorAfter(placed(replySubkey(1, 2), replySubkey(1, 1)))).message).toContain(
      'stored under the wrong key',
    );
    expect((await startupErrorAfter(statePut(1, sessionClockSubkey, Buffer.from([0xff])))).message).toContain(
      'corrupt',
    );
  });

  test('readRevisions rejects a corrupt record and calls onCorruption', async () => {
    const found: Error[] = [];
    const onCorruption = (corruption: Error): unknown => found.push(corruption);
    const store = await openStore(new MemoryEngine(disk), { identityFile, onCorruption });
    await store.load();
    disk.table.apply([{ type: 'put', key: revision(5), value: Buffer.from('damage') }]);
    expect((await failureOf(store.readRevisions([{ main: 5, sub: 0 }]))).name).toBe('StorageCorruptionError');
    expect(found.map(({ name }) => name)).toEqual(['StorageCorruptionError']);
  });
});

test('startup detects a bit flip or truncation in any stored record', async () => {
  const records = disk.table.entries('\0', '\xff');
  const corruption = fc.record({ which: fc.nat(), at: fc.nat(), bit: fc.nat(7), isCut: fc.boolean() });
  await fc.assert(
    fc.property(corruption, async ({ which, at, bit, isCut }) => {
      const [key, record] = records[which % records.length] ?? ['', Buffer.alloc(1)];
      const offset = at % record.length;
      const flipped = Buffer.from(record);
      flipped.writeUInt8(record.readUInt8(offset) ^ (1 << bit), offset);
      const value = isCut ? record.subarray(0, offset) : flipped;
      await startupErrorAfter({ type: 'put', key: Buffer.from(key, 'latin1'), value });
    }),
    { numRuns: 500, seed: 7 },
  );
});

test('startup detects any missing record, unless the remaining data is a valid state', async () => {
  const unnoticed: string[] = [];
  for (const [key] of disk.table.entries('\0', '\xff')) {
    const copy = new MemoryDisk({}, disk.table.clone());
    copy.table.apply([{ type: 'del', key: Buffer.from(key, 'latin1') }]);
    await find(copy).then(
      () => unnoticed.push(key),
      (error: unknown) => expect(error).toBeInstanceOf(StorageCorruptionError),
    );
  }
  const expected = [
    // The newest entry, never committed: as if it had not been appended.
    logKey(1, 9),
    // The compacted revision, as long as nothing was deleted for it.
    stateKey(1, compactedSubkey),
    ...[1n, 0xfedc_ba98_7654_3210n].map((id) => memberKey(id)),
    // Old revisions, as if a compaction had deleted them.
    ...[2, 3].map((main) => stateKey(1, revisionSubkey({ main, sub: 0 }))),
    // A session without replies, as if it had expired; a lost reply is found when the state is made of the records.
    stateKey(1, sessionSubkey(1)),
    stateKey(1, replySubkey(1, 1)),
  ];
  expect(unnoticed).toEqual(expected.map(byteStringFrom));
  expect(whole.entries.length).toBe(6);
  expect(Object.keys(metaKey).length).toBe(4);
});

function memberKey(id: bigint): Buffer {
  const subkey = Buffer.alloc(9);
  subkey[0] = 3;
  subkey.writeBigUInt64BE(id, 1);
  return stateKey(1, subkey);
}
