/** Converts a batch of state writes to engine operations, and computes what each write adds to the state hash. */
import type { StateWrite } from '../../state/model/result.js';
import type { EngineOp } from '../engine/engine.js';
import { stateOp } from './record-ops.js';
import { ReplyRun } from './reply-run.js';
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
  /** The latest write of the grant counters. Only the last one of a batch needs to be stored. */
  #grantClock: StateWrite | undefined;

  constructor(generation: number) {
    this.#generation = generation;
  }

  add(writes: readonly StateWrite[]): void {
    for (const write of writes) this.#add(write);
  }

  /** Flushes the pending reply run and grant counters. Call it after the last `add`. */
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
      // Flush the run first, because this write may delete one of its replies.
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
