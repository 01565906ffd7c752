/** The lifetime of a lease according to the committed log. Lease IDs are decimal strings. */

/** A log position and the real time at which it was first known to be committed. No member acts on it earlier. */
export interface LogMoment {
  readonly index: number;
  readonly term: number;
  readonly atMs: number;
}

/** A checkpoint of a lease's remaining TTL. A `remainingMs` of 0 resets the lease to its full TTL. */
export interface TtlCheckpoint extends LogMoment {
  readonly remainingMs: number;
}

export interface LeaseEnding extends LogMoment {
  readonly cause: 'expired' | 'revoked';
  /** The revision that deleted the lease's keys, or the current revision if it had none. */
  readonly revision: number;
  /** The deleted keys, in byte order. */
  readonly keys: readonly string[];
}

/** The keys attached to a lease from this log position on. */
export interface LeaseKeys extends LogMoment {
  /** Sorted in byte order. */
  readonly keys: readonly string[];
}

export interface LeaseLife {
  readonly id: string;
  readonly ttlMs: number;
  readonly granted: LogMoment;
  readonly checkpoints: readonly TtlCheckpoint[];
  readonly keys: readonly LeaseKeys[];
  readonly ended: LeaseEnding | undefined;
}
