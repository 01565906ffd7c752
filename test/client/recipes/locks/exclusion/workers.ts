/** Starts, pauses, kills and replaces the worker processes, and collects their reports. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { compileProgram } from '../../../compile-program.ts';
import type { Cycle } from '../../../../verification/checkers/mutual-exclusion.ts';
import type { WorkerOptions } from './etcd-worker.ts';
import type { FromWorker, Register, WorkerConfig } from './messages.ts';

/** The configuration that each worker program takes. */
interface Programs {
  'worker.ts': WorkerConfig;
  'etcd-worker.ts': WorkerOptions;
}

export type Tally = Record<'cycles' | 'failed', number>;
/** The counts of writes to one register, as the workers reported them. */
export type Writes = Record<'sent' | 'acknowledged' | 'refused', number>;

export class Workers<Program extends keyof Programs = keyof Programs> {
  readonly tally: Tally = { cycles: 0, failed: 0 };
  readonly writes: Readonly<Record<Register, Writes>> = { plain: noWrites(), fenced: noWrites(), guarded: noWrites() };
  readonly criticalSections: Cycle[] = [];
  readonly #program: Program;
  readonly #orders: readonly Programs[Program][];
  readonly #children: ChildProcess[];
  readonly #errors: string[] = [];
  /** These promises resolve once the children have exited and all their messages have been received. */
  readonly #drained: Promise<unknown>[] = [];
  #onHolding: ((place: number) => void) | undefined;
  #isFinishing = false;
  #hasEnded = false;

  constructor(program: Program, orders: readonly Programs[Program][]) {
    this.#program = program;
    this.#orders = orders;
    this.#children = orders.map((_, place) => this.#begin(place));
  }

  /** Errors inside worker processes. */
  get errors(): readonly string[] {
    return this.#errors;
  }

  /** Resolves with the index of the next worker that has read the counters and is about to write. */
  untilHolding(): Promise<number> {
    return new Promise((resolve) => {
      this.#onHolding = resolve;
    });
  }

  stop(place: number): void {
    this.#children[place]?.kill('SIGSTOP');
  }

  resume(place: number): void {
    this.#children[place]?.kill('SIGCONT');
  }

  /** Kills the worker at this index and starts a replacement. */
  kill(place: number): void {
    this.#children[place]?.kill('SIGKILL');
    this.#children[place] = this.#begin(place);
  }

  /** Lets each etcd-worker.ts complete its cycle and exit, so that every increment is reported. */
  async finish(): Promise<void> {
    this.#isFinishing = true;
    for (const child of this.#children) if (child.connected) child.send('finish');
    await Promise.all(this.#drained);
  }

  /** Kills the workers and resolves once all their messages have been received. */
  async end(): Promise<void> {
    this.#hasEnded = true;
    for (const child of this.#children) child.kill('SIGKILL');
    await Promise.all(this.#drained);
  }

  #begin(place: number): ChildProcess {
    const program = compileProgram(join(import.meta.dirname, this.#program));
    const child = fork(program, [JSON.stringify(this.#orders[place])], { execArgv: [] });
    this.#drained.push(once(child, 'close'), once(child, 'disconnect'));
    child.on('message', (message) => this.#onMessage(place, message as FromWorker));
    child.on('exit', (code, signal) => {
      const isExpected = child.killed ? signal === 'SIGKILL' : code === 0 && this.#isFinishing;
      if (!isExpected && !this.#hasEnded) this.#errors.push(`worker ${place} ended with ${code ?? signal}`);
    });
    return child;
  }

  #onMessage(place: number, message: FromWorker): void {
    if (message.kind === 'holding') {
      const onHolding = this.#onHolding;
      this.#onHolding = undefined;
      onHolding?.(place);
    } else if (message.kind === 'failed') this.tally.failed += 1;
    else if (message.kind === 'cycle') this.tally.cycles += 1;
    else if (message.kind === 'criticalSection') this.criticalSections.push(message.cycle);
    else {
      const writes = this.writes[message.register];
      if (message.kind === 'writing') writes.sent += 1;
      else if (message.kind === 'wrote') writes.acknowledged += 1;
      else writes.refused += 1;
    }
  }
}

function noWrites(): Writes {
  return { sent: 0, acknowledged: 0, refused: 0 };
}
