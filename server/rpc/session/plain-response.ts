/**
 * A hand-written fast encoder for the most frequent session replies: puts without a previous value, and ranges. Its
 * output must equal that of the generated code, which encodes all other replies.
 */
import { ResponseHeader } from '../../../proto/gen/etcd/header.ts';
import { bytesFieldSize, varintFieldSize, varintSize, type WireWriter } from '../../lib/wire-writer.ts';
import type { Header, RangeReply } from '../../member/member.ts';
import type { KeyValue } from '../../state/model/result.ts';

export type PlainResponse =
  | { readonly kind: 'put'; readonly header: Header }
  /** A range result in which no key has a lease. */
  | { readonly kind: 'range'; readonly answer: RangeReply };

const tag = { number: 0x08, range: 0x1a, put: 0x22 } as const;
const headerTag = { revision: 0x18, raftTerm: 0x20 } as const;
/** The field tags of PutResponse and RangeResponse. */
const responseTag = { header: 0x0a, kv: 0x12, more: 0x18, count: 0x20 } as const;
const kvTag = { key: 0x0a, createRevision: 0x10, modRevision: 0x18, version: 0x20, value: 0x2a } as const;
const FLAG_FIELD_BYTES = 2;

/** Caches the encoded cluster ID and member ID, which are the same in every response header of a member. */
let ids: { readonly clusterId: bigint; readonly memberId: bigint; readonly bytes: Uint8Array } | undefined;

export function isPlainRange({ kvs }: RangeReply): boolean {
  return kvs.every(({ lease }) => lease === 0n);
}

/** Returns the number of bytes that `writePlainReply` writes. */
export function plainReplySize(number: number, plain: PlainResponse): number {
  const size = plain.kind === 'put' ? putSize(plain.header) : rangeSize(plain.answer);
  return varintFieldSize(number) + 1 + varintSize(size) + size;
}

/** Writes the fields of a Reply message, without an enclosing tag or length. */
export function writePlainReply(writer: WireWriter, number: number, plain: PlainResponse): void {
  if (number > 0) writer.varintField(tag.number, number);
  if (plain.kind === 'put') {
    writer.varintField(tag.put, putSize(plain.header));
    writeHeader(writer, plain.header);
  } else {
    writer.varintField(tag.range, rangeSize(plain.answer));
    writeRange(writer, plain.answer);
  }
}

function putSize(header: Header): number {
  const size = headerSize(header);
  return 1 + varintSize(size) + size;
}

function rangeSize({ header, kvs, more, count }: RangeReply): number {
  let size = putSize(header) + (more ? FLAG_FIELD_BYTES : 0) + varintFieldSize(count);
  for (const kv of kvs) {
    const bytes = kvSize(kv);
    size += 1 + varintSize(bytes) + bytes;
  }
  return size;
}

function writeRange(writer: WireWriter, { header, kvs, more, count }: RangeReply): void {
  writeHeader(writer, header);
  for (const kv of kvs) {
    writer.varintField(responseTag.kv, kvSize(kv));
    if (kv.key !== '') writer.byteStringField(kvTag.key, kv.key);
    if (kv.createRevision > 0) writer.varintField(kvTag.createRevision, kv.createRevision);
    if (kv.modRevision > 0) writer.varintField(kvTag.modRevision, kv.modRevision);
    if (kv.version > 0) writer.varintField(kvTag.version, kv.version);
    if (kv.value !== '') writer.byteStringField(kvTag.value, kv.value);
  }
  if (more) writer.varintField(responseTag.more, 1);
  if (count > 0) writer.varintField(responseTag.count, count);
}

function kvSize({ key, createRevision, modRevision, version, value }: KeyValue): number {
  const numbers = varintFieldSize(createRevision) + varintFieldSize(modRevision) + varintFieldSize(version);
  return bytesFieldSize(key.length) + numbers + bytesFieldSize(value.length);
}

function headerSize(header: Header): number {
  return idsOf(header).length + varintFieldSize(header.revision) + varintFieldSize(header.raftTerm);
}

function writeHeader(writer: WireWriter, header: Header): void {
  writer.varintField(responseTag.header, headerSize(header));
  writer.raw(idsOf(header));
  if (header.revision > 0) writer.varintField(headerTag.revision, header.revision);
  if (header.raftTerm > 0) writer.varintField(headerTag.raftTerm, header.raftTerm);
}

function idsOf({ clusterId, memberId }: Header): Uint8Array {
  if (ids?.clusterId === clusterId && ids.memberId === memberId) return ids.bytes;
  const bytes = ResponseHeader.encode({ clusterId, memberId, revision: 0n, raftTerm: 0n }).finish();
  ids = { clusterId, memberId, bytes };
  return bytes;
}
