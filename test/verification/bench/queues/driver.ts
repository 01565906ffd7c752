/** The operations that the benchmarks `queue` and `outbox` need from each system's client. */
import type { Client } from 'pg';

export const PEERS = ['groupmq', 'graphile-worker', 'pg-boss', 'bullmq'] as const;
export type Peer = (typeof PEERS)[number];

/** The number of jobs that one consumer process runs at a time. */
export const CONCURRENCY = 16;

export interface NewJob {
  /** The position in the order of adding, and the job's only payload. */
  readonly index: number;
  readonly group: string | undefined;
}

export interface DrivenQueue {
  add(job: NewJob): Promise<unknown>;
  /** Adds jobs of different groups in the fastest way. */
  addMany(jobs: readonly NewJob[]): Promise<unknown>;
  /** Adds a job in the open transaction of a PostgreSQL connection, with a prepared statement. */
  readonly addIn?: (connection: Client, job: NewJob) => Promise<unknown>;
  /** Returns whether the server has stored the acknowledgement of every job. */
  isDrained(): Promise<boolean>;
  /** Starts a consumer that calls `handle` for each job. Resolves with a function that stops the consumer. */
  consume(handle: (index: number) => void): Promise<() => Promise<unknown>>;
}

export interface Driver {
  /** Creates the queue if it does not exist. */
  open(name: string): Promise<DrivenQueue>;
  /** Prepares the server for draining a new backlog. */
  afterFill?(): Promise<unknown>;
}

/** Spreads the jobs evenly over `groups` groups. With 0 groups, the job has no group. */
export function jobAt(index: number, groups: number): NewJob {
  return { index, group: groups === 0 ? undefined : `tenant-${index % groups}` };
}
