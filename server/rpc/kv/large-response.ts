/**
 * Encodes large responses in slices and yields to the event loop between them, so that a huge range does not delay
 * heartbeats. This relies on protobuf allowing fields in any order and repeated fields to be written entry by entry.
 */
import { DeleteRangeResponse, RangeResponse, ResponseOp, TxnResponse } from '../../../proto/gen/etcd/kv.ts';
import type { ResponseHeader } from '../../../proto/gen/etcd/header.ts';
import { KeyValue as WireKeyValue } from '../../../proto/gen/etcd/mvcc.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { DeleteRangeReply, RangeReply, TxnReply, TxnOpReply } from '../../member/member.ts';
import type { KeyValue } from '../../state/model/result.ts';
import { encodeMessage, encodeWith } from '../framing/codec.ts';
import { answerBytesMax } from '../call/request-limiter.ts';
import { nextSlice } from '../call/time-slices.ts';
import { headerToWire, keyValueToWire, opHeader, opToWire } from './kv-response.ts';

/** The bytes encoded between two yields to the event loop. This takes about half a millisecond. */
const sliceBytes = 256 * 1024;
/** The bytes copied between two yields to the event loop. This takes about half a millisecond. */
const copiedBytes = 1024 * 1024;
/** An upper bound for the tags, lengths and integers of one encoded KeyValue. */
const keyValueOverheadBytes = 72;

/** Protobuf tags: the field number and wire type 2 (length-delimited). */
const tags = {
  rangeKvs: (2 << 3) | 2,
  deletedKvs: (3 << 3) | 2,
  txnResponses: (3 << 3) | 2,
  opRange: (1 << 3) | 2,
  opDeleteRange: (3 << 3) | 2,
  opTxn: (4 << 3) | 2,
} as const;

/** The recipient of a response. Encoding stops once `isGone` is true. */
export interface Reader {
  readonly isGone: boolean;
}

/** Encodes a large range response, yielding to the event loop. Rejects with CANCELED if the client disconnects. */
export async function encodeLargeRange(result: RangeReply, reader: Reader): Promise<Buffer> {
  return (await rangePieces(headerToWire(result.header), result, reader)).joined();
}

export async function encodeLargeDeleteRange(result: DeleteRangeReply, reader: Reader): Promise<Buffer> {
  return (await deleteRangePieces(headerToWire(result.header), result, reader)).joined();
}

export async function encodeLargeTxn(result: TxnReply, reader: Reader): Promise<Buffer> {
  return (await txnPieces(headerToWire(result.header), result, reader)).joined();
}

function rangePieces(header: ResponseHeader, { kvs, more, count }: Omit<RangeReply, 'header'>, reader: Reader) {
  const head = encodeMessage(RangeResponse, { header, kvs: [], more, count: BigInt(count) });
  return new Pieces(reader).add(head).addKeyValues(tags.rangeKvs, kvs);
}

function deleteRangePieces(header: ResponseHeader, result: Omit<DeleteRangeReply, 'header'>, reader: Reader) {
  const head = encodeMessage(DeleteRangeResponse, { header, deleted: BigInt(result.deleted), prevKvs: [] });
  return new Pieces(reader).add(head).addKeyValues(tags.deletedKvs, result.prevKvs);
}

async function txnPieces(header: ResponseHeader, { succeeded, results }: Omit<TxnReply, 'header'>, reader: Reader) {
  const pieces = new Pieces(reader).add(encodeMessage(TxnResponse, { header, succeeded, responses: [] }));
  for (const op of results) pieces.addField(tags.txnResponses, await opPieces(op, reader));
  return pieces;
}

async function opPieces(op: TxnOpReply, reader: Reader): Promise<Pieces> {
  const pieces = new Pieces(reader);
  switch (op.kind) {
    case 'range':
      return pieces.addField(tags.opRange, await rangePieces(opHeader(op.revision), op, reader));
    case 'deleteRange':
      return pieces.addField(tags.opDeleteRange, await deleteRangePieces(opHeader(op.revision), op, reader));
    case 'txn':
      return pieces.addField(tags.opTxn, await txnPieces(opHeader(0), op, reader));
    default:
      return pieces.add(encodeMessage(ResponseOp, opToWire(op)));
  }
}

