/** Fuzzes the parsers of stored data. Checksums would reject most mutations, so some tests compute them after the mutation. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import { everyKey } from '../../../server/storage/codec/keys.ts';
import { EngineError } from '../../../server/storage/engine/engine.ts';
import { WalSequence } from '../../../server/storage/conversion/wal-sequence.ts';
import { WalEntries } from '../../../server/storage/conversion/wal-entries.ts';
import { readManifest } from '../../../server/storage/engine/files/manifest.ts';
import { decompressBlock } from '../../../server/storage/conversion/table-block.ts';
import { TableCursor } from '../../../server/storage/conversion/table-cursor.ts';
import { EntryReader, type TableEntry } from '../../../server/storage/conversion/table-entries.ts';
import { findCorruptionInTable } from '../../../server/storage/conversion/table-file.ts';
import { BackupError } from '../../../server/storage/storage-errors.ts';
import { fuzz, mutationsOf } from '../../harness/fuzz.ts';
import { fragment, tableBlock as block } from './conversion/old-files.ts';
import { fileOf, readerOf } from './etcd-snapshot/backup-kit.ts';

const corruption = { rejection: EngineError };
const folder = mkdtempSync(join(tmpdir(), 'quorate-fuzz-'));
afterAll(() => rmSync(folder, { recursive: true }));

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');
const TABLE_BLOCK = hex('000a01 6162 0101000000000000 76 010901 63 0102000000000000 77 00000000 01000000');

function saved(bytes: Buffer): string {
  const path = join(folder, 'input');
  rmSync(path, { force: true });
  writeFileSync(path, bytes);
  return path;
}

function fragmented(payload: Buffer): Buffer {
  return Buffer.concat(
    [payload.subarray(0, 3), payload.subarray(3, 9), payload.subarray(9)].map((part, at) => fragment(part, 2 + at)),
  );
}

describe('fuzzing SSTable blocks', () => {
  const decompress = (stored: Buffer): Buffer => decompressBlock(Buffer.concat([stored, Buffer.of(1, 0, 0, 0, 0)]));

  test('the Snappy decoder rejects an impossible length before it allocates the output', () => {
    expect(() => decompress(hex('ffffffff07 0061'))).toThrow('cannot decompress to');
  });

  test('the Snappy decoder rejects a copy with offset 0, which would never end', () => {
    const input = hex('c101 0061 fe0000 fe0000 fe0000');
    expect(() => decompress(input)).toThrow('has offset 0');
  });

  // A literal, three copies of 64 bytes, and a short copy.
  test('the Snappy decoder decodes or cleanly rejects mutated input', () =>
    fuzz(hex('c801 0c61626364 fe0400 fe0400 fe0400 0104'), decompress, corruption));

  test('the entry reader parses or cleanly rejects mutated input', () => {
    const read = (input: Buffer): void => {
      const entries: TableEntry[] = [];
      new EntryReader().read(input, entries);
      for (const { key } of entries) expect(key.length).toBeLessThanOrEqual(input.length);
    };
    return fuzz(TABLE_BLOCK, read, corruption);
  });
});

describe.each([
  {
    engine: 'LevelDB',
    index: '000902 62 0100000000000000 0023 00000000 01000000',
    before: '',
    after: '57fb808b247547db',
  },
  { engine: 'RocksDB', index: '0001 62 0023 00000000 01000000', before: '01', after: '04000000 f7cff485b741e288' },
])('fuzzing the SSTables of $engine', ({ index, before, after }) => {
  /** A data block, an empty meta index, the index and the footer. `size` is the footer's varint for the size of the index. */
  function table(
    content: Buffer,
    size: Buffer = Buffer.of(0x80 | (content.length & 0x7f), content.length >> 7),
  ): Buffer {
    const places = Buffer.concat([Buffer.of(40, 0, 45), size], 40);
    return Buffer.concat([block(TABLE_BLOCK), block(hex('')), block(content), hex(before), places, hex(after)]);
  }

  async function read(bytes: Buffer): Promise<void> {
    const path = saved(bytes);
    await findCorruptionInTable(path);
    const place = { path, size: bytes.length, firstKey: hex('00'), lastKey: hex('ff') };
    const cursor = new TableCursor(place, everyKey);
    try {
      while ((await cursor.next()).length > 0);
    } finally {
      await cursor.close();
    }
  }

  test('an index size beyond the end of the file is reported as corruption', async () => {
    const path = saved(table(hex(index), hex('ffffffffffffff07')));
    expect(await findCorruptionInTable(path)).toBe(50 + hex(index).length);
  });

  test.each(['', '0000', '00ff 00000000', 'ff000000'])(
    'the malformed index "%s" is reported as corruption',
    async (content) => {
      await expect(read(table(hex(content)))).rejects.toMatchObject({ code: 'CORRUPTION' });
    },
  );

  test('the readers parse or cleanly reject mutated indexes', () =>
    fuzz(hex(index), (input) => read(table(input)), corruption));
  test('the readers parse or cleanly reject mutated files', () => fuzz(table(hex(index)), read, corruption));
  test('the readers parse or cleanly reject mutated footers', () =>
    fuzz(Buffer.of(hex(index).length), (size) => read(table(hex(index), size)), corruption));
});

describe('fuzzing MANIFEST files', () => {
  const key = '09 61 0101000000000000';
  // Comparator, log number, next file, last sequence, compaction pointer, a new file of each engine, a deleted file, an optional field.
  const edit = hex(
    `010161 0205 0309 0407 0500${key} 07000764${key}${key} 67000864${key}${key}0102 020100 01 060007 81400100`,
  );
  const read = (bytes: Buffer): Promise<unknown> => readManifest(saved(bytes));

  test('the reader parses or cleanly rejects mutated records', () =>
    fuzz(edit, (input) => read(fragment(input)), corruption));
  test('the reader parses or cleanly rejects mutated files', () =>
    fuzz(Buffer.concat([fragment(edit), fragmented(edit)]), read, corruption));
});

describe('fuzzing write-ahead logs', () => {
  // The first sequence number, the count, a put and a deletion.
  const write = (first: string, count = '02000000'): Buffer =>
    hex(`${first}00000000000000 ${count} 01 0161 0176 00 0162`);
  const log = Buffer.concat([fragment(write('01')), fragmented(write('03'))]);

  async function read(bytes: Buffer): Promise<void> {
    const entries = new WalEntries();
    await new WalSequence(0).follow(saved(bytes), (batch) => entries.add(batch));
    for (const source of entries.sources(everyKey)) await source.next();
  }

  test('a write that claims four billion operations is reported as corruption', async () => {
    await expect(read(fragment(write('01', 'ffffffff')))).rejects.toMatchObject({ code: 'CORRUPTION' });
  });

  test('the reader parses or cleanly rejects mutated write batches', () =>
    fuzz(write('01'), (input) => read(fragment(input)), corruption));
  test('the reader parses or cleanly rejects mutated files', () => fuzz(log, read, corruption));
});

test('the bbolt reader parses or cleanly rejects randomly mutated databases', async () => {
  const key = Array.from({ length: 30 }, (_, place) => ({ key: Buffer.of(place), value: Buffer.alloc(400, place) }));
  const valid = await fileOf({ key });
  // The structure of a 4 KiB page is in its first bytes.
  const offset = fc.tuple(fc.nat(valid.length >> 12), fc.nat(95)).map(([page, at]) => page * 4_096 + at);
  await fuzz(valid, (input) => [...readerOf(input).entries('key')], {
    rejection: BackupError,
    mutations: mutationsOf(valid, offset),
  });
});
