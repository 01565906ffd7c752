/** Tests that records round-trip, and that keys sort in numeric order. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { HardState } from '../../../../proto/gen/quorate/internal/raft.ts';
import * as codec from '../../../../server/storage/codec/codec.ts';
import { decodeGrant, encodeGrant } from '../../../../server/storage/codec/grant-codec.ts';
import * as keys from '../../../../server/storage/codec/keys.ts';
import { frameRecord, isIntact, openRecord, RECORD_BYTES_MAX } from '../../../../server/storage/codec/record.ts';
import { StorageCorruptionError } from '../../../../server/storage/storage-errors.ts';
import { expiringEntry, grantEntry } from '../../node/arbitraries.ts';

const number = fc.maxSafeNat();
const id = fc.bigInt({ min: 1n, max: 0xffff_ffff_ffff_ffffn });
const conf = fc.record({ voters: fc.array(id), learners: fc.array(id) });
const snapshotMeta = fc.record({ term: number, index: number, conf });
const member = fc.record({
  id,
  name: fc.string({ unit: 'grapheme' }),
  peerUrls: fc.array(fc.webUrl()),
  clientUrls: fc.array(fc.webUrl()),
});

async function readsBack<T>(
  arbitrary: fc.Arbitrary<T>,
  encode: (value: T) => Uint8Array,
  decode: (bytes: Buffer) => T,
): Promise<void> {
  await fc.assert(
    fc.property(arbitrary, (value) => {
      expect(decode(Buffer.from(encode(value)))).toEqual(value);
    }),
    { seed: 11 },
  );
}

describe('the storage codec', () => {
  test('round-trips Raft hard states', async () => {
    const hardState = fc.record({ term: number, vote: fc.oneof(fc.constant(0n), id), commit: number });
    await readsBack(
      hardState,
      (value) => HardState.encode(codec.hardStateMessage(value)).finish(),
      (bytes) => codec.hardStateFrom(HardState.decode(bytes)),
    );
  });
  test('round-trips applied index records', async () => {
    const point = fc.record({ index: number, term: number, conf, revision: number, level: fc.nat() });
    await readsBack(point, codec.encodeApplied, codec.decodeApplied);
  });
  test('round-trips members', () => readsBack(member, codec.encodeMember, codec.decodeMember));
  test('round-trips numbers', () => readsBack(number, codec.encodeNumber, codec.decodeNumber));
  test('round-trips snapshot headers and trailers', async () => {
    const header = fc.record({ formatVersion: fc.nat(), clusterId: id, meta: snapshotMeta, revision: number });
    await readsBack(header, codec.encodeSnapshotHeader, codec.decodeSnapshotHeader);
    const trailer = fc.record({ records: number, bytes: number, crc: fc.nat(0xffff_ffff) });
    await readsBack(trailer, codec.encodeSnapshotTrailer, codec.decodeSnapshotTrailer);
  });
  test('round-trips the holders and waiters of renewed and expiring locks', () =>
    readsBack(fc.oneof(grantEntry, expiringEntry), encodeGrant, decodeGrant));
  test('round-trips leases', async () => {
    const lease = fc.record({
      id: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
      ttlMs: number,
      remainingMs: number,
      grantedIndex: number,
    });
    await readsBack(lease, codec.encodeLease, codec.decodeLease);
  });
});

test('the storage decoders throw StorageCorruptionError for malformed payloads', () => {
  const attempts: readonly (readonly [(payload: Buffer) => unknown, readonly number[]])[] = [
    [codec.decodeApplied, []],
    [codec.decodeApplied, [0x1a, 0, 0x20, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]],
    [codec.decodeNumber, [0x00, 0x20, 0, 0, 0, 0, 0, 0]],
    [codec.decodeSnapshotTrailer, [1, 2, 3]],
    [codec.decodeSnapshotHeader, []],
  ];
  for (const [decode, payload] of attempts) {
    expect(() => codec.decodeStored(decode, Buffer.from(payload), 'it', 7)).toThrowError(
      expect.objectContaining({ name: 'StorageCorruptionError', index: 7 }),
    );
  }
});

describe('checksummed storage records', () => {
  test('fail verification when truncated or read under a different database key', () => {
    const record = frameRecord(Buffer.from('key'), Buffer.from('payload'));
    expect(openRecord(Buffer.from('key'), record, 'it').toString()).toBe('payload');
    expect(isIntact(Buffer.from('kez'), record)).toBe(false);
    for (let end = 0; end < record.length; end += 1) {
      expect(() => openRecord(Buffer.from('key'), record.subarray(0, end), 'it', 3)).toThrow(StorageCorruptionError);
    }
  });

  test('may be empty, and are limited to RECORD_BYTES_MAX', () => {
    const key = Buffer.from('key');
    expect(openRecord(key, frameRecord(key, Buffer.alloc(0)), 'it').length).toBe(0);
    // Node's crc32 treats an empty view differently if its ArrayBuffer is empty too.
    const nowhere = Buffer.from(new Uint8Array(0).buffer, 0, 0);
    expect(openRecord(key, frameRecord(key, nowhere), 'it').length).toBe(0);
    expect(frameRecord(key, Buffer.alloc(RECORD_BYTES_MAX - 4)).length).toBe(RECORD_BYTES_MAX);
    expect(() => frameRecord(key, Buffer.alloc(RECORD_BYTES_MAX - 3))).toThrow(`the limit is ${RECORD_BYTES_MAX}`);
  });
});

describe('storage keys', () => {
  test('of revisions round-trip and sort by main revision and sub-revision', async () => {
    const revision = fc.record({ main: number, sub: fc.nat(0xffff_ffff) });
    await fc.assert(
      fc.property(revision, revision, (a, b) => {
        const order = keys.revisionSubkey(a).compare(keys.revisionSubkey(b));
        expect(order).toBe(Math.sign(a.main - b.main || a.sub - b.sub));
        expect(keys.revisionOf(keys.revisionSubkey(a))).toEqual(a);
      }),
      { seed: 14 },
    );
  });

  test('of different on-disk copies of the state machine fall into separate key ranges', () => {
    const subkeys = [
      keys.appliedSubkey,
      keys.compactedSubkey,
      keys.memberSubkey(1n),
      keys.memberSubkey(0xffff_ffff_ffff_ffffn),
      keys.revisionSubkey({ main: 1, sub: 0 }),
      keys.revisionSubkey({ main: Number.MAX_SAFE_INTEGER, sub: 0xffff_ffff }),
    ];
    const all = subkeys.map((subkey) => keys.stateKey(7, subkey));
    expect([...all].reverse().sort((a, b) => a.compare(b))).toEqual(all);
    const { gte, lt } = keys.stateRange(7);
    for (const key of all) expect(key.compare(gte) >= 0 && key.compare(lt) < 0).toBe(true);
    for (const other of [6, 8]) {
      for (const subkey of subkeys) {
        const key = keys.stateKey(other, subkey);
        expect(key.compare(gte) >= 0 && key.compare(lt) < 0).toBe(false);
      }
    }
    expect(all[0]?.equals(gte)).toBe(true);
    expect(all.map(keys.stateSubkey)).toEqual(subkeys);
  });

  test('that are not revision keys make revisionOf return undefined', () => {
    expect(keys.revisionOf(Buffer.alloc(13))).toBeUndefined();
    expect(keys.revisionOf(Buffer.from([4]))).toBeUndefined();
  });
});
