/**
 * Runs a range cursor to completion. A small in-memory read completes synchronously. Other reads run in slices that
 * yield to the event loop, and load the values of old revisions from the store.
 */
import { type Clock, yieldToEventLoop } from '../lib/clock.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import { RequestMemory } from '../lib/request-memory.ts';
import { RANGE_SLICE_KEYS, type RangeCursor } from '../state/mvcc/range-cursor.ts';
import type { RangeResult } from '../state/model/result.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { MemberStore, StoredRevision } from '../storage/member-store.ts';
import { LIMITS } from '../node/limits.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { stringBytes } from '../state/heap-bytes.ts';

/** The heap of a read that waits for its next slice, and of a version loaded from disk without its key and value. */
const WAITING_READ_BYTES = 2_048;
const LOADED_VERSION_BYTES = 120;
/** One disk read loads old versions until they reach this size. */
const FETCHED_PART_BYTES = 512 * 1024;

/** Keys that one read may select. A read keeps them in one array, and V8 aborts the process at about 112 million elements. */
export const RANGE_KEYS_MAX = 50_000_000;

export class RangeReader {
  readonly #node: RaftNode;
  readonly #store: MemberStore;
  readonly #clock: Clock;
  readonly #heap: HeapAccount;
  /** Bytes of old key versions that all range reads in progress have loaded from disk. */
  #fetched = 0;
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
   * Runs a range read, and returns a small result synchronously. The heap of the result stays reserved in `memory`.
   * Throws or rejects with RESPONSE_TOO_LARGE, or with TOO_MANY_REQUESTS if concurrent requests use too much memory.
   * If `earlier` is a promise, the read waits for it, and fails with it.
   */
  read(cursor: RangeCursor, memory?: RequestMemory, earlier?: unknown): RangeResult | Promise<RangeResult> {
    if (cursor.progress === 'done') {
      memory?.reserve(cursor.resultBytes);
      return cursor.result();
    }
    const reserving = memory ?? new RequestMemory(this.#heap);
    try {
      reserving.reserve(WAITING_READ_BYTES + cursor.heapBytes);
    } catch (error) {
      cursor.close();
      throw error;
    }
    return this.#finish(cursor, reserving, memory === undefined, earlier);
  }

  async #finish(
    cursor: RangeCursor,
    memory: RequestMemory,
    ownsMemory: boolean,
    earlier: unknown,
  ): Promise<RangeResult> {
    const { machine } = this.#node;
    let fetched = 0;
    let reserved = cursor.heapBytes;
    const count = (bytes: number): void => {
      fetched += bytes;
      this.#fetched += bytes;
      this.#checkFetched(fetched);
    };
    this.#inProgress += 1;
    try {
      if (earlier instanceof Promise) await earlier;
      while (cursor.progress !== 'done') {
        if (cursor.progress === 'missing') await this.#supply(cursor, machine, memory, count);
        else await yieldToEventLoop(this.#clock);
        this.#assertCurrent(machine);
        if (cursor.progress === 'more') cursor.step(RANGE_SLICE_KEYS);
        checkKeys(cursor.held);
        // Even an empty reservation fails once the request has ended, which stops the read.
        memory.reserve(Math.max(0, cursor.heapBytes - reserved));
        reserved = Math.max(reserved, cursor.heapBytes);
      }
      memory.release(WAITING_READ_BYTES + reserved - cursor.resultBytes);
      return cursor.result();
    } finally {
      this.#inProgress -= 1;
      this.#fetched -= fetched;
      cursor.close();
      if (ownsMemory) memory.close();
    }
  }

  /**
   * Loads from the store the old key versions that the cursor needs. `count` is called with the size of the values that
   * each disk read adds, and throws if the read exceeds its limit.
   */
  async #supply(cursor: RangeCursor, machine: StateMachine, memory: RequestMemory, count: (bytes: number) => void) {
    await this.#node.written();
    const revisions = cursor.missing();
    const sizes = cursor.missingBytes();
    const records: (StoredRevision | undefined)[] = [];
    while (records.length < revisions.length) {
      const { length, bytes } = nextPart(sizes, records.length);
      memory.reserve(bytes);
      const loaded = await this.#store.readRevisions(revisions.slice(records.length, records.length + length));
      this.#assertCurrent(machine);
      if (cursor.needsValues) count(valueBytesOf(loaded));
      else memory.release(valueBytesOf(loaded));
      records.push(...(cursor.needsValues ? loaded : loaded.map(withoutValue)));
    }
    cursor.supply(records);
  }

  #assertCurrent(machine: StateMachine): void {
    if (this.#node.machine === machine && this.#node.isServing) return;
    throw new QuorateError('LEADER_CHANGED', 'a snapshot replaced the state under this read');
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

function checkKeys(selected: number): void {
  if (selected <= RANGE_KEYS_MAX) return;
  const detail = `the read selects at least ${selected} keys, at most ${RANGE_KEYS_MAX}: use a smaller range`;
  throw new QuorateError('RESPONSE_TOO_LARGE', detail);
}

/** Returns how many versions the next disk read loads, starting at `from`, and the heap that they need. */
function nextPart(sizes: readonly number[], from: number): { readonly length: number; readonly bytes: number } {
  let length = 0;
  let bytes = 0;
  for (const size of sizes.slice(from, from + LIMITS.fetchedVersions)) {
    if (bytes >= FETCHED_PART_BYTES) break;
    length += 1;
    bytes += LOADED_VERSION_BYTES + stringBytes(size);
  }
  return { length, bytes };
}

function valueBytesOf(records: readonly (StoredRevision | undefined)[]): number {
  return records.reduce((bytes, record) => bytes + (record?.kv.value.length ?? 0), 0);
}

function withoutValue(record: StoredRevision | undefined): StoredRevision | undefined {
  return record && { ...record, kv: { ...record.kv, value: '' } };
}
