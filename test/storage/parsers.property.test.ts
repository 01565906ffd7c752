/** Fuzzes parsers of stored data with mutations of valid input. `npm run explore` uses new seeds; a failure prints its seed. */
import { Script } from 'node:vm';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { EngineError } from '../../server/storage/engine/engine.js';
import { contentOf } from '../../server/storage/engine/files/table-block.js';
import { EntryReader } from '../../server/storage/engine/files/table-entries.js';
import { BackupError } from '../../server/storage/storage-errors.js';
import { runs } from '../harness/seed.js';
import { fileOf, readerOf } from './etcd-snapshot/backup-kit.js';

/** The timeout of a script also interrupts a synchronous endless loop. */
const HANG_MS = 20_000;
const call = new Script('parse()');

/** `parse` must accept `valid`, and for each mutation return or throw `Refusal`. Mutations change the first 96 bytes of a 4 KiB page. */
function fuzz(valid: Buffer, Refusal: typeof EngineError | typeof BackupError, parse: (input: Buffer) => void): void {
  parse(valid);
  const byte = fc.oneof(fc.constantFrom(0, 0x7f, 0xff), fc.nat(255));
  const edit = fc.tuple(fc.nat(valid.length >> 12), fc.nat(95), fc.integer({ min: 1, max: 5 }), byte);
  const mutated = fc.property(
    fc.array(edit, { minLength: 1, maxLength: 3 }),
    fc.option(fc.nat(valid.length), { freq: 2 }),
    (edits, cut) => {
      const input = Buffer.from(valid.subarray(0, cut ?? valid.length));
      for (const [page, offset, count, value] of edits)
        input
          .subarray((page * 4_096 + offset) % valid.length)
          .subarray(0, count)
          .fill(value);
      try {
        call.runInNewContext({ parse: () => parse(input) }, { timeout: HANG_MS });
      } catch (error: unknown) {
        if (!(error instanceof Refusal)) throw error;
      }
    },
  );
  fc.assert(mutated, { numRuns: runs({ always: 100, exploring: 10_000 }), endOnFailure: true });
}

function decompress(stored: Buffer): Buffer {
  return contentOf(Buffer.concat([stored, Buffer.of(1, 0, 0, 0, 0)]), (bytes) => {
    expect(bytes).toBeLessThanOrEqual(stored.length * 64);
    return Buffer.alloc(bytes);
  });
}

test('the Snappy decoder rejects a copy with offset 0, which would never end', () => {
  const parse = (): Buffer => decompress(Buffer.from('c1010061fe0000fe0000fe0000', 'hex'));
  expect(() => call.runInNewContext({ parse }, { timeout: HANG_MS })).toThrow('has offset 0');
});

test('the Snappy decoder survives mutated blocks', () => {
  // A literal, three copies of 64 bytes, and a short copy.
  fuzz(Buffer.from('c8010c61626364fe0400fe0400fe04000104', 'hex'), EngineError, decompress);
});

test('the reader of table entries survives mutated blocks', () => {
  const block = Buffer.from('000a016162010100000000000076010901630102000000000000770000000001000000', 'hex');
  fuzz(block, EngineError, (input) => {
    const entries: { key: Buffer; value: undefined; operation: number }[] = [];
    new EntryReader().read(input, entries);
    for (const { key } of entries) expect(key.length).toBeLessThanOrEqual(input.length);
  });
});

test('the bbolt reader survives mutated databases', async () => {
  const key = Array.from({ length: 30 }, (_, place) => ({ key: Buffer.of(place), value: Buffer.alloc(400, place) }));
  fuzz(await fileOf({ key }), BackupError, (input) => void [...readerOf(input).entries('key')]);
});
