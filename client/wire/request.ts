/** A request as it is about to be sent: etcd's message in bytes, and how to read the answer. */
import type { Revision } from '../core/ids.js';
import type { Outcome } from '../core/outcome.js';
import type { AnswerReader } from './answer-reader.js';

/**
 * How fresh a read must be. `linearizable`: the newest of the whole cluster. `session`: any member's state, but never
 * older than what this client has seen. `serializable`: any member's state, however old. `revision`: the store as it was
 * then. `maxStalenessMs`: any member's state that is at most so old.
 */
export type Consistency =
  | 'linearizable'
  | 'session'
  | 'serializable'
  | { readonly revision: Revision }
  | { readonly maxStalenessMs: number };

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

/** What became of a request, noted for whoever traces it before the call settles. */
export interface CallTrace {
  /** How often it was sent. */
  attempts: number;
  /** The member that it was sent to last, as host:port. */
  member: string | undefined;
  /** The one that the answer shows. */
  revision: Revision | undefined;
  /** Whether a write happened. Of a read: `notApplied`. */
  outcome: Outcome;
}

export interface Request<Result> {
  readonly kind: RequestKind;
  /** It may change something: sent twice without care, it may happen twice. */
  readonly isWrite: boolean;
  /** Of ranges. */
  readonly consistency: Consistency | undefined;
  /** The message of etcd's API. Nobody writes there again. */
  readonly body: Buffer;
  /** Reads the answer's message, which fills the reader to its end. Throws MalformedMessage. */
  readonly decode: (reader: AnswerReader) => Result;
  /** Others go first: its answer is news of a rare event, for which nothing stands still. */
  readonly isLowPriority?: boolean;
  /** The span that it belongs to, as in W3C Trace Context: told to the member. */
  readonly traceparent?: string | undefined;
  readonly trace?: CallTrace | undefined;
}
