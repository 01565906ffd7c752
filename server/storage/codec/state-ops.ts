/** The engine operations of one batch of state writes, and what each write adds to the sum over the state. */
import type { StateWrite } from '../../state/model/result.js';
import type { EngineOp } from '../engine/engine.js';
import { stateOp } from './record-ops.js';
import { ReplyRun } from './reply-run.js';
import { termOfRecord, termOfWrite } from './write-term.js';

export function encode(generation: number, writes: readonly StateWrite[]): StateOps {
  const encoded = new StateOps(generation);
  encoded.add(writes);
  encoded.end();
  return encoded;
}

export class StateOps {
  readonly ops: EngineOp[] = [];
  /** One for each write. */
  readonly terms: number[] = [];
  readonly #generation: number;
  readonly #run = new ReplyRun();
  /** Each change of a grant writes it, and the last one stands for all. */
  #grantClock: StateWrite | undefined;

  constructor(generation: number) {
    this.#generation = generation;
  }

  /** The next writes. */
  add(writes: readonly StateWrite[]): void {
    for (const write of writes) this.#add(write);
  }

  /** After the last write. */
  end(): void {
    this.#endRun();
    if (this.#grantClock !== undefined) this.ops.push(stateOp(this.#generation, this.#grantClock));
  }

  #add(write: StateWrite): void {
    const term = termOfWrite(write);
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
      // It may be about one of these replies.
      this.#endRun();
    }
    const op = stateOp(this.#generation, write);
    this.ops.push(op);
    if (term === undefined) this.terms.push(termOfRecord(op));
  }

  #endRun(): void {
    const write = this.#run.take();
    if (write !== undefined) this.ops.push(stateOp(this.#generation, write));
  }
}
