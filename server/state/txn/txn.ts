/**
 * Runs a transaction in three steps: choose the branches, validate them, execute them. All compares, including nested
 * ones, see the state before the transaction. Nothing is written until the chosen branches are valid, so no rollback is
 * needed.
 */
import { assertNever } from '../../../common/assert.ts';
import { type ByteString, compareBigints, compareByteStrings } from '../../lib/bytes.ts';
import type { Compare, CompareResult, PlainOp, TxnCommand } from '../model/command.ts';
import { FROM_KEY_ON, isSingleKey } from '../model/key-range.ts';
import type { Refusal } from '../model/refusal.ts';
import type { KeyValue, TxnOpResult } from '../model/result.ts';
import type { PreparedKeys, RevisionWriter } from '../mvcc/revision-writer.ts';
import type { Store } from '../mvcc/store.ts';
import { WriteSize } from '../mvcc/write-size.ts';
import { checkBesideAppend } from './append.ts';
import type { OpView } from './op-kind.ts';
import { lookUpOpKind } from './op-kinds.ts';
import { checkBesideQueues } from './queue.ts';

/** The branch that a transaction takes, with its nested transactions resolved in the same way. */
export interface TakenPath {
  readonly succeeded: boolean;
  readonly ops: readonly TakenOp[];
}

type TakenOp = PlainOp | { readonly kind: 'txn'; readonly path: TakenPath };

export function decidePath(store: Store, txn: TxnCommand): TakenPath {
  const succeeded = txn.compares.every((compare) => compareHolds(store, compare));
  const ops = (succeeded ? txn.success : txn.failure).map(
    (op): TakenOp => (op.kind === 'txn' ? { kind: 'txn', path: decidePath(store, op) } : op),
  );
  return { succeeded, ops };
}

/** Comparing this many bytes of a value takes about as long as visiting a key. */
const COMPARED_BYTES_PER_KEY = 256;

/**
 * Returns how many keys the comparisons of a transaction and its nested transactions visit, which every member does
 * without yielding. A comparison with a long value counts each key several times. Counting stops above `max`.
 */
export function comparedKeys(store: Store, { compares, success, failure }: TxnCommand, max: number): number {
  let keys = 0;
  for (const compare of compares) {
    if (isSingleKey(compare) || keys > max) continue;
    const weight = compare.target === 'value' ? Math.floor(compare.operand.length / COMPARED_BYTES_PER_KEY) : 0;
    keys += store.countLive(compare) * (1 + weight);
  }
  for (const branch of [success, failure])
    for (const op of branch) if (op.kind === 'txn') keys += comparedKeys(store, op, max - keys);
  return keys;
}

/** Returns the most existing keys that the ranges of a transaction cover, whichever branches run. Counting stops above `max`. */
export function rangedKeys(store: Store, { success, failure }: TxnCommand, max: number): number {
  let most = 0;
  for (const branch of [success, failure]) {
    let keys = 0;
    for (const op of branch) {
      if (op.kind === 'txn') keys += rangedKeys(store, op, max - keys);
      else if (op.kind === 'range' && !isSingleKey(op)) keys += store.countLive(op);
      if (keys > max) return keys;
    }
    most = Math.max(most, keys);
  }
  return most;
}

function compareHolds(store: Store, compare: Compare): boolean {
  if (compare.target === 'grant') {
    return isSatisfied(compare.result, store.grants.isCurrent(compare.key, compare.operand) ? 0 : 1);
  }
  if (compare.target === 'count') {
    return isSatisfied(compare.result, store.countLive(compare) - compare.operand);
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
function compareTarget(compare: Exclude<Compare, { target: 'grant' | 'count' }>, kv: KeyValue): number {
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

/** Validates the chosen branches: writes, ranges, then write size. This is etcd's order, so the same error wins. */
export function validatePath(store: Store, path: TakenPath, prepared?: PreparedKeys): Refusal | undefined {
  const ops = plainOpsOf(path);
  return validateWrites(store, ops) ?? validateRanges(store, ops) ?? validateSize(store, ops, prepared);
}

function validateWrites(store: Store, ops: readonly PlainOp[]): Refusal | undefined {
  // The lowest start key of the earlier deletes that have no upper bound. Only such a delete may cover the key of a put
  // in the same transaction: duplicate-key.ts rejects every other overlap.
  let deletedFrom: ByteString | undefined;
  let repeats: Map<ByteString, number> | undefined;
  const view: OpView = {
    store,
    live: (key) => (deletedFrom !== undefined && key >= deletedFrom ? undefined : store.live(key)),
    countRepeats(key) {
      const count = (repeats ??= new Map<ByteString, number>()).get(key) ?? 0;
      repeats.set(key, count + 1);
      return count;
    },
  };
  for (const op of ops) {
    const refusal = lookUpOpKind(op).validate?.(op, view);
    if (refusal !== undefined) return refusal;
    const isOpenEnded = op.kind === 'deleteRange' && op.rangeEnd === FROM_KEY_ON;
    if (isOpenEnded && (deletedFrom === undefined || op.key < deletedFrom)) deletedFrom = op.key;
  }
  const written = ops.flatMap((op) => (lookUpOpKind(op).putsKey ? [op.key] : []));
  if (written.length === 0 || written.length === ops.length) return undefined;
  const appends = ops.some(({ kind }) => kind === 'append');
  return (appends ? checkBesideAppend(store, written) : undefined) ?? checkBesideQueues(ops, written);
}

function validateSize(store: Store, ops: readonly PlainOp[], prepared?: PreparedKeys): Refusal | undefined {
  const size = new WriteSize(store, prepared);
  for (const op of ops) {
    const refusal = lookUpOpKind(op).measure?.(op, size, store);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

function validateRanges(store: Store, ops: readonly PlainOp[]): Refusal | undefined {
  for (const op of ops) {
    const refusal = op.kind === 'range' ? store.checkReadableInTxn(op.revision) : undefined;
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

export function executePath(writer: RevisionWriter, { ops }: TakenPath): readonly TxnOpResult[] {
  const results: TxnOpResult[] = [];
  for (let op = ops[0]; op !== undefined; op = ops[results.length]) {
    if (op.kind === 'txn') {
      results.push({ kind: 'txn', succeeded: op.path.succeeded, results: executePath(writer, op.path) });
      continue;
    }
    const kind = lookUpOpKind(op);
    if (kind.executeAll === undefined) results.push(kind.execute(op, writer));
    else for (const result of kind.executeAll(withAlikeOps(op, ops, results.length), writer)) results.push(result);
  }
  return results;
}

/** Returns `first`, which is `ops[at]`, and the operations with its kind and key that directly follow it. */
function withAlikeOps(first: PlainOp, ops: readonly TakenOp[], at: number): readonly [PlainOp, ...PlainOp[]] {
  const alike: [PlainOp, ...PlainOp[]] = [first];
  for (let op = ops[at + 1]; op?.kind === first.kind && op.key === first.key; op = ops[at + alike.length])
    alike.push(op);
  return alike;
}
