/**
 * The history format for key-value calls: invocations and their outcomes, as JSON data. The simulator and the tests
 * with real processes both record it.
 */

export interface Operation {
  /** Calls of one client do not overlap. */
  readonly client: number;
  /** The member that received the request. */
  readonly member: string;
  readonly call: Call | LeaseEnd;
  readonly outcome: Outcome;
  /**
   * The invocation time, in ms of real time. A call takes effect after `startMs` and, if it succeeded, before `endMs`.
   */
  readonly startMs: number;
  readonly endMs: number;
}

/** A client request. Every written value must be unique within a history. */
export type Call =
  | Put
  | (Range & { readonly read: 'linearizable' | 'serializable' })
  | DeleteRange
  | Txn
  | { readonly kind: 'compact'; readonly revision: number };

export interface Put {
  readonly kind: 'put';
  readonly key: string;
  readonly value: string;
  /** The decimal ID of the lease to attach the key to, if any. */
  readonly lease?: string;
}

/**
 * The expiry or revocation of a lease, which deletes its attached keys. It comes from the log, not from a client. A
 * history contains only lease ends that deleted keys.
 */
export interface LeaseEnd {
  readonly kind: 'leaseEnd';
  readonly lease: string;
}

/** Reads one key, or all keys k with key <= k < rangeEnd. */
export interface Range {
  readonly kind: 'range';
  readonly key: string;
  readonly rangeEnd?: string;
  /** The revision to read at, or 0 for the current revision. */
  readonly revision: number;
  /** The maximum number of keys, or 0 for no limit. */
  readonly limit: number;
}

export interface DeleteRange {
  readonly kind: 'deleteRange';
  readonly key: string;
  readonly rangeEnd?: string;
}

export interface Txn {
  readonly kind: 'txn';
  readonly compares: readonly Compare[];
  readonly success: readonly TxnOp[];
  readonly failure: readonly TxnOp[];
}

/** A transaction's comparison. A missing key has version and revisions 0, and fails every value comparison. */
export type Compare =
  | {
      readonly key: string;
      readonly target: 'version' | 'create' | 'mod';
      readonly is: 'equal' | 'greater' | 'less';
      readonly operand: number;
    }
  | { readonly key: string; readonly target: 'value'; readonly is: 'equal'; readonly operand: string };

export type TxnOp = Put | Range | DeleteRange;

export type Outcome =
  /** `revision` comes from the response header. */
  | { readonly kind: 'ok'; readonly revision: number; readonly answer: Answer }
  /** The call definitely did not and will not take effect. The codes COMPACTED and FUTURE_REVISION are checked too. */
  | { readonly kind: 'failed'; readonly code: string }
  /** Indeterminate: the call may have taken effect, or may still do so. */
  | { readonly kind: 'unknown'; readonly code: string };

export type Answer =
  | { readonly kind: 'put' }
  | RangeAnswer
  | { readonly kind: 'deleteRange'; readonly deleted: number }
  | { readonly kind: 'txn'; readonly succeeded: boolean; readonly results: readonly OpAnswer[] }
  | { readonly kind: 'compact' }
  /** The keys that were deleted, in byte order. */
  | { readonly kind: 'leaseEnd'; readonly keys: readonly string[] };

export type OpAnswer = Exclude<Answer, { kind: 'txn' | 'compact' | 'leaseEnd' }>;

export interface RangeAnswer {
  readonly kind: 'range';
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface KeyValue {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The decimal ID of the key's lease, if it has one. */
  readonly lease?: string;
}
