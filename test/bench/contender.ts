/** A system in a benchmark: its running servers, and the operations of its client. */
import type { ConnectOptions } from '@quorate/client';

/** What a client process needs to connect to a contender. */
export interface Target extends Pick<ConnectOptions, 'tls' | 'auth'> {
  /** Selects the client library. */
  readonly program: 'quorate' | 'etcd' | 'zookeeper' | 'redis';
  /** host:port of the leader. */
  readonly endpoint: string;
  /** The built checkout that provides Quorate's client. Default: this one. */
  readonly checkout?: string;
}

export interface Contender {
  readonly name: string;
  /** Whether this is a system under test. Its results are divided by those of every other contender. */
  readonly isSubject: boolean;
  readonly target: Target;
  /** The server processes, the leader first. */
  readonly pids: readonly number[];
  /** Rejects if the leader has changed since the start, which would invalidate the results. */
  assertSameLeader(): Promise<void>;
  end(): Promise<void>;
}

export interface LockSettings {
  readonly ttlSeconds: number;
  /** Whether Quorate's client keeps an uncontended lock between uses (`keepFor`). The others have no equivalent. */
  readonly isCached: boolean;
}

export interface KeyValues {
  put(key: string, value: Buffer): Promise<unknown>;
  get(key: string): Promise<Uint8Array | null | undefined>;
  /** Returns a number that every put of the key increments. */
  version(key: string): Promise<number>;
}

export interface BenchClient {
  /** Absent for Redis, which takes part only in the lock benchmark. */
  readonly kv?: KeyValues;
  /** Waits for a lock, and resolves with its release function. */
  lock(name: string, settings: LockSettings): Promise<() => Promise<unknown>>;
  close(): Promise<unknown> | void;
}

/** A work queue with one connection for its producer and one for its consumers. */
export interface BenchQueue {
  add(): Promise<unknown>;
  /** Takes one job, and resolves when the cluster has removed it. */
  take(): Promise<void>;
  /** Returns the number of unfinished jobs. */
  depth(): Promise<number>;
  close(): Promise<void>;
}
