/** Converts a batch of state writes to engine operations, and computes what each write adds to the state hash. */
import type { SessionReply, StateWrite } from '../../state/model/result.ts';
import type { EngineOp, Pause } from '../engine/engine.ts';
import { inSlices, isOneSlice } from '../engine/slices.ts';
import { stateOp } from './record-ops.ts';
import { isPlain } from './session-codec.ts';
import { hashRecord, hashWrite } from './write-hash.ts';

/** In a batch with this many operations, further tombstones are packed. */
const PACKED_FROM = 2_000;

export function encode(generation: number, writes: readonly StateWrite[]): StateOps {
  const encoded = new StateOps(generation);
  encoded.add(writes);
  encoded.end();
  return encoded;
}

export function isLarge(writes: readonly StateWrite[]): boolean {
  return !isOneSlice(writes, bytesOfWrite);
}

/** Like `encode`, for a large batch, which must not block the event loop. */
export async function encodeInSlices(
  generation: number,
  writes: readonly StateWrite[],
  pause: Pause = () => Promise.resolve(),
): Promise<StateOps> {
  const encoded = new StateOps(generation);
  await inSlices(writes, bytesOfWrite, (slice) => encoded.add(slice), pause);
  encoded.end();
  return encoded;
}

function bytesOfWrite(write: StateWrite): number {
  return write.kind === 'putRevision' ? write.kv.value.length : 0;
}

export class StateOps {
  readonly ops: EngineOp[] = [];
  /** The value that each write adds to the state hash, in the order of the writes. */
  readonly hashes: number[] = [];
  readonly #generation: number;
  /**
   * The last reply of a run: the stored replies to a session's consecutive puts without a previous value. Their results
   * are equal and their sequence numbers and revisions rise by one, so one record with this reply and the count
   * `#repliesBefore` represents the run. The record stays until a later reply reuses its key, and by then the client has
   * acknowledged the whole run.
   */
  #lastReply: SessionReply | undefined;
  #repliesBefore = 0;
  /** The latest write of the lock counters, such as the last fencing token. Only the last one of a batch is stored. */
  #grantClock: StateWrite | undefined;

  constructor(generation: number) {
    this.#generation = generation;
  }

  add(writes: readonly StateWrite[]): void {
    for (const write of writes) this.#add(write);
  }

  /**
   * Appends to `ops` the writes that were deferred so that several could share one record: cached session replies and
   * the lock counters. Call it after the last `add`.
   */
  end(): void {
    this.#endRun();
    if (this.#grantClock !== undefined) this.ops.push(stateOp(this.#generation, this.#grantClock));
  }

  #add(write: StateWrite): void {
    const hash = hashWrite(write);
    if (hash !== undefined) this.hashes.push(hash);
    if (write.kind === 'grantClock') {
      this.#grantClock = write;
      return;
    }
    if (write.kind === 'putReply' && isPlain(write.reply)) {
      if (this.#lastReply !== undefined && follows(write.reply, this.#lastReply)) this.#repliesBefore += 1;
      else this.#endRun();
      this.#lastReply = write.reply;
      return;
    }
    // Emit the record of the buffered replies first, because this write may delete one of them.
    if (write.kind !== 'putRevision') this.#endRun();
    const op = stateOp(this.#generation, write);
    const isPacked = this.ops.length >= PACKED_FROM && write.kind === 'putRevision' && write.tombstone;
    this.ops.push(isPacked ? PackedPut.of(op) : op);
    if (hash === undefined) this.hashes.push(hashRecord(op));
  }

  #endRun(): void {
    const last = this.#lastReply;
    if (last === undefined) return;
    const reply = this.#repliesBefore === 0 ? last : { ...last, before: this.#repliesBefore };
    this.ops.push(stateOp(this.#generation, { kind: 'putReply', reply }));
    this.#lastReply = undefined;
    this.#repliesBefore = 0;
  }
}

/** Returns whether `reply` has the same session as `last`, and a sequence number and revision that are one higher. */
function follows({ session, sequence, revision }: SessionReply, last: SessionReply): boolean {
  return session === last.session && sequence === last.sequence + 1 && revision === last.revision + 1;
}

/**
 * A put that creates its two Buffers on demand. They would take 190 bytes of heap for each key of a large deletion,
 * which DELETING_KEY_BYTES has no room for if the response or a watcher keeps the previous versions.
 */
class PackedPut {
  private readonly bytes: ArrayBufferLike;
  private readonly offset: number;
  private readonly keyBytes: number;
  private readonly valueBytes: number;

  private constructor(bytes: ArrayBufferLike, offset: number, keyBytes: number, valueBytes: number) {
    this.bytes = bytes;
    this.offset = offset;
    this.keyBytes = keyBytes;
    this.valueBytes = valueBytes;
  }

  /** Returns `op` itself, unless its value directly follows its key in memory. */
  static of(op: EngineOp): EngineOp {
    if (op.type !== 'put') return op;
    const { key, value } = op;
    if (key.buffer !== value.buffer || key.byteOffset + key.length !== value.byteOffset) return op;
    return new PackedPut(key.buffer, key.byteOffset, key.length, value.length);
  }

  get type(): 'put' {
    return 'put';
  }

  get key(): Buffer {
    return Buffer.from(this.bytes, this.offset, this.keyBytes);
  }

  get value(): Buffer {
    return Buffer.from(this.bytes, this.offset + this.keyBytes, this.valueBytes);
  }
}