/** Estimates the encoded size of these key-value pairs. */
export function estimateKvBytes(kvs: readonly KeyValue[]): number {
  let bytes = kvs.length * keyValueOverheadBytes;
  for (const kv of kvs) bytes += kv.key.length + kv.value.length;
  return bytes;
}

export function bytesOfOps(results: readonly TxnOpReply[]): number {
  let bytes = 0;
  for (const op of results) {
    if (op.kind === 'range') bytes += estimateKvBytes(op.kvs);
    else if (op.kind === 'deleteRange') bytes += estimateKvBytes(op.prevKvs);
    else if (op.kind === 'txn') bytes += bytesOfOps(op.results);
    else if (op.kind === 'append') bytes += op.key.length;
    else if (op.kind === 'put' && op.prevKv !== undefined) bytes += estimateKvBytes([op.prevKv]);
  }
  return bytes;
}

/** Returns whether a response is too large to encode without yielding. Throws RESPONSE_TOO_LARGE over the limit. */
export function needsSlices(bytes: number): boolean {
  if (bytes > answerBytesMax) throw new QuorateError('RESPONSE_TOO_LARGE', tooLarge(bytes));
  return bytes > sliceBytes;
}

/**
 * Returns whether a write's response is too large to encode without yielding. Over the size limit it throws
 * OUTCOME_UNKNOWN: the write was applied, and etcd clients take any definite error to mean that it was not.
 */
export function needsSlicesOfWrite(bytes: number): boolean {
  if (bytes > answerBytesMax)
    throw new QuorateError('OUTCOME_UNKNOWN', `the write was applied, but its response has ${tooLarge(bytes)}`);
  return bytes > sliceBytes;
}

function tooLarge(bytes: number): string {
  return `about ${bytes} bytes, at most ${answerBytesMax}: use a limit`;
}

/** A list of encoded buffers that are concatenated only at the end. */
class Pieces {
  readonly #buffers: Buffer[] = [];
  readonly #reader: Reader;
  #length = 0;

  constructor(reader: Reader) {
    this.#reader = reader;
  }

  /** Yields to the event loop. Throws CANCELED if the client has left. */
  async #nextSlice(): Promise<void> {
    await nextSlice();
    if (this.#reader.isGone) throw new QuorateError('CANCELED');
  }

  add(bytes: Buffer): this {
    this.#buffers.push(bytes);
    this.#length += bytes.length;
    return this;
  }

  /** Appends `kvs` as a repeated field, and yields to the event loop after each slice. */
  async addKeyValues(tag: number, kvs: readonly KeyValue[]): Promise<this> {
    let next = 0;
    while (next < kvs.length) {
      const slice = encodeWith((to) => {
        for (let bytes = 0; next < kvs.length && bytes < sliceBytes; next += 1) {
          const kv = kvs[next] as KeyValue;
          WireKeyValue.encode(keyValueToWire(kv), to.uint32(tag).fork()).join();
          bytes += kv.key.length + kv.value.length + keyValueOverheadBytes;
        }
      });
      await this.add(slice).#nextSlice();
    }
    return this;
  }

  /** Appends a length-delimited field that holds `content`. */
  addField(tag: number, content: Pieces): this {
    this.add(encodeWith((to) => to.uint32(tag).uint32(content.#length)));
    for (const buffer of content.#buffers) this.add(buffer);
    return this;
  }

  async joined(): Promise<Buffer> {
    const joined = Buffer.allocUnsafe(this.#length);
    let at = 0;
    let yieldedAt = 0;
    for (const buffer of this.#buffers) {
      at += buffer.copy(joined, at);
      if (at - yieldedAt < copiedBytes) continue;
      yieldedAt = at;
      await this.#nextSlice();
    }
    return joined;
  }
}
