/** Finds out how much a compaction at each revision would free. It visits every key, in slices, and changes nothing. */
import type { ByteString } from '../../lib/bytes.ts';
import type { KeyHistory } from './key-history.ts';
import type { Store } from './store.ts';
import { removedHeapBytes, type Size } from './store-size.ts';

/** What a compaction at `revision` frees. */
export interface Gain extends Size {
  readonly revision: number;
}

/** The history is divided into this many spans of revisions. */
const SPANS = 1_024;
/** Of a key with more versions, only this many evenly spaced ones are inspected. */
const SAMPLED_VERSIONS = 4 * SPANS;

export class HistoryProfile {
  readonly #store: Store;
  readonly #from: number;
  readonly #to: number;
  readonly #spanRevisions: number;
  readonly #bytes = new Float64Array(SPANS);
  readonly #heapBytes = new Float64Array(SPANS);
  #nextKey: ByteString | undefined = '';

  constructor(store: Store) {
    this.#store = store;
    this.#from = Math.max(store.compactedRevision, store.firstRevision - 1);
    this.#to = store.revision;
    this.#spanRevisions = Math.max(1, Math.ceil((this.#to - this.#from) / SPANS));
  }

  /** Inspects about `max` versions. Returns whether more remain. */
  step(max: number): boolean {
    let left = max;
    let unvisited: ByteString | undefined;
    const next = this.#store.keys.scan(this.#nextKey ?? '', undefined, max, (history, key) => {
      if (left <= 0) unvisited = key;
      else left -= this.#add(history);
      return unvisited === undefined;
    });
    this.#nextKey = unvisited ?? next;
    return this.#nextKey !== undefined;
  }

  /** Returns the revisions at which a compaction frees more than at the previous one, in ascending order. */
  gains(): readonly Gain[] {
    const gains: Gain[] = [];
    let bytes = 0;
    let heapBytes = 0;
    for (const [span, spanBytes] of this.#bytes.entries()) {
      if (spanBytes === 0) continue;
      bytes += spanBytes;
      heapBytes += this.#heapBytes[span] ?? 0;
      gains.push({ revision: Math.min(this.#to, this.#from + (span + 1) * this.#spanRevisions), bytes, heapBytes });
    }
    return gains;
  }

  /** Returns the number of versions inspected. */
  #add(history: KeyHistory): number {
    const { key, versions } = history;
    const stride = Math.ceil(versions / SAMPLED_VERSIONS);
    for (let entry = 0; entry < versions; entry += stride) {
      const removal = history.removalOf(entry);
      if (removal === undefined || removal.revision > this.#to) break;
      const span = Math.max(0, Math.ceil((removal.revision - this.#from) / this.#spanRevisions) - 1);
      this.#bytes[span] = (this.#bytes[span] ?? 0) + stride * removal.bytes;
      this.#heapBytes[span] = (this.#heapBytes[span] ?? 0) + stride * removedHeapBytes(key, versions - 1 - entry);
    }
    return Math.ceil(versions / stride);
  }
}
