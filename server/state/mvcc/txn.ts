/**
 * Runs a transaction in three steps: choose the branches, validate them, execute them. All compares, including nested
 * ones, see the state before the transaction. Nothing is written until the chosen branches are valid, so no rollback is
 * needed.
 */
import { assertNever } from '../../lib/assert.js';
import { type ByteString, compareBigints, compareByteStrings } from '../../lib/bytes.js';
import type { Compare, CompareResult, PutCommand, TxnCommand, TxnOp } from '../model/command.js';
import { validateFence } from './fence-mark.js';
import { type Refusal, refuse } from '../model/refusal.js';
import type { KeyValue, TxnOpResult } from '../model/result.js';
import { endOf, FROM_KEY_ON, isSingleKey } from '../model/key-range.js';
import { afterAllOf } from './revision.js';
import type { PreparedKeys, RevisionWriter } from './revision-writer.js';
import type { Store } from './store.js';
import { WriteSize } from './write-size.js';

/** The branch that a transaction takes, with its nested transactions resolved in the same way. */
export interface TakenPath {
  readonly succeeded: boolean;
  readonly ops: readonly TakenOp[];
}

type PlainOp = Exclude<TxnOp, TxnCommand>;
type TakenOp = PlainOp | { readonly kind: 'txn'; readonly path: TakenPath };

export function decidePath(store: Store, txn: TxnCommand): TakenPath {
  const succeeded = txn.compares.every((compare) => compareHolds(store, compare));
  const ops = (succeeded ? txn.success : txn.failure).map(
    (op): TakenOp => (op.kind === 'txn' ? { kind: 'txn', path: decidePath(store, op) } : op),
  );
  return { succeeded, ops };
}

/**
 * Estimates how many keys a transaction's comparisons over key ranges visit. Every member scans them without yielding.
 */
export function comparedKeys(store: Store, { compares, success, failure }: TxnCommand): number {
  let keys = 0;
  for (const compare of compares)
    if (!isSingleKey(compare)) keys += store.keys.estimateCount(compare.key, endOf(compare));
  for (const branch of [success, failure])
    for (const op of branch) if (op.kind === 'txn') keys += comparedKeys(store, op);
  return keys;
}

function compareHolds(store: Store, compare: Compare): boolean {
  if (compare.target === 'grant') {
    return isSatisfied(compare.result, store.grants.isCurrent(compare.key, compare.operand) ? 0 : 1);
  }
  let isMissing = true;
  let holds = true;
  store.everyLive(compare, (kv) => {
    isMissing = false;
    holds = isSatisfied(compare.result, compareTarget(compare, kv));
    return holds;
  });
  if (!isMissing) return holds;
  // A value compare on a missing key always fails, as in etcd. Comparing with '' would treat it as an empty value.
  if (compare.target === 'value') return false;
  return isSatisfied(compare.result, compareTarget(compare, MISSING));
}

const MISSING: KeyValue = { key: '', value: '', createRevision: 0, modRevision: 0, version: 0, lease: 0n };

/** Compares the key's field with the operand. The result is negative if the field is lower. */
function compareTarget(compare: Exclude<Compare, { target: 'grant' }>, kv: KeyValue): number {
  switch (compare.target) {
    case 'version':
      return kv.version - compare.operand;
    case 'create':
      return kv.createRevision - compare.operand;
    case 'mod':
      return kv.modRevision - compare.operand;
    case 'value':
      return compareByteStrings(kv.value, compare.operand);
    case 'lease':
      return compareBigints(kv.lease, compare.operand);
    default:
      return assertNever(compare);
  }
}

function isSatisfied(result: CompareResult, order: number): boolean {
  switch (result) {
    case 'equal':
      return order === 0;
    case 'notEqual':
      return order !== 0;
    case 'greater':
      return order > 0;
    case 'less':
      return order < 0;
    default:
      return assertNever(result);
  }
}

/** Returns the operations that a transaction executes, in order, including those of its nested transactions. */
export function plainOpsOf(path: TakenPath, ops: PlainOp[] = []): readonly PlainOp[] {
  for (const op of path.ops) {
    if (op.kind === 'txn') plainOpsOf(op.path, ops);
    else ops.push(op);
  }
  return ops;
}

/** Validates the chosen branches: puts, ranges, then write size. This is etcd's order, so the same error wins. */
export function validatePath(store: Store, path: TakenPath, prepared?: PreparedKeys): Refusal | undefined {
  const ops = plainOpsOf(path);
  return validatePuts(store, ops) ?? validateRanges(store, ops) ?? validateSize(store, ops, prepared);
}

