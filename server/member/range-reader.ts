/**
 * Runs a range cursor to completion. A small in-memory read completes synchronously. Other reads run in slices that
 * yield to the event loop, and load the values of old revisions from the store.
 */
import type { Clock } from '../lib/clock.js';
import type { HeapAccount } from '../lib/heap-account.js';
import { QuorateError } from '../lib/quorate-error.js';
import { RANGE_SLICE_KEYS, type RangeCursor } from '../state/mvcc/range-cursor.js';
import type { RangeResult } from '../state/model/result.js';
import type { StateMachine } from '../state/state-machine.js';
import type { MemberStore, StoredRevision } from '../storage/member-store.js';
import { LIMITS } from '../node/limits.js';
import type { RaftNode } from '../node/raft-node.js';

/**
 * All concurrent range reads together may select one key per this many bytes of the heap limit. A selected key takes
 * about 30 bytes, so reads can use about a quarter of the heap.
 */
const HEAP_BYTES_PER_KEY = 128;

/** Keys that one read may select. A read keeps them in one array, and V8 aborts the process at about 112 million elements. */
export const RANGE_KEYS_MAX = 50_000_000;

export class RangeReader {
  readonly #node: RaftNode;
  readonly #store: MemberStore;
  readonly #clock: Clock;
  readonly #heap: HeapAccount;
  /** Bytes of old key versions that all range reads in progress have loaded from disk. */
  #fetched = 0;
  #keys = 0;
  #inProgress = 0;

  constructor(node: RaftNode, store: MemberStore, clock: Clock, heap: HeapAccount) {
    this.#heap = heap;
    this.#node = node;
    this.#store = store;
    this.#clock = clock;
  }

  /** The number of reads in progress. Each pins its revision against compaction. */
  get inProgress(): number {
    return this.#inProgress;
  }

  /**
   * Runs a range read, and returns a small result synchronously. Rejects with RESPONSE_TOO_LARGE, or with
   * TOO_MANY_REQUESTS if concurrent reads use too much memory.
   */
  read(cursor: RangeCursor): RangeResult | Promise<RangeResult> {
    return cursor.progress === 'done' ? cursor.result() : this.#finish(cursor, this.#node.machine);
  }

  async #finish(cursor: RangeCursor, machine: StateMachine): Promise<RangeResult> {
    let fetched = 0;
    let keys = 0;
    const countKeys = (): void => {
      this.#keys += cursor.held - keys;
      keys = cursor.held;
      this.#checkKeys(keys);
    };
    const count = (bytes: number): void => {
      fetched += bytes;
      this.#fetched += bytes;
      this.#checkFetched(fetched);
    };
    this.#inProgress += 1;
    try {
      while (cursor.progress !== 'done') {
        countKeys();
        if (cursor.progress === 'missing') await this.#supply(cursor, machine, count);
        else await new Promise<void>((resolve) => this.#clock.defer(resolve));
        this.#assertCurrent(machine);
        if (cursor.progress === 'more') cursor.step(RANGE_SLICE_KEYS);
      }
      return cursor.result();
    } finally {
      this.#inProgress -= 1;
      this.#fetched -= fetched;
      this.#keys -= keys;
      cursor.close();
    }
  }

  /**
   * Loads from the store the old key versions that the cursor needs. `count` is called with the size of each loaded
   * chunk, and throws if the read exceeds its memory limit.
   */
  async #supply(cursor: RangeCursor, machine: StateMachine, count: (bytes: number) => void): Promise<void> {
    await this.#node.written();
    const revisions = cursor.missing();
    const records: (StoredRevision | undefined)[] = [];
    for (let at = 0; at < revisions.length; at += LIMITS.fetchedVersions) {
      const part = await this.#store.readRevisions(revisions.slice(at, at + LIMITS.fetchedVersions));
      this.#assertCurrent(machine);
      records.push(...part);
      count(part.reduce((bytes, record) => bytes + (record?.kv.value.length ?? 0), 0));
    }
    cursor.supply(records);
  }

  #assertCurrent(machine: StateMachine): void {
    if (this.#node.machine === machine && this.#node.isServing) return;
    throw new QuorateError('LEADER_CHANGED', 'a snapshot replaced the state under this read');
  }

  /**
   * Throws if this read, or all concurrent reads together, select too many keys. A read that runs alone never gets
   * TOO_MANY_REQUESTS, so a retry can succeed.
   */
  #checkKeys(selected: number): void {
    if (selected > RANGE_KEYS_MAX) {
      const detail = `the read selects at least ${selected} keys, at most ${RANGE_KEYS_MAX}: use a smaller range`;
      throw new QuorateError('RESPONSE_TOO_LARGE', detail);
    }
    const keysMax = Math.floor(this.#heap.limitBytes / HEAP_BYTES_PER_KEY);
    if (this.#keys <= keysMax || this.#inProgress === 1) return;
    const detail = `concurrent reads have selected ${this.#keys} keys, at most ${keysMax}: use a limit`;
    throw new QuorateError('TOO_MANY_REQUESTS', detail);
  }

  #checkFetched(bytes: number): void {
    const { fetchedBytesMax, fetchedBytesTogetherMax } = LIMITS;
    if (bytes > fetchedBytesMax) {
      throw new QuorateError('RESPONSE_TOO_LARGE', `more than ${fetchedBytesMax} bytes of old versions: use a limit`);
    }
    if (this.#fetched > fetchedBytesTogetherMax) {
      const detail = `reads of old versions hold ${this.#fetched} bytes, at most ${fetchedBytesTogetherMax}`;
      throw new QuorateError('TOO_MANY_REQUESTS', detail);
    }
  }
}
