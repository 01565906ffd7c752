/** The interface that each kind of transaction operation implements. op-kinds.ts lists the implementations. */
import type { ByteString } from '../../lib/bytes.ts';
import type { KeyRange } from '../model/key-range.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { KeyValue, TxnOpResult } from '../model/result.ts';
import type { RevisionWriter } from '../mvcc/revision-writer.ts';
import type { Store } from '../mvcc/store.ts';
import type { WriteSize } from '../mvcc/write-size.ts';

/** The store as an operation will find it, after the earlier deletes of its transaction. */
export interface OpView {
  readonly store: Store;
  live(key: ByteString): KeyValue | undefined;
  /** Returns how often earlier operations of the transaction have called this method with `key`. */
  countRepeats(key: ByteString): number;
}

export interface OpKind<Op> {
  /** The feature level that the cluster must reach before the operation is logged. */
  readonly level: number;
  /** Whether a NOSPACE alarm blocks the operation. */
  readonly needsSpace: boolean;
  /** Whether the operation writes the key `op.key`, which no other operation of its branch may then write. */
  readonly putsKey: boolean;
  /** The keys on which the caller needs the permissions that `rights` returns. */
  range(op: Op): KeyRange;
  rights(op: Op): 'read' | 'write' | 'readWrite';
  /** Validates the operation's own fields. */
  check(op: Op): Refusal | undefined;
  /** Validates the operation against the store, before any operation of the transaction runs. */
  validate?(op: Op, view: OpView): Refusal | undefined;
  /** Counts the operation's writes toward the limits of one request. */
  measure?(op: Op, size: WriteSize, store: Store): Refusal | undefined;
  /** Runs the operation. It must not fail, because a transaction has no rollback. */
  execute(op: Op, writer: RevisionWriter): TxnOpResult;
  /** Replaces `execute` for consecutive operations of this kind on one key, which can share reads and writes. */
  executeAll?(ops: readonly [Op, ...Op[]], writer: RevisionWriter): readonly TxnOpResult[];
}

export function checkKey(key: ByteString, where: string): Refusal | undefined {
  return key === '' ? refuse('EMPTY_KEY', `${where} without a key`) : undefined;
}

export function checkLease(store: Store, { lease }: { readonly lease: bigint }): Refusal | undefined {
  const exists = lease === 0n || store.leases.get(lease) !== undefined;
  return exists ? undefined : refuse('LEASE_NOT_FOUND', `lease ${lease}`);
}
