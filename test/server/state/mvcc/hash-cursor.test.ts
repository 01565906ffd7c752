import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import type { RevisionRecord } from '../../../../server/state/mvcc/revision.ts';
import { compact, del, put } from '../commands.ts';
import { MachineOnDisk, opened } from '../machine-on-disk.ts';

function machine(): MachineOnDisk {
  const real = new MachineOnDisk();
  for (const command of [put('a', '1'), put('a', '2'), put('b', '1'), del('b'), put('c', '1')]) real.apply(command);
  return real;
}

function hashOf(real: MachineOnDisk, records: readonly RevisionRecord[]): number {
  const cursor = opened(real.machine.openHash(0));
  for (const record of records) cursor.add(record);
  return cursor.result();
}

describe('HashKV', () => {
  it('returns a deterministic 32-bit hash with its revision and compacted revision', () => {
    const hash = machine().hash();
    expect(hash).toBe(machine().hash());
    expect(hash).toBe(hash >>> 0);
    const cursor = opened(machine().machine.openHash(0));
    expect([cursor.revision, cursor.compactedRevision]).toEqual([6, -1]);
    cursor.close();
  });

  it.each([0n, -1n, -(1n << 63n), (1n << 63n) - 1n, 1n << 40n])(
    "equals zlib's CRC-32 of the record's fields, for any 64-bit lease ID (%d)",
    (lease) => {
      const int64 = (...values: readonly (number | bigint)[]): Buffer => {
        const bytes = Buffer.alloc(8 * values.length);
        values.forEach((value, at) => bytes.writeBigInt64LE(BigInt(value), 8 * at));
        return bytes;
      };
      const [version, createRevision] = [2 ** 32, Number.MAX_SAFE_INTEGER];
      const kv = { key: 'a', value: '\0\xff\x80', modRevision: 2, version, createRevision, lease };
      const fields = [
        int64(2, 0, 1),
        Buffer.from('a'),
        int64(version, createRevision, lease, 3),
        Buffer.of(0, 255, 128),
      ];
      const record = { revision: { main: 2, sub: 0 }, tombstone: false, kv };
      expect(hashOf(machine(), [record])).toBe(crc32(Buffer.concat(fields)));
    },
  );

  it('changes when any record or field changes', () => {
    const real = machine();
    const records = real.records();
    const variants = [
      records,
      records.slice(1),
      records.slice(0, -1),
      ...Object.entries({ value: '9', createRevision: 9, version: 9, lease: 1n }).map(([field, value]) =>
        records.map((record, at) => (at === 1 ? { ...record, kv: { ...record.kv, [field]: value } } : record)),
      ),
      records.map((record, at) => (at === 1 ? { ...record, kv: { ...record.kv, lease: 1n << 40n } } : record)),
      records.map((record, at) => (at === 1 ? { ...record, kv: { ...record.kv, lease: -1n } } : record)),
      records.map((record, at) => (at === 1 ? { ...record, tombstone: true } : record)),
      records.map((record, at) => (at === 0 ? { ...record, kv: { ...record.kv, key: 'c' } } : record)),
    ];
    expect(new Set(variants.map((variant) => hashOf(real, variant))).size).toBe(variants.length);
  });

  it('at a fixed revision ignores later writes', () => {
    const real = machine();
    const before = real.hash(6);
    real.apply(put('a', '3'));
    expect(real.hash(6)).toBe(before);
    expect(real.hash(0)).not.toBe(before);
    expect(real.hash(5)).not.toBe(before);
  });

  it('depends on the compacted revision, not on the progress of physical compaction', () => {
    const [lazy, eager] = [machine(), machine()];
    const before = lazy.hash();
    for (const real of [lazy, eager]) real.apply(compact(6));
    eager.removeAll();
    expect(lazy.records().length).toBeGreaterThan(eager.records().length);
    expect(lazy.hash()).toBe(eager.hash());
    expect(lazy.hash()).not.toBe(before);
  });

  it('is not affected by a concurrent compaction', () => {
    const real = machine();
    real.apply(compact(4));
    const expected = real.hash();
    const cursor = opened(real.machine.openHash(0));
    const records = real.records();
    for (const key of ['a', 'b', 'c']) real.apply(put(key, 'later'));
    real.apply(compact(real.machine.revision));
    while (real.machine.hasCompactionWork) real.compactionStep(100);
    for (const record of records) cursor.add(record);
    expect(cursor.result()).toBe(expected);
    real.removeAll();
    expect(real.records().length).toBe(3);
  });

  it.each([
    [-1, 'INVALID_REVISION'],
    [0.5, 'INVALID_REVISION'],
    [3, 'COMPACTED'],
    [4, 'ok'],
    [6, 'ok'],
    [7, 'FUTURE_REVISION'],
  ])(
    'accepts only revisions from the compacted one (4) to the current one (6): revision %d gives %s',
    (revision, code) => {
      const real = machine();
      real.apply(compact(4));
      const answer = real.machine.openHash(revision);
      expect(answer.ok ? 'ok' : answer.code).toBe(code);
    },
  );

  it('throws if a record is out of order or newer than the revision being hashed', () => {
    const real = machine();
    const [first, second, third] = real.records();
    if (first === undefined || second === undefined || third === undefined) throw new Error('no records');
    const cursor = opened(real.machine.openHash(3));
    cursor.add(first);
    expect(() => cursor.add(first)).toThrow(/order/);
    cursor.add(second);
    expect(() => cursor.add(third)).toThrow(/beyond/);
  });
});
