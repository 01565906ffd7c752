/**
 * Takes reads from an open cursor to the answer: at once when everything is in memory and small, else slice by slice
 * with the loop free in between, and values of older revisions fetched from the store.
 */
import type { Clock } from '../lib/clock.js';
import type { MeasuredHeap } from '../lib/heap-usage.js';
import { QuorateError } from '../lib/quorate-error.js';
import { RANGE_SLICE_KEYS, type RangeCursor } from '../state/mvcc/range-cursor.js';
import type { RangeResult } from '../state/model/result.js';
import type { StateMachine } from '../state/state-machine.js';
import type { MemberStore, StoredRevision } from '../storage/member-store.js';
import { LIMITS } from '../node/limits.js';
import type { RaftNode } from '../node/raft-node.js';

/** Each key takes some 30 bytes until the answer is made: a quarter of the heap for all reads that are under way. */
const HEAP_BYTES_PER_KEY = 128;
/** Where it is not known yet how much Node.js may take: its usual limit on a large machine. */
const HEAP_BYTES_USUAL = 4 * 1024 ** 3;

/** Keys that one read may select. A read keeps them in one array, and V8 aborts the process at about 112 million elements. */
export const RANGE_KEYS_MAX = 50_000_000;

export class RangeReader {
  readonly #node: RaftNode;
  readonly #store: MemberStore;
  readonly #clock: Clock;
  readonly #heap: MeasuredHeap | undefined;
  /** By all reads at hand. */
  #fetched = 0;
  #keys = 0;
  #underWay = 0;

  constructor(node: RaftNode, store: MemberStore, clock: Clock, heap?: MeasuredHeap) {
    this.#heap = heap;
    this.#node = node;
    this.#store = store;
    this.#clock = clock;
  }

  /** Reads that are not answered yet. Each keeps what it needs from compaction. */
  get underWay(): number {
    return this.#underWay;
  }

  /** Small reads are answered in the same turn. Rejects with RESPONSE_TOO_LARGE, or TOO_MANY_REQUESTS beside other reads. */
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
    this.#underWay += 1;
    try {
      while (cursor.progress !== 'done') {
        countKeys();
        if (cursor.progress === 'missing') await this.#supply(cursor, machine, count);
        else await new Promise<void>((resolve) => this.#clock.defer(resolve));
        if (cursor.progress === 'more') cursor.step(RANGE_SLICE_KEYS);
      }
      return cursor.result();
    } finally {
      this.#underWay -= 1;
      this.#fetched -= fetched;
      this.#keys -= keys;
      cursor.close();
    }
  }

  /** `count` is told the bytes of each part as it comes, and throws where they are too many. */
  async #supply(cursor: RangeCursor, machine: StateMachine, count: (bytes: number) => void): Promise<void> {
    await this.#node.written();
    const revisions = cursor.missing();
    const records: (StoredRevision | undefined)[] = [];
    for (let at = 0; at < revisions.length; at += LIMITS.fetchedVersions) {
      const part = await this.#store.readRevisions(revisions.slice(at, at + LIMITS.fetchedVersions));
      if (this.#node.machine !== machine || !this.#node.isServing) {
        throw new QuorateError('LEADER_CHANGED', 'a snapshot replaced the state under this read');
      }
      records.push(...part);
      count(part.reduce((bytes, record) => bytes + (record?.kv.value.length ?? 0), 0));
    }
    cursor.supply(records);
  }

  /** One read alone always gets its answer, or hears that it is too large. */
  #checkKeys(selected: number): void {
    if (selected > RANGE_KEYS_MAX) {
      const detail = `the read selects at least ${selected} keys, at most ${RANGE_KEYS_MAX}: use a smaller range`;
      throw new QuorateError('RESPONSE_TOO_LARGE', detail);
    }
    const keysMax = Math.floor((this.#heap?.()?.limitBytes ?? HEAP_BYTES_USUAL) / HEAP_BYTES_PER_KEY);
    if (this.#keys <= keysMax || this.#underWay === 1) return;
    const detail = `reads that are under way have ${this.#keys} keys, at most ${keysMax}: use a limit`;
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
