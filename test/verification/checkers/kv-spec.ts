/**
 * The sequential specification of the key-value store. It keeps every version of every key, so that any revision can be
 * read. It can also roll back, so that a checker can try out an indeterminate call. It does not validate the form of
 * requests, such as duplicate or empty keys.
 *
 * revision:  1      2      3        4           5
 * request:   -      a:=x   b:=y     delete a    a:=z
 * a:                1      1        -           1 (created at 5)
 */
import type {
  Answer,
  Compare,
  DeleteRange,
  KeyValue,
  LeaseEnd,
  OpAnswer,
  Put,
  Range,
  RangeAnswer,
  Txn,
  TxnOp,
} from './operation.ts';

export type Refusal = 'COMPACTED' | 'FUTURE_REVISION';

/** One version of a key. `kv` is undefined for a delete. */
export interface Version {
  readonly revision: number;
  readonly kv: KeyValue | undefined;
}

interface Interval {
  readonly key: string;
  /** As in etcd: absent or empty selects only `key`, and `\0` selects every key from `key` on. */
  readonly rangeEnd?: string;
}

export class KvSpec {
  #revision: number;
  #compacted = -1;
  /** The versions of each key, oldest first. A transaction may write a key twice at one revision. */
  readonly #versions = new Map<string, Version[]>();
  /** Every key that was ever written, sorted. */
  readonly #keys: string[] = [];
  /** One item per written version, in write order, for rollback. */
  readonly #journal: { readonly revision: number; readonly key: string }[] = [];

  /** `revision` is the revision of the empty store. */
  constructor(revision = 1) {
    this.#revision = revision;
  }

  get revision(): number {
    return this.#revision;
  }

  /** Returns the key-value as of `revision`, including the writes of that revision. */
  get(key: string, revision = Infinity): KeyValue | undefined {
    const versions = this.#versions.get(key) ?? [];
    return versions[firstIndex(versions.length, (index) => (versions[index]?.revision ?? 0) > revision) - 1]?.kv;
  }

  /** Returns the versions of a key that were written after `revision`, oldest first. */
  versionsAfter(key: string, revision: number): readonly Version[] {
    const versions = this.#versions.get(key) ?? [];
    return versions.slice(firstIndex(versions.length, (index) => (versions[index]?.revision ?? 0) > revision));
  }

  range(query: Range): RangeAnswer | Refusal {
    return this.#refusalOf(query) ?? this.#answer(query);
  }

