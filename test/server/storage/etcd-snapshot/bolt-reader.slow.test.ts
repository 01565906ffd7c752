/** Tests that the bbolt reader returns what was written, and rejects corrupt files with a BackupError. */
import { describe, expect, it } from 'vitest';
import { number64 } from '../../../../server/storage/etcd-snapshot/etcd-records.ts';
import { BackupError } from '../../../../server/storage/storage-errors.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { fileOf, readerOf } from './backup-kit.ts';

const entries = Array.from({ length: 1_000 }, (_, number) => ({
  key: number64(number),
  value: Buffer.alloc(number % 100 === 7 ? 9_000 : 100, number),
}));

const readAll = (file: Buffer, bucket = 'key') =>
  Array.from(readerOf(file).entries(bucket), (page) =>
    page.map(({ key, value }) => ({ key: Buffer.from(key), value: Buffer.from(value) })),
  ).flat();

describe('the bbolt backup reader', async () => {
  const file = await fileOf({ key: entries, meta: [] });

  it('returns the entries that were written', () => {
    const read = readAll(file);
    expect(read.map(({ key }) => key.toString('hex'))).toEqual(entries.map(({ key }) => key.toString('hex')));
    expect(read.every(({ value }, place) => value.equals(entries[place]?.value ?? Buffer.alloc(0)))).toBe(true);
    expect(readAll(file, 'meta')).toEqual([]);
    expect(readAll(file, 'nothing')).toEqual([]);
  });

  it('falls back to the second meta page if the first is corrupt', () => {
    const corrupted = Buffer.from(file);
    corrupted.fill(0, 0, 100);
    expect(readAll(corrupted)).toHaveLength(entries.length);
    corrupted.fill(0, 4_096, 4_196);
    expect(() => readAll(corrupted)).toThrow('it is not a backup of etcd or Quorate');
  });

  it('rejects a truncated file', () => {
    expect(() => readAll(file.subarray(0, file.length / 2))).toThrow('it is truncated');
  });

  it('rejects pages that form a cycle', () => {
    const corrupted = Buffer.from(file);
    const branch = Array.from({ length: file.length / 4_096 }, (_, page) => page * 4_096).find(
      (at) => at > 8_192 && corrupted.readUInt16LE(at + 8) === 1,
    );
    expect(branch).toBeDefined();
    const at = branch ?? 0;
    corrupted.writeBigUInt64LE(corrupted.readBigUInt64LE(at), at + 16 + 8);
    expect(() => readAll(corrupted)).toThrow('is referenced twice');
  });

  it('throws only BackupError for random bit flips', { tags: 'expensive' }, () => {
    const random = seededRandom(20_261_221);
    let refused = 0;
    for (let trial = 0; trial < 1_000; trial += 1) {
      const corrupted = Buffer.from(file);
      // Corrupt the bytes that the reader navigates by: page headers, elements and the list of buckets.
      const page = random.below(file.length / 4_096) * 4_096;
      const at = page + random.below(100);
      corrupted[at] = (corrupted[at] ?? 0) ^ (1 << random.below(8));
      try {
        readAll(corrupted);
      } catch (error) {
        expect(error, `byte ${at}`).toBeInstanceOf(BackupError);
        refused += 1;
      }
    }
    expect(refused).toBeGreaterThan(200);
  });
});
