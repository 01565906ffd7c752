/**
 * Answers that take long to encode are encoded in slices, between which the event loop runs: heartbeats do not wait
 * for somebody's range over everything. Rests on two facts of protobuf: fields may stand in any order, and the
 * entries of a repeated field may be written one by one.
 */
import { DeleteRangeResponse, RangeResponse, ResponseOp, TxnResponse } from '@quorate/proto/etcd/kv.js';
import { KeyValue as WireKeyValue } from '@quorate/proto/etcd/mvcc.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { DeleteRangeReply, RangeReply, TxnReply, TxnOpReply } from '../../member/member.js';
import type { KeyValue } from '../../state/model/result.js';
import { encodeMessage, encodeWith } from '../framing/codec.js';
import { answerBytesMax } from '../call/request-limiter.js';
import { nextTurn } from '../call/time-slices.js';
import { deleteRangeToWire, headerToWire, keyValueToWire, opHeader, opToWire, rangeToWire } from './kv-answer.js';

/** What is encoded in one go, which takes about half a millisecond. */
const sliceBytes = 256 * 1024;
/** What is copied in one go, into memory that is new: as long. */
const copiedBytes = 1024 * 1024;
/** Tags, lengths and numbers of one key-value, at most. */
const keyValueOverheadBytes = 72;

/** The field numbers and wire type 2 (length-delimited), as they stand on the wire. */
const tags = {
  rangeKvs: (2 << 3) | 2,
  deletedKvs: (3 << 3) | 2,
  txnResponses: (3 << 3) | 2,
  opRange: (1 << 3) | 2,
  opDeleteRange: (3 << 3) | 2,
  opTxn: (4 << 3) | 2,
} as const;

/** Whoever waits for an answer. */
export interface Reader {
  readonly isGone: boolean;
}

/** As all of them, rejects with CANCELED once the reader has gone. */
export async function encodeLargeRange(answer: RangeReply, reader: Reader): Promise<Buffer> {
  const pieces = new Pieces(reader);
  pieces.add(encodeMessage(RangeResponse, rangeToWire({ ...answer, kvs: [] })));
  await addKeyValues(pieces, tags.rangeKvs, answer.kvs);
  return pieces.joined();
}

export async function encodeLargeDeleteRange(answer: DeleteRangeReply, reader: Reader): Promise<Buffer> {
  const pieces = new Pieces(reader);
  pieces.add(encodeMessage(DeleteRangeResponse, deleteRangeToWire({ ...answer, prevKvs: [] })));
  await addKeyValues(pieces, tags.deletedKvs, answer.prevKvs);
  return pieces.joined();
}

export async function encodeLargeTxn({ header, succeeded, results }: TxnReply, reader: Reader): Promise<Buffer> {
  const pieces = new Pieces(reader);
  pieces.add(encodeMessage(TxnResponse, { header: headerToWire(header), succeeded, responses: [] }));
  for (const op of results) pieces.addField(tags.txnResponses, await opPieces(op, reader));
  return pieces.joined();
}

async function opPieces(op: TxnOpReply, reader: Reader): Promise<Pieces> {
  const inner = new Pieces(reader);
  const outer = new Pieces(reader);
  switch (op.kind) {
    case 'put':
      outer.add(encodeMessage(ResponseOp, opToWire(op)));
      return outer;
    case 'range': {
      const { more, count } = op;
      inner.add(encodeMessage(RangeResponse, { header: opHeader(op.revision), kvs: [], more, count: BigInt(count) }));
      await addKeyValues(inner, tags.rangeKvs, op.kvs);
      return outer.addField(tags.opRange, inner);
    }
    case 'deleteRange': {
      const deleted = BigInt(op.deleted);
      inner.add(encodeMessage(DeleteRangeResponse, { header: opHeader(op.revision), deleted, prevKvs: [] }));
      await addKeyValues(inner, tags.deletedKvs, op.prevKvs);
      return outer.addField(tags.opDeleteRange, inner);
    }
    case 'txn':
      inner.add(encodeMessage(TxnResponse, { header: opHeader(0), succeeded: op.succeeded, responses: [] }));
      for (const nested of op.results) inner.addField(tags.txnResponses, await opPieces(nested, reader));
      return outer.addField(tags.opTxn, inner);
  }
}

async function addKeyValues(pieces: Pieces, tag: number, kvs: readonly KeyValue[]): Promise<void> {
  let next = 0;
  while (next < kvs.length) {
    const slice = encodeWith((to) => {
      for (let bytes = 0; next < kvs.length && bytes < sliceBytes; next += 1) {
        const kv = kvs[next];
        if (kv === undefined) continue;
        WireKeyValue.encode(keyValueToWire(kv), to.uint32(tag).fork()).join();
        bytes += kv.key.length + kv.value.length + keyValueOverheadBytes;
      }
    });
    pieces.add(slice);
    await pieces.nextTurn();
  }
}

/** About what they take when encoded. */
export function bytesOf(kvs: readonly KeyValue[]): number {
  let bytes = kvs.length * keyValueOverheadBytes;
  for (const kv of kvs) bytes += kv.key.length + kv.value.length;
  return bytes;
}

export function bytesOfOps(results: readonly TxnOpReply[]): number {
  let bytes = 0;
  for (const op of results) {
    if (op.kind === 'range') bytes += bytesOf(op.kvs);
    else if (op.kind === 'deleteRange') bytes += bytesOf(op.prevKvs);
    else if (op.kind === 'txn') bytes += bytesOfOps(op.results);
    else if (op.prevKv !== undefined) bytes += bytesOf([op.prevKv]);
  }
  return bytes;
}

/** Of an answer with so much in it. Throws RESPONSE_TOO_LARGE. */
export function needsSlices(bytes: number): boolean {
  if (bytes > answerBytesMax) throw new QuorateError('RESPONSE_TOO_LARGE', tooLarge(bytes));
  return bytes > sliceBytes;
}

/** Of the answer to a write, which has happened by now: clients of etcd would take a refusal for the contrary. Throws OUTCOME_UNKNOWN. */
export function needsSlicesOfWrite(bytes: number): boolean {
  if (bytes > answerBytesMax) throw new QuorateError('OUTCOME_UNKNOWN', `done, but the answer has ${tooLarge(bytes)}`);
  return bytes > sliceBytes;
}

function tooLarge(bytes: number): string {
  return `about ${bytes} bytes, at most ${answerBytesMax}: use a limit`;
}

/** Encoded bytes that were not copied together yet. */
class Pieces {
  readonly #buffers: Buffer[] = [];
  readonly #reader: Reader;
  #length = 0;

  constructor(reader: Reader) {
    this.#reader = reader;
  }

  /** Throws CANCELED where nobody waits for the rest. */
  async nextTurn(): Promise<void> {
    await nextTurn();
    if (this.#reader.isGone) throw new QuorateError('CANCELED');
  }

  add(bytes: Buffer): void {
    this.#buffers.push(bytes);
    this.#length += bytes.length;
  }

  /** A length-delimited field that holds `content`. */
  addField(tag: number, content: Pieces): this {
    this.add(encodeWith((to) => to.uint32(tag).uint32(content.#length)));
    for (const buffer of content.#buffers) this.add(buffer);
    return this;
  }

  async joined(): Promise<Buffer> {
    const joined = Buffer.allocUnsafe(this.#length);
    let at = 0;
    let turnAt = 0;
    for (const buffer of this.#buffers) {
      at += buffer.copy(joined, at);
      if (at - turnAt < copiedBytes) continue;
      turnAt = at;
      await this.nextTurn();
    }
    return joined;
  }
}