  /** Executes a write call. The revision increases only if the call changes something. */
  apply(call: Put | DeleteRange | Txn | LeaseEnd): Answer | Refusal {
    const written = this.#journal.length;
    const answer =
      call.kind === 'txn' ? this.#txn(call) : call.kind === 'leaseEnd' ? this.#endLease(call) : this.#run(call);
    if (this.#journal.length > written) this.#revision += 1;
    return answer;
  }

  compact(revision: number): Refusal | undefined {
    if (revision <= this.#compacted) return 'COMPACTED';
    if (revision > this.#revision) return 'FUTURE_REVISION';
    this.#compacted = revision;
    return undefined;
  }

  /** Returns the keys that were written at `revision`, in write order. */
  writtenAt(revision: number): readonly string[] {
    const from = firstIndex(this.#journal.length, (index) => (this.#journal[index]?.revision ?? 0) >= revision);
    const to = firstIndex(this.#journal.length, (index) => (this.#journal[index]?.revision ?? 0) > revision);
    return this.#journal.slice(from, to).map(({ key }) => key);
  }

  /** Sets the current revision. Moving forward writes nothing, and moving back undoes all later writes. */
  moveTo(revision: number, compacted = this.#compacted): void {
    for (let last = this.#journal.at(-1); last !== undefined && last.revision > revision; last = this.#journal.at(-1)) {
      this.#versions.get(last.key)?.pop();
      this.#journal.pop();
    }
    this.#revision = revision;
    this.#compacted = compacted;
  }

  get compacted(): number {
    return this.#compacted;
  }

  #refusalOf({ revision }: Range): Refusal | undefined {
    if (revision > this.#revision) return 'FUTURE_REVISION';
    return revision > 0 && revision < this.#compacted ? 'COMPACTED' : undefined;
  }

  #answer(query: Range): RangeAnswer {
    const at = query.revision > 0 ? query.revision : Infinity;
    const all = this.#keysIn(query).flatMap((key) => this.get(key, at) ?? []);
    const kvs = query.limit > 0 ? all.slice(0, query.limit) : all;
    return { kind: 'range', kvs, more: kvs.length < all.length, count: all.length };
  }

  #keysIn({ key, rangeEnd = '' }: Interval): readonly string[] {
    if (rangeEnd === '') return [key];
    const from = firstIndex(this.#keys.length, (index) => (this.#keys[index] ?? '') >= key);
    if (rangeEnd === '\0') return this.#keys.slice(from);
    return this.#keys.slice(
      from,
      firstIndex(this.#keys.length, (index) => (this.#keys[index] ?? '') >= rangeEnd),
    );
  }

  /** Evaluates all comparisons first, then runs the operations, each of which sees the writes of the earlier ones. */
  #txn({ compares, success, failure }: Txn): Answer | Refusal {
    const succeeded = compares.every((compare) => holds(compare, this.get(compare.key)));
    const ops = succeeded ? success : failure;
    for (const op of ops) {
      const refusal = op.kind === 'range' ? this.#refusalOf(op) : undefined;
      if (refusal !== undefined) return refusal;
    }
    return { kind: 'txn', succeeded, results: ops.map((op) => this.#run(op)) };
  }

  #run(op: TxnOp): OpAnswer {
    if (op.kind === 'range') return this.#answer(op);
    if (op.kind === 'put') {
      this.#put(op);
      return { kind: 'put' };
    }
    const keys = this.#keysIn(op).filter((key) => this.get(key) !== undefined);
    for (const key of keys) this.#write(key, undefined);
    return { kind: 'deleteRange', deleted: keys.length };
  }

  #put({ key, value, lease }: Put): void {
    const previous = this.get(key);
    const modRevision = this.#revision + 1;
    const createRevision = previous?.createRevision ?? modRevision;
    const kv = { key, value, createRevision, modRevision, version: (previous?.version ?? 0) + 1 };
    this.#write(key, lease === undefined ? kv : { ...kv, lease });
  }

  /** Deletes the keys attached to the lease. This model does not track whether the lease exists. */
  #endLease({ lease }: LeaseEnd): Answer {
    const keys = this.#keys.filter((key) => this.get(key)?.lease === lease);
    for (const key of keys) this.#write(key, undefined);
    return { kind: 'leaseEnd', keys };
  }

  #write(key: string, kv: KeyValue | undefined): void {
    const revision = this.#revision + 1;
    const versions = this.#versions.get(key);
    if (versions === undefined) {
      this.#versions.set(key, [{ revision, kv }]);
      this.#keys.splice(
        firstIndex(this.#keys.length, (index) => (this.#keys[index] ?? '') > key),
        0,
        key,
      );
    } else versions.push({ revision, kv });
    this.#journal.push({ revision, key });
  }
}

/** Evaluates a comparison. A missing key has version and revisions 0, and fails every value comparison. */
export function holds(compare: Compare, kv: KeyValue | undefined): boolean {
  if (compare.target === 'value') return kv !== undefined && kv.value === compare.operand;
  const field = ({ version: 'version', create: 'createRevision', mod: 'modRevision' } as const)[compare.target];
  const order = (kv?.[field] ?? 0) - compare.operand;
  return { equal: order === 0, greater: order > 0, less: order < 0 }[compare.is];
}

/** Binary search: returns the first index at which the monotonic predicate `isBeyond` is true, or `length`. */
export function firstIndex(length: number, isBeyond: (index: number) => boolean): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBeyond(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
