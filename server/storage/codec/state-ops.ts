/** Converts a batch of state writes to engine operations, and computes what each write adds to the state hash. */
import type { SessionReply, StateWrite } from '../../state/model/result.js';
import type { EngineOp } from '../engine/engine.js';
import { isPlain } from './plain-reply.js';
import { stateOp } from './record-ops.js';
import { hashTermOfRecord, hashTermOfWrite } from './write-term.js';

export function encode(generation: number, writes: readonly StateWrite[]): StateOps {
  const encoded = new StateOps(generation);
  encoded.add(writes);
  encoded.end();
  return encoded;
}

export class StateOps {
  readonly ops: EngineOp[] = [];
  /** The value that each write adds to the state hash, in the order of the writes. */
  readonly terms: number[] = [];
  readonly #generation: number;
  readonly #run = new ReplyRun();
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
    const term = hashTermOfWrite(write);
    if (term !== undefined) this.terms.push(term);
    if (write.kind === 'grantClock') {
      this.#grantClock = write;
      return;
    }
    if (write.kind === 'putReply') {
      if (this.#run.add(write.reply)) return;
      this.#endRun();
      if (this.#run.add(write.reply)) return;
    } else if (write.kind !== 'putRevision') {
      // Consecutive session replies are buffered so that they share one record. Emit that record first, because this
      // write may delete one of those replies.
      this.#endRun();
    }
    const op = stateOp(this.#generation, write);
    this.ops.push(op);
    if (term === undefined) this.terms.push(hashTermOfRecord(op));
  }

  #endRun(): void {
    const write = this.#run.take();
    if (write !== undefined) this.ops.push(stateOp(this.#generation, write));
  }
}

/**
 * Run-length encodes the cached replies to a client session's consecutive puts. Their sequence numbers and revisions
 * each rise by one and their results are equal, so the last reply and a count represent the whole run in one record.
 * The record stays until a later reply reuses its key, and by then the client has acknowledged the whole run.
 */
class ReplyRun {
  #last: SessionReply | undefined;
  #before = 0;

  /**
   * Adds the reply to the series of replies that share one record, or returns false if it does not fit. It must be the
   * reply to a successful put that returns no previous value. Unless it is the first, it must also have the same
   * session as the last reply, and a sequence number and a revision that are each one higher.
   */
  add(reply: SessionReply): boolean {
    const last = this.#last;
    if (last === undefined) {
      if (!isPlain(reply)) return false;
      this.#last = reply;
      return true;
    }
    const { session, sequence, revision } = reply;
    const isNext = session === last.session && sequence === last.sequence + 1 && revision === last.revision + 1;
    if (!isNext || !isPlain(reply)) return false;
    this.#last = reply;
    this.#before += 1;
    return true;
  }

  /**
   * Returns one write for the collected put replies, and clears them. The write holds the last reply and the number of
   * earlier ones. Returns undefined if there are no replies.
   */
  take(): StateWrite | undefined {
    const last = this.#last;
    if (last === undefined) return undefined;
    const reply = this.#before === 0 ? last : { ...last, before: this.#before };
    this.#last = undefined;
    this.#before = 0;
    return { kind: 'putReply', reply };
  }
}
