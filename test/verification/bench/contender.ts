/** A system in a benchmark: its running servers, and the operations of its client. */
import type { ConnectOptions } from 'quorate';
import type { RunningProcess } from '../../harness/process.ts';

/** The default TTL of Quorate's locks. */
export const TTL_SECONDS = 10;
/** The locks of `etcd3` and Redis cannot wait for a holder, so they retry after this delay. */
export const LOCK_RETRY_MS = 5;

/** What a client process needs to connect to a contender. */
export interface Target extends Pick<ConnectOptions, 'tls' | 'auth'> {
  /** Selects the client library. */
  readonly program: 'quorate' | 'etcd' | 'zookeeper' | 'redis';
  /** host:port of the leader. */
  readonly endpoint: string;
  /** The built checkout that provides Quorate's client. Default: this one. */
  readonly checkout?: string;
  /** ZooKeeper's session timeout, which is the TTL of its locks. Default: 30,000. */
  readonly sessionTimeoutMs?: number;
  /** Whether ZooKeeper's client minimizes round trips instead of following the standard lock recipe. */
  readonly usesTunedRecipe?: boolean;
}

/** Opens a proxy for a host:port, and returns the proxy's host:port. */
export type Detour = (endpoint: string) => Promise<string>;

export interface Server {
  /** host:port for clients. */
  readonly endpoint: string;
  readonly process: RunningProcess;
  /** Starts a new process on the same data, after `process` has exited. */
  restart(): Promise<void>;
}

export interface Contender {
  readonly name: string;
  /** Whether this is a system under test. Its results are divided by those of every other contender. */
  readonly isSubject: boolean;
  readonly target: Target;
  /** The server processes, the leader first. */
  readonly pids: readonly number[];
  /** Waits until all servers follow one leader, and returns them, the leader first. Absent for Redis. */
  readonly servers?: () => Promise<readonly Server[]>;
  /** Rejects if the leader has changed since the start, which would invalidate the results. */
  assertSameLeader(): Promise<void>;
  end(): Promise<void>;
}

export interface LockSettings {
  readonly ttlSeconds: number;
  /** Whether Quorate's client keeps an uncontended lock between uses (`keepFor`). The others have no equivalent. */
  readonly isCached?: boolean;
  /** Quorate's option of this name. The others have no equivalent. */
  readonly releaseOnDisconnect?: boolean;
  /** Whether etcd's client waits in etcd's Lock service instead of polling the lock of `etcd3`. */
  readonly usesLockService?: boolean;
}

/** Counters that are each guarded by a lock. */
export interface Counters {
  /**
   * Acquires the lock and reads the counter. One transaction then checks the lock, writes the counter and releases the
   * lock. `releasesSeparately` applies only to Quorate, so that both of its forms are compared with the others' best.
   */
  increment(name: string, releasesSeparately: boolean): Promise<void>;
  /** Like `increment`, with the fastest read that still includes the previous holder's write. */
  incrementWithFastestRead(name: string): Promise<void>;
  read(name: string): Promise<number>;
}

/** A connection that overwrites one key. */
export interface Writer {
  write(): Promise<unknown>;
  close(): Promise<unknown> | void;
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
  /** Absent for Redis. */
  readonly counters?: Counters;
  /** Waits for a lock, and resolves with its release function. */
  lock(name: string, settings: LockSettings): Promise<() => Promise<unknown>>;
  /** Acquires and releases a lock. A failure of an unawaited release ends the process, or Quorate logs it. Absent for Redis. */
  readonly request?: (name: string, waitForRelease: boolean) => Promise<void>;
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
