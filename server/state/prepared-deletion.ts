/**
 * Prepares a large deletion in small steps before its command is applied: it finds the keys, sorts them if they belong
 * to a lease, and allocates their watch events and disk writes. Doing all that in one event loop iteration would delay
 * heartbeats. The store is only read, and the command has the same effect with and without preparation.
 */
import { type ByteString, compareByteStrings } from '../lib/bytes.ts';
import { checkTxn } from './check-request.ts';
import type { Command, TxnOp } from './model/command.ts';
import { leasesEndedBy } from './lease-commands.ts';
import type { DeleteCause } from './model/result.ts';
import { exclusiveEnd, isSingleKey, type KeyRange } from './model/key-range.ts';
import { allocateDeletion, type KeyDeletion, liveHistoryOf, type PreparedKeys } from './mvcc/revision-writer.ts';
import { SlicedSort } from './mvcc/sliced-sort.ts';
import type { Store } from './mvcc/store.ts';
import { decidePath, plainOpsOf } from './txn/txn.ts';
import { WriteSize } from './mvcc/write-size.ts';

/** Incremental work: the generator yields whenever it has visited its budget of keys. */
type Slices = Generator<void, void>;

export class PreparedDeletion {
  /**
   * The keys to delete, collected in advance for each range or lease that is fully scanned. For any other range or
   * lease, the keys are collected when the command is applied.
   */
  readonly keys: PreparedKeys = new Map();
  readonly #store: Store;
  readonly #revision: number;
  readonly #size: WriteSize;
  readonly #slices: Slices;
  readonly #sliceKeys: number;
  /** How many more keys may be visited before the scan for the keys to delete yields. */
  #budget = 0;
  /** How many of the collected keys an earlier range of the transaction had collected too. */
  #repeated = 0;
  /**
   * Collecting more keys would waste memory: the delete exceeds the write size limits and will be rejected, or its
   * ranges mostly repeat each other.
   */
  #isStopped = false;

  private constructor(store: Store, command: Command, sliceKeys: number) {
    this.#store = store;
    this.#revision = store.revision;
    this.#size = new WriteSize(store);
    this.#sliceKeys = sliceKeys;
    this.#slices = this.#prepare(command);
  }

  /**
   * Starts collecting the keys of a large deletion before it is applied. Returns undefined if the command visits at
   * most `sliceKeys` keys or is malformed.
   */
  static of(store: Store, command: Command, sliceKeys: number): PreparedDeletion | undefined {
    if (countKeys(store, command, sliceKeys + 1) <= sliceKeys) return undefined;
    if (command.kind === 'txn' && checkTxn(command) !== undefined) return undefined;
    return new PreparedDeletion(store, command, sliceKeys);
  }

  /** Whether `keys` is still valid. Any write of a key after the preparation began makes it false. */
  get isCurrent(): boolean {
    return this.#revision === this.#store.revision;
  }

  /** Visits about `sliceKeys` more keys. Returns whether work remains. */
  step(): boolean {
    this.#budget = this.#sliceKeys;
    return this.#slices.next().done !== true;
  }

  *#prepare(command: Command): Slices {
    if (command.kind === 'deleteRange') yield* this.#prepareRange(command, 'delete');
    else if (command.kind === 'txn') {
      const ranges = plainOpsOf(decidePath(this.#store, command)).flatMap((op) =>
        op.kind === 'deleteRange' && !isSingleKey(op) ? [op] : [],
      );
      const seen = ranges.length > 1 ? new Map<ByteString, KeyDeletion>() : undefined;
      for (const range of ranges) yield* this.#prepareRange(range, 'txn', seen);
    } else {
      const cause = command.kind === 'leaseRevoke' ? 'leaseRevoked' : 'leaseExpired';
      for (const id of leasesEndedBy(this.#store, command)) yield* this.#prepareLease(id, cause);
    }
  }

  /** Overlapping ranges share their deletions through `seen`, because the memory budget has room for only one of each key. */
  *#prepareRange(range: KeyRange, cause: DeleteCause, seen?: Map<ByteString, KeyDeletion>): Slices {
    const deletions: KeyDeletion[] = [];
    let next: ByteString | undefined = range.key;
    while (next !== undefined && !this.#isStopped) {
      if (this.#budget === 0) yield;
      next = this.#store.liveKeys.scan(next, exclusiveEnd(range), this.#budget, (history, key) => {
        this.#budget -= 1;
        if (seen?.has(key) === true) this.#repeated += 1;
        const deletion = seen?.get(key) ?? allocateDeletion(history, cause);
        seen?.set(key, deletion);
        deletions.push(deletion);
        this.#isStopped =
          this.#repeated > (seen?.size ?? 0) || this.#size.addDelete({ key, rangeEnd: '' }) !== undefined;
        return !this.#isStopped;
      });
    }
    if (!this.#isStopped) this.keys.set(range, deletions);
  }

  *#prepareLease(id: bigint, cause: DeleteCause): Slices {
    const unsorted: ByteString[] = [];
    this.#store.leases.everyKey(id, (key) => unsorted.push(key) > 0);
    const sort = new SlicedSort(unsorted, compareByteStrings, Infinity);
    let sorted: readonly ByteString[] | undefined;
    while ((sorted = sort.step(this.#sliceKeys)) === undefined) yield;
    const deletions: KeyDeletion[] = [];
    for (const key of sorted) {
      if (this.#budget === 0) yield;
      this.#budget -= 1;
      deletions.push(allocateDeletion(liveHistoryOf(this.#store, key), cause));
    }
    this.keys.set(id, deletions);
  }
}

/**
 * Counts the keys in the ranges and leases that `op` may delete, in both branches of a transaction. Counting
 * stops once it reaches `max`.
 */
function countKeys(store: Store, op: Command | TxnOp, max: number): number {
  let count = 0;
  if (op.kind === 'txn') {
    for (const branch of [op.success, op.failure])
      for (const inner of branch) if (count < max) count += countKeys(store, inner, max - count);
  } else if (op.kind === 'leaseRevoke' || op.kind === 'leaseExpire') {
    for (const id of leasesEndedBy(store, op)) count += store.leases.keyCount(id);
  } else if (op.kind === 'deleteRange' && !isSingleKey(op)) {
    count = store.countLive(op);
  }
  return count;
}
