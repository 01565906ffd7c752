/** Tests that the hand-written log entry codec matches the generated protobuf code, on valid and invalid input. */
import * as wire from '../../../../proto/gen/quorate/internal/raft.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { WireReader } from '../../../../server/lib/wire-reader.ts';
import { WireWriter } from '../../../../server/lib/wire-writer.ts';
import type { Entry } from '../../../../server/raft/types.ts';
import { decodeStored } from '../../../../server/storage/codec/codec.ts';
import { decodeEntry, entrySize, readEntry, writeEntry } from '../../../../server/storage/codec/entry-codec.ts';
import { damaged, safeNumber } from '../wire-arbitraries.ts';

const id = fc.bigInt({ min: 1n, max: 0xffff_ffff_ffff_ffffn });
const data = fc.uint8Array({ maxLength: 200 }).map((array) => Buffer.from(array));
const common = { term: safeNumber, index: safeNumber, data };
const conf = fc.record({ voters: fc.array(id), learners: fc.array(id) });
const entry: fc.Arbitrary<Entry> = fc.oneof(
  fc.record({ ...common, kind: fc.constant('normal' as const) }),
  fc.record({ ...common, kind: fc.constant('noop' as const) }),
  fc.record({ ...common, kind: fc.constant('conf' as const), conf }),
);

function encode(written: Entry): Buffer {
  const writer = new WireWriter();
  writer.begin(entrySize(written));
  writeEntry(writer, written);
  return writer.take();
}

function generated(written: Entry): Buffer {
  const kind = { normal: wire.EntryKind.NORMAL, noop: wire.EntryKind.NOOP, conf: wire.EntryKind.CONF }[written.kind];
  const message: wire.Entry = {
    term: BigInt(written.term),
    index: BigInt(written.index),
    kind,
    data: Buffer.from(written.data),
    conf:
      written.kind === 'conf' ? { voters: [...written.conf.voters], learners: [...written.conf.learners] } : undefined,
  };
  return Buffer.from(wire.Entry.encode(message).finish());
}

describe('hand-written log entry codec', () => {
  it('encodes the same bytes as the generated protobuf codec, in the predicted size', async () => {
    await fc.assert(
      fc.property(entry, (written) => {
        const bytes = encode(written);
        expect(bytes).toEqual(generated(written));
        expect(entrySize(written)).toBe(bytes.length);
        expect(encode({ ...written, data: new Uint8Array(written.data) })).toEqual(bytes);
      }),
      { numRuns: 1000 },
    );
  });

  it('round-trips any entry', async () => {
    await fc.assert(
      fc.property(entry, (written) => {
        expect(decodeEntry(encode(written))).toEqual(written);
      }),
    );
  });

  it('decodes normal entries on the fast path', () => {
    const bytes = encode({ kind: 'normal', term: 3, index: 300, data: Buffer.from('data') });
    expect(readEntry(new WireReader(bytes), bytes.length)).toEqual(decodeEntry(bytes));
  });

  it('decodes mutated input like the generated codec, or falls back to it', async () => {
    await fc.assert(
      fc.property(damaged(entry.map(encode)), (bytes) => {
        const read = readEntry(new WireReader(bytes), bytes.length);
        if (read === undefined) return;
        const { term, index, kind, data: bare, conf: none } = wire.Entry.decode(bytes);
        expect(read).toEqual({ term: Number(term), index: Number(index), kind: 'normal', data: bare });
        expect([kind, none]).toEqual([wire.EntryKind.NORMAL, undefined]);
      }),
      { numRuns: 3000 },
    );
  });

  it('throws StorageCorruptionError for malformed entries', () => {
    const hugeTerm = [0x08, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01, 0x18, 1];
    for (const payload of [[], [0x18, 9], [0x18, 3], hugeTerm]) {
      expect(() => decodeStored(decodeEntry, Buffer.from(payload), 'it', 7)).toThrowError(
        expect.objectContaining({ name: 'StorageCorruptionError', index: 7 }),
      );
    }
  });
});