function validatePuts(store: Store, ops: readonly PlainOp[]): Refusal | undefined {
  // The lowest start key of the earlier deletes that have no upper bound. Only such a delete may cover the key of a put
  // in the same transaction: duplicate-key.ts rejects every other overlap.
  let deletedFrom: ByteString | undefined;
  for (const op of ops) {
    let refusal: Refusal | undefined;
    if (op.kind === 'put') {
      // etcd panics on a put with ignoreValue or ignoreLease whose key the same transaction has deleted.
      if (needsKey(op) && deletedFrom !== undefined && op.key >= deletedFrom) return keyNotFound(op);
      refusal = checkKeyExists(store, op) ?? checkLease(store, op);
    } else if (op.kind === 'fence') refusal = validateFence(store, op);
    else if (op.kind === 'deleteRange' && op.rangeEnd === FROM_KEY_ON) {
      if (deletedFrom === undefined || op.key < deletedFrom) deletedFrom = op.key;
    }
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

function validateSize(store: Store, ops: readonly PlainOp[], prepared?: PreparedKeys): Refusal | undefined {
  const size = new WriteSize(store, prepared);
  const room = new LeaseRoom(store);
  for (const op of ops) {
    let refusal: Refusal | undefined;
    if (op.kind === 'put') refusal = size.addPut(op) ?? room.add(op);
    else if (op.kind === 'deleteRange') refusal = size.addDelete(op);
    else if (op.kind === 'fence') refusal = size.addMark(op);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/** Validates a standalone put. Like etcd, it checks the lease before the key; a transaction does the reverse. */
export function validatePut(store: Store, put: PutCommand): Refusal | undefined {
  return checkLease(store, put) ?? checkKeyExists(store, put) ?? new LeaseRoom(store).add(put);
}

function checkLease(store: Store, { lease }: PutCommand): Refusal | undefined {
  const exists = lease === 0n || store.leases.get(lease) !== undefined;
  return exists ? undefined : refuse('LEASE_NOT_FOUND', `lease ${lease}`);
}

function checkKeyExists(store: Store, put: PutCommand): Refusal | undefined {
  return needsKey(put) && store.live(put.key) === undefined ? keyNotFound(put) : undefined;
}

function needsKey(put: PutCommand): boolean {
  return put.ignoreValue || put.ignoreLease;
}

function keyNotFound(put: PutCommand): Refusal {
  return refuse('KEY_NOT_FOUND', `ignore${put.ignoreValue ? 'Value' : 'Lease'} needs a key that exists`);
}

function validateRanges(store: Store, ops: readonly PlainOp[]): Refusal | undefined {
  for (const op of ops) {
    const refusal = op.kind === 'range' ? store.checkReadableInTxn(op.revision) : undefined;
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

export function executePath(writer: RevisionWriter, path: TakenPath): readonly TxnOpResult[] {
  return path.ops.map((op) => executeOp(writer, op));
}

function executeOp(writer: RevisionWriter, op: TakenOp): TxnOpResult {
  switch (op.kind) {
    case 'range': {
      const at = op.revision > 0 ? afterAllOf(op.revision) : writer.point;
      return { kind: 'range', query: op, at, revision: writer.headerRevision };
    }
    case 'put': {
      const prevKv = writer.put(op);
      return { kind: 'put', revision: writer.headerRevision, prevKv: op.prevKv ? prevKv : undefined };
    }
    case 'deleteRange': {
      const deleted = writer.deleteRange(op);
      const prevKvs = op.prevKv ? deleted : [];
      return { kind: 'deleteRange', revision: writer.headerRevision, deleted: deleted.length, prevKvs };
    }
    case 'txn':
      return { kind: 'txn', succeeded: op.path.succeeded, results: executePath(writer, op.path) };
    case 'fence':
      writer.fence(op);
      return { kind: 'put', revision: writer.headerRevision, prevKv: undefined };
    default:
      return assertNever(op);
  }
}

/**
 * Checks the keys that one request attaches to leases against the per-lease limits, before anything is written. Keys
 * that the request detaches are not subtracted, so a request that would just fit may be rejected. All members decide
 * alike.
 */
class LeaseRoom {
  readonly #store: Store;
  /** What the request attaches to each lease, by lease ID. Allocated lazily, because most puts have no lease. */
  #loads: Map<bigint, { keys: number; bytes: number }> | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  add({ key, lease }: PutCommand): Refusal | undefined {
    if (lease === 0n || this.#store.live(key)?.lease === lease) return undefined;
    this.#loads ??= new Map();
    const load = this.#loads.get(lease) ?? { keys: 0, bytes: 0 };
    this.#loads.set(lease, load);
    load.keys += 1;
    load.bytes += key.length;
    return this.#store.leases.checkRoom(lease, load.keys, load.bytes);
  }
}
