/**
 * Records every client call, with its times and outcome, and every injected fault. The history is kept in memory for
 * the checkers, and is written to a JSON Lines file (one HistoryRecord per line, in completion order) for later
 * analysis. Times are fractional milliseconds of the test process's monotonic clock.
 */
import { createWriteStream, type WriteStream } from 'node:fs';
import type { AppendRecord } from '../../verification/checkers/append-op.ts';
import type { Operation } from '../../verification/checkers/operation.ts';
import { hasWritten, isAnswered } from '../../verification/checkers/operation-facts.ts';

export type HistoryRecord = RunRecord | OperationRecord | ListRecord | FaultRecord;

/** The first line of a history file, which identifies the run. */
export interface RunRecord {
  readonly type: 'run';
  readonly program: string;
  readonly seed: number;
  readonly startedAt: string;
}

export interface FaultRecord {
  readonly type: 'fault';
  readonly kind: 'kill' | 'restart';
  readonly member: string;
  readonly atMs: number;
}

export interface OperationRecord extends Operation {
  readonly type: 'operation';
}

/** A list-append transaction as its client interpreted it. The same call is also recorded as an OperationRecord. */
export interface ListRecord extends AppendRecord {
  readonly type: 'append';
}

export class History {
  readonly operations: Operation[] = [];
  readonly appends: AppendRecord[] = [];
  readonly #file: WriteStream;
  readonly #waiting = new Set<(operation: Operation) => void>();
  readonly path: string;

  constructor(run: RunRecord, path: string) {
    this.path = path;
    this.#file = createWriteStream(path);
    this.#write(run);
  }

  addOperation(operation: Operation): void {
    this.operations.push(operation);
    this.#write({ type: 'operation', ...operation });
    for (const notify of this.#waiting) notify(operation);
  }

  addAppend(append: AppendRecord): void {
    this.appends.push(append);
    this.#write({ type: 'append', ...append });
  }

  addFault(fault: FaultRecord): void {
    this.#write(fault);
  }

  /** Resolves with the next acknowledged write that started at or after `startedSince`. Rejects after `timeoutMs`. */
  untilAcknowledged(startedSince: number, timeoutMs: number): Promise<Operation> {
    return new Promise((resolve, reject) => {
      const settle = (operation?: Operation): void => {
        clearTimeout(timer);
        this.#waiting.delete(onOperation);
        if (operation === undefined) reject(new Error(`no write was acknowledged for ${timeoutMs} ms`));
        else resolve(operation);
      };
      const onOperation = (operation: Operation): void => {
        if (isAcknowledged(operation) && operation.startMs >= startedSince) settle(operation);
      };
      const timer = setTimeout(settle, timeoutMs);
      this.#waiting.add(onOperation);
    });
  }

  /** Flushes and closes the history file. */
  close(): Promise<void> {
    return new Promise((resolve) => this.#file.end(resolve));
  }

  #write(record: HistoryRecord): void {
    this.#file.write(`${JSON.stringify(record)}\n`);
  }
}

/** Returns whether the operation changed the store and its client received a successful response. */
export function isAcknowledged(operation: Operation): boolean {
  return isAnswered(operation) && hasWritten(operation);
}
