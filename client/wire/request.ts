import type { Revision } from '../core/ids.ts';
import type { Outcome } from '../core/outcome.ts';
import type { ResponseReader } from './response-reader.ts';

/**
 * The consistency level of a read.
 *
 * - `'linearizable'`: sees every write that completed before the read began. Needs a quorum.
 * - `'session'`: served by any member, but never older than a revision that this client has already seen.
 * - `'serializable'`: served from any member's local state, which may be arbitrarily stale.
 * - `{ revision }`: reads the store as it was at that revision.
 * - `{ maxStalenessMs }`: served by any member from state that is at most this many milliseconds old.
 */
export type Consistency =
  'linearizable' | 'session' | 'serializable' | { readonly revision: Revision } | { readonly maxStalenessMs: number };

/** The type of a request on the wire, as request traces report it. */
export type RequestKind =
  | 'range'
  | 'put'
  | 'deleteRange'
  | 'txn'
  | 'compact'
  | 'leaseGrant'
  | 'leaseRevoke'
  | 'leaseTimeToLive'
  | 'grantAcquire'
  | 'grantRelease'
  | 'grantProclaim'
  | 'grantAwait';

export type RequestVariant = 'grantExtend' | 'grantReleaseOwned';

/** Tracing data about a request. The client fills it in before the call's promise settles. */
export interface CallTrace {
  /** How many times the request was sent. */
  attempts: number;
  /** The `host:port` of the member that the request was last sent to. */
  member: string | undefined;
  /** The revision in the response header. */
  revision: Revision | undefined;
  /** Whether the write took effect. Always `notApplied` for a read. */
  outcome: Outcome;
}

/** An encoded request, with the function that decodes its response. */
export interface Request<Result> {
  readonly kind: RequestKind;
  /** The session request, if it is not that of `kind`. Traces report only `kind`. */
  readonly variant?: RequestVariant;
  /** Whether the request can change state, so that a retry without deduplication could apply it twice. */
  readonly isWrite: boolean;
  /** The consistency level of a range request. Undefined for other requests. */
  readonly consistency?: Consistency | undefined;
  /** The encoded protobuf message. It must not be modified. */
  readonly body: Buffer;
  /** Decodes the response, which spans the rest of the reader. Throws MalformedMessage. */
  readonly decode: (reader: ResponseReader) => Result;
  /** Set for a request that can write or delete keys. Returns whether the revision of the response may be its own. */
  hasWritten?(result: Result): boolean;
  /** Marks a long poll that no caller is waiting for, such as one for the loss of a lock. Other requests go first. */
  readonly isLowPriority?: boolean;
  /** Marks a cleanup whose failure is harmless. It causes no dial, and a closing session does not wait for its retries. */
  readonly isOptional?: boolean;
  /** Marks a transaction that requires a lock. */
  readonly isFenced?: boolean;
  /** The W3C `traceparent` of the request's span, which is sent to the member. */
  readonly traceparent?: string | undefined;
  readonly trace?: CallTrace | undefined;
  /** Names a part of a transaction that etcd lacks. Such a request must never reach etcd, which may misread it. */
  readonly extension?: string;
}
