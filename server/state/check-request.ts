/**
 * Stateless validation of requests, in the order in which etcd reports errors. A member validates before it proposes.
 * Apply validates again, because every member applies a log entry regardless of which member proposed it.
 */
import type { CompactCommand, Compare, CompareResult, TxnCommand, TxnOp } from './model/command.ts';
import { type Refusal, refuse } from './model/refusal.ts';
import { duplicateKey } from './txn/duplicate-key.ts';
import { checkRevision } from './txn/etcd-ops.ts';
import { checkKey } from './txn/op-kind.ts';
import { isPlainOp, lookUpOpKind } from './txn/op-kinds.ts';

export { checkDeleteRange, checkPut, checkRange } from './txn/etcd-ops.ts';

/**
 * The maximum length of each list of a transaction (compares, success, failure), enforced when it is applied. A nested
 * transaction gets the limit minus its parent's longest list. This value must never change; members may be configured
 * to accept fewer.
 */
export const TXN_OPS_MAX = 65_536;
/** Maximum nesting of transactions. A transaction without nested ones has depth 1. */
export const TXN_DEPTH_MAX = 16;
/** The highest operand of a count comparison. Apply enforces it, so it must be equal in all releases. */
export const COUNT_COMPARE_MAX = 100_000;

const COMPARE_RESULTS: ReadonlySet<CompareResult> = new Set(['equal', 'greater', 'less', 'notEqual']);
const COMPARE_TARGETS: ReadonlySet<Compare['target']> = new Set([
  'version',
  'create',
  'mod',
  'value',
  'lease',
  'grant',
  'count',
]);

export function checkCompact(command: CompactCommand): Refusal | undefined {
  return checkRevision(command.revision);
}

export function checkTxn(txn: TxnCommand, opsMax = TXN_OPS_MAX): Refusal | undefined {
  return checkTxnOps(txn, opsMax, 1) ?? checkDuplicateKeys(txn.success) ?? checkDuplicateKeys(txn.failure);
}

function checkTxnOps(txn: TxnCommand, opsMax: number, depth: number): Refusal | undefined {
  if (depth > TXN_DEPTH_MAX) return refuse('TXN_TOO_DEEP', `deeper than ${TXN_DEPTH_MAX} levels`);
  const ops = Math.max(txn.compares.length, txn.success.length, txn.failure.length);
  if (ops > opsMax) return refuse('TOO_MANY_OPS', `${ops} in one list, at most ${opsMax} at depth ${depth}`);
  for (const compare of txn.compares) {
    const refusal = checkCompare(compare);
    if (refusal !== undefined) return refusal;
  }
  for (const branch of [txn.success, txn.failure]) {
    for (const op of branch) {
      const refusal = checkOp(op, opsMax - ops, depth);
      if (refusal !== undefined) return refusal;
    }
  }
  return undefined;
}

function checkCompare(compare: Compare): Refusal | undefined {
  if (compare.key === '') return checkKey(compare.key, 'compare');
  if (compare.target === 'count' && !(compare.operand >= 0 && compare.operand <= COUNT_COMPARE_MAX)) {
    return refuse('INVALID_COMPARE', `a count of ${compare.operand}, which must be from 0 to ${COUNT_COMPARE_MAX}`);
  }
  const isKnown = COMPARE_RESULTS.has(compare.result) && COMPARE_TARGETS.has(compare.target);
  const isPlain = compare.rangeEnd === '' && (compare.result === 'equal' || compare.result === 'notEqual');
  if (isKnown && (isPlain || compare.target !== 'grant')) return undefined;
  return refuse('INVALID_COMPARE', `${String(compare.result)} on ${String(compare.target)}`);
}

function checkOp(op: TxnOp, opsMax: number, depth: number): Refusal | undefined {
  if (op.kind === 'txn') return checkTxnOps(op, opsMax, depth + 1);
  return isPlainOp(op) ? lookUpOpKind(op).check(op) : unknownKind(op);
}

function checkDuplicateKeys(ops: readonly TxnOp[]): Refusal | undefined {
  const key = duplicateKey(ops);
  return key === undefined ? undefined : refuse('DUPLICATE_KEY', `a key of ${key.length} bytes is written twice`);
}

/** Rejects a command or operation of unknown kind, as another release may have logged, instead of crashing. */
export function unknownKind(command: never): Refusal {
  const { kind } = command as { readonly kind: unknown };
  return refuse('UNKNOWN_COMMAND', `kind ${String(kind)}`);
}
