/** The interface through which the workload writes: either the SDK, or a client that retries blindly. */
import type { Ending } from './write-call.ts';

export interface Limits {
  readonly timeoutMs: number;
  /** Aborts the call's signal after this many milliseconds. With 0, the write is queued but not yet sent. */
  readonly abortAfterMs?: number;
}

/** A transaction that moves `amount` if both balances are unchanged, and stores its ID in either case. */
export interface Transfer {
  /** The write ID to store under `movedMark` or `refusedMark`. */
  readonly id: string;
  readonly accounts: readonly [from: string, to: string];
  readonly balances: readonly [from: number, to: number];
  readonly amount: number;
  readonly movedMark: string;
  readonly refusedMark: string;
}

export interface WriterCounts {
  /** The number of retried writes. */
  readonly retries: number;
  /** The number of connections that the writer lost. */
  readonly reconnects: number;
}

export interface Writer {
  put(key: string, value: string, wantsPrev: boolean, limits: Limits): Promise<Ending>;
  transfer(transfer: Transfer, limits: Limits): Promise<Ending>;
  /** Reads the current balances of two accounts. */
  balances(accounts: readonly [string, string]): Promise<readonly [number, number]>;
  counts(): WriterCounts;
  close(): Promise<void>;
}
