/**
 * Encodes Raft log entries, in the same format for the disk and for peers. The codec is hand-written because each
 * client write passes through it several times on every member. It must match the generated protobuf code, which it
 * falls back to for rare entries.
 */
import * as raftProto from '../../../proto/gen/quorate/internal/raft.ts';
import { safeInteger } from '../../lib/integers.ts';
import { WireReader } from '../../lib/wire-reader.ts';
import { bytesFieldSize, varintFieldSize, type WireWriter } from '../../lib/wire-writer.ts';
import type { ConfState, Entry } from '../../raft/types.ts';
import { confFrom, confMessage } from './codec.ts';

const tag = { term: 0x08, index: 0x10, kind: 0x18, data: 0x22 } as const;
const KIND_FIELD_BYTES = 2;

const kindCodes = {
  normal: raftProto.EntryKind.NORMAL,
  noop: raftProto.EntryKind.NOOP,
  conf: raftProto.EntryKind.CONF,
} as const;

/** Returns the number of bytes that `writeEntry` writes. */
export function entrySize(entry: Entry): number {
  const { term, index, data } = entry;
  const size = varintFieldSize(term) + varintFieldSize(index) + KIND_FIELD_BYTES + bytesFieldSize(data.length);
  return entry.kind === 'conf' ? size + confField(entry.conf).length : size;
}

export function writeEntry(writer: WireWriter, entry: Entry): void {
  const { term, index, kind, data } = entry;
  if (term > 0) writer.varintField(tag.term, term);
  if (index > 0) writer.varintField(tag.index, index);
  writer.varintField(tag.kind, kindCodes[kind]);
  if (data.length > 0) writer.bytesField(tag.data, data);
  if (kind === 'conf') writer.raw(confField(entry.conf));
}

/** Encodes the configuration, the last field of an entry, with the generated code. */
function confField(conf: ConfState): Uint8Array {
  const nothingElse = { term: 0n, index: 0n, kind: raftProto.EntryKind.UNSPECIFIED, data: Buffer.alloc(0) };
  return raftProto.Entry.encode({ ...nothingElse, conf: confMessage(conf) }).finish();
}

/** Decodes an entry. Its `data` shares memory with `payload`, so the caller must not reuse the payload. */
export function decodeEntry(payload: Buffer): Entry {
  return readEntry(new WireReader(payload), payload.length) ?? entryFrom(raftProto.Entry.decode(payload));
}

/** Fast path: reads a normal entry that ends at `end`, without copying. Returns undefined for other input. */
export function readEntry(reader: WireReader, end: number): Entry | undefined {
  reader.expect(tag.term);
  const term = reader.varint();
  reader.expect(tag.index);
  const index = reader.varint();
  reader.expect(tag.kind);
  const kindCode = reader.varint();
  reader.expect(tag.data);
  const data = reader.bytes();
  return kindCode === kindCodes.normal && reader.isAt(end) ? { term, index, kind: 'normal', data } : undefined;
}

function entryFrom({ term, index, kind, data, conf }: raftProto.Entry): Entry {
  const base = { term: safeInteger(term), index: safeInteger(index), data };
  switch (kind) {
    case raftProto.EntryKind.NORMAL:
      return { ...base, kind: 'normal' };
    case raftProto.EntryKind.NOOP:
      return { ...base, kind: 'noop' };
    case raftProto.EntryKind.CONF:
      return { ...base, kind: 'conf', conf: confFrom(conf) };
    default:
      throw new RangeError(`unknown entry kind ${kind}`);
  }
}
