/** Tests that startup reports a corrupt state, or one that does not match the log. log/ tests corrupt segments. */
import * as fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { byteStringFrom } from '../../../server/lib/bytes.ts';
import type { EngineOp } from '../../../server/storage/engine/engine.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import {
  appliedSubkey,
  compactedSubkey,
  replySubkey,
  revisionSubkey,
  sessionClockSubkey,
  sessionSubkey,
  stateKey,
} from '../../../server/storage/codec/keys.ts';
import { stateOp, statePut } from '../../../server/storage/codec/record-ops.ts';
import { readLog } from '../../../server/storage/log/read-log.ts';
import { startLog } from '../../../server/storage/store-disk.ts';
import { StorageCorruptionError } from '../../../server/storage/storage-errors.ts';
import { encodeApplied } from '../../../server/storage/codec/codec.ts';
import { CrashDisk } from './crash-disk.ts';
import {
  applied,
  dumpMember,
  entries,
  failureOf,
  hard,
  meta,
  openStore,
  putRevision,
  session,
  sessionReply,
  stateUpTo,
  type MemberDump,
} from './member-kit.ts';

let disk: CrashDisk;
let identityFile: MemoryIdentityFile;

beforeEach(async () => {
  disk = new CrashDisk();
  identityFile = new MemoryIdentityFile();
  const store = await openStore(disk.mount(), { identityFile });
  await store.load();
  await store.save({ hardState: hard(2, 6), entries: [...entries(1, 4, 1), ...entries(5, 9, 2)] });
  await store.save({ state: stateUpTo(0, 6, 2) });
  const compacted = { kind: 'compacted', revision: 3 } as const;
  await store.save({ maintenance: [compacted, session(1), sessionReply(1, 1)], trimTo: meta(3, 1) });
  await store.close();
});

async function find(on: CrashDisk): Promise<MemberDump> {
  const store = await openStore(on.copy().mount(), { identityFile });
  return dumpMember(await store.load(), store);
}

/** Applies the corrupting operations, and returns the error of the next startup. */
async function startupErrorAfter(...ops: readonly EngineOp[]): Promise<StorageCorruptionError> {
  const copy = disk.copy();
  copy.tamper(ops);
  const failure = await failureOf(find(copy));
  if (failure instanceof StorageCorruptionError) return failure;
  throw failure;
}

function remove(key: Buffer): EngineOp {
  return { type: 'del', key };
}

describe('the comparison of the state with the log at startup', () => {
  /** Saves more entries and their state, trims the log, and returns the disk from before. */
  async function advance(): Promise<CrashDisk> {
    const old = disk.copy();
    const store = await openStore(disk.mount(), { identityFile });
    await store.load();
    await store.save({
      hardState: hard(2, 12),
      entries: entries(10, 12, 2),
      state: stateUpTo(6, 12, 2),
      trimTo: meta(7, 2),
    });
    await store.close();
    return old;
  }

  test("rejects an old copy of the state that ends before the log's start", async () => {
    const old = await advance();
    const failure = await failureOf(find(new CrashDisk(undefined, old.table, disk.files)));
    expect(failure).toMatchObject({
      name: 'StorageCorruptionError',
      message: 'the state is at index 6, but the log begins after 7',
    });
  });

  test('rejects an old copy of the log that ends before the state', async () => {
    const old = await advance();
    const failure = await failureOf(find(new CrashDisk(undefined, disk.table, old.files)));
    expect(failure).toMatchObject({
      name: 'StorageCorruptionError',
      message: 'the state is at index 12, but the log ends at 9',
    });
  });

  test.each([
    { hardState: hard(2, 7), message: 'entry 7 is committed, but the log ends at 6' },
    { hardState: hard(1, 6), message: 'the log ends in term 2, but the hard state says 1' },
  ])('rejects a hard state that contradicts the entries: $message', async ({ hardState, message }) => {
    const { metadata } = await readLog(disk.mount().logFolder);
    await startLog(disk.mount(), { metadata: { ...metadata, logStart: meta(6, 2) }, hardState });
    expect(await startupErrorAfter()).toMatchObject({ message });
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
    disk.tamper([remove(revision(2)), remove(revision(3))]);
    expect((await find(disk)).state.revisions.map((stored) => stored.revision.main)).toEqual([4, 5, 6, 7]);
    disk.tamper([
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

  test('readRevisions rejects a corrupt record and calls onFailure', async () => {
    const found: Error[] = [];
    const onFailure = (corruption: Error): unknown => found.push(corruption);
    const store = await openStore(disk.mount(), { identityFile, onFailure });
    await store.load();
    disk.tamper([{ type: 'put', key: revision(5), value: Buffer.from('damage') }]);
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
    const copy = disk.copy();
    copy.tamper([{ type: 'del', key: Buffer.from(key, 'latin1') }]);
    await find(copy).then(
      () => unnoticed.push(key),
      (error: unknown) => expect(error).toBeInstanceOf(StorageCorruptionError),
    );
  }
  const expected = [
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
});

function memberKey(id: bigint): Buffer {
  const subkey = Buffer.alloc(9);
  subkey[0] = 3;
  subkey.writeBigUInt64BE(id, 1);
  return stateKey(1, subkey);
}
