/**
 * Finds a key that one branch of a transaction would write twice, by etcd's rules and with its quirks:
 * - Two puts of a key conflict, and so does a put inside a deleted range, in either order.
 * - The puts of a nested transaction conflict with its parent's operations and its earlier siblings' writes.
 * - The deletes of a nested transaction conflict only with its parent's puts and its later siblings' puts.
 * - The two branches of a nested transaction may write the same keys, because only one of them runs.
 * - Deletes never conflict with each other, and a fence or an addition counts as a put.
 * - An open-ended delete (rangeEnd '\0') never conflicts, so "delete all, then put" is valid.
 */
import { countLeading } from '../../lib/binary-search.ts';
import { type ByteString, compareByteStrings } from '../../lib/bytes.ts';
import type { DeleteRangeCommand, TxnCommand, TxnOp } from '../model/command.ts';
import { lookUpOpKind } from './op-kinds.ts';

export function duplicateKey(ops: readonly TxnOp[]): ByteString | undefined {
  return new WrittenKeys().addAll(ops);
}

class WrittenKeys {
  readonly #puts = new Set<ByteString>();
  readonly #deleted = new DeletedSpans();

  /** Adds the writes of `ops`. Returns the first key that is written twice, and stops there. */
  addAll(ops: readonly TxnOp[]): ByteString | undefined {
    for (const op of ops) {
      if (op.kind === 'deleteRange') this.#deleted.add(op);
    }
    for (const op of ops) {
      const duplicate = op.kind === 'txn' ? this.#addNested(op) : undefined;
      if (duplicate !== undefined) return duplicate;
    }
    for (const op of ops) {
      if (op.kind === 'txn' || !lookUpOpKind(op).putsKey) continue;
      if (this.#has(op.key)) return op.key;
      this.#puts.add(op.key);
    }
    return undefined;
  }

  #addNested(txn: TxnCommand): ByteString | undefined {
    const branches = [new WrittenKeys(), new WrittenKeys()] as const;
    const duplicate = branches[0].addAll(txn.success) ?? branches[1].addAll(txn.failure);
    if (duplicate !== undefined) return duplicate;
    for (const branch of branches) {
      for (const key of branch.#puts) {
        if (this.#has(key)) return key;
      }
    }
    for (const branch of branches) {
      for (const key of branch.#puts) this.#puts.add(key);
      this.#deleted.addAll(branch.#deleted);
    }
    return undefined;
  }

  #has(key: ByteString): boolean {
    return this.#puts.has(key) || this.#deleted.has(key);
  }
}

interface Span {
  readonly from: ByteString;
  /** Exclusive upper bound. */
  readonly end: ByteString;
}

/** A set of half-open key spans. Inserts and lookups stay fast even if a hostile request interleaves them. */
class DeletedSpans {
  /** Sorted lists of spans, each at least twice as long as the next, which keeps lookups and merges cheap. */
  #runs: (readonly Span[])[] = [];

  /** Adds the range of a delete. An open-ended one (rangeEnd '\0') adds nothing: in etcd it conflicts with no put. */
  add({ key, rangeEnd }: DeleteRangeCommand): void {
    const end = rangeEnd === '' ? `${key}\0` : rangeEnd;
    if (key < end) this.#push([{ from: key, end }]);
  }

  addAll(other: DeletedSpans): void {
    for (const run of other.#runs) this.#push(run);
  }

  has(key: ByteString): boolean {
    return this.#runs.some((run) => covers(run, key));
  }

  #push(run: readonly Span[]): void {
    let merged = run;
    while ((this.#runs.at(-1)?.length ?? Infinity) < 2 * merged.length)
      merged = mergeRuns(this.#runs.pop() ?? [], merged);
    this.#runs.push(merged);
  }
}

/** Merges two lists of key ranges, dropping any range inside another, so the result is sorted by `from` and `end`. */
function mergeRuns(a: readonly Span[], b: readonly Span[]): readonly Span[] {
  const merged: Span[] = [];
  for (const span of [...a, ...b].sort((one, other) => compareByteStrings(one.from, other.from))) {
    const last = merged.at(-1);
    if (last === undefined || last.end < span.end) merged.push(span);
  }
  return merged;
}

function covers(run: readonly Span[], key: ByteString): boolean {
  const span = run[countLeading(run.length, (at) => (run[at]?.from ?? '') <= key) - 1];
  return span !== undefined && key < span.end;
}
