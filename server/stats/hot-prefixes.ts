/**
 * Counts the reads and writes of the last minute by key prefix, which ends at a key's last `/`. The number of tracked
 * prefixes is bounded: a rare prefix is folded into its parent, so the total stays correct.
 */
import { type ByteString, byteStringFrom, bytesFrom } from '../lib/bytes.ts';
import type { Clock } from '../lib/clock.ts';
import { RecentSlots } from './recent-slots.ts';

export interface PrefixLoad {
  /** The prefix, including its trailing slash. '' is the root. */
  readonly folder: ByteString;
  readonly reads: number;
  readonly writes: number;
}

const SLOT_MS = 10_000;
const SLOTS = 6;
/** Maximum number of key prefixes whose requests are counted in one 10-second interval. */
const PREFIXES_MAX = 512;
const PREFIX_LENGTH_MAX = 256;
const SHOWN_MAX = 20;
/**
 * Beyond this many requests in one SLOT_MS interval, only one in eight is counted, because counting by key prefix costs
 * as much CPU time as all other call statistics together.
 */
const COUNTED_ALL = 25_000;
const SAMPLED = 8;

interface Counts {
  reads: number;
  writes: number;
}

export class HotPrefixes {
  readonly #slots: RecentSlots<Slot>;
  #isSampling = false;
  /**
   * State of the pseudo-random generator that picks the requests to sample. Taking exactly every eighth request instead
   * would give biased counts for periodic workloads.
   */
  #drawn = 1;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#slots = new RecentSlots({ clock, slotMs: SLOT_MS, slots: SLOTS, make: () => new Slot() });
  }

  add(key: ByteString, isWrite: boolean): void {
    if (this.#isSampling && !this.#isChosen()) return;
    const count = this.#isSampling ? SAMPLED : 1;
    const slot = this.#slots.current;
    slot.add(directoryPrefix(key), isWrite ? 0 : count, isWrite ? count : 0);
    this.#isSampling = slot.sum >= COUNTED_ALL;
  }

  #isChosen(): boolean {
    this.#drawn = (Math.imul(this.#drawn, 1_664_525) + 1_013_904_223) >>> 0;
    return this.#drawn < 2 ** 32 / SAMPLED;
  }

  /** Returns the prefixes with the most requests, in descending order. */
  busiest(): readonly PrefixLoad[] {
    const sums = new Map<ByteString, Counts>();
    for (const { counts } of this.#slots.all) {
      for (const [folder, { reads, writes }] of counts) add(sums, folder, reads, writes);
    }
    return Array.from(sums, ([folder, counts]) => ({ folder, ...counts }))
      .toSorted((a, b) => b.reads + b.writes - a.reads - a.writes)
      .slice(0, SHOWN_MAX);
  }
}

class Slot {
  readonly counts = new Map<ByteString, Counts>();
  sum = 0;

  add(folder: ByteString, reads: number, writes: number): void {
    add(this.counts, folder, reads, writes);
    this.sum += reads + writes;
    if (this.counts.size > PREFIXES_MAX) this.#foldRare();
  }

  /**
   * Merges each prefix with less than twice the average request count into its parent prefix. At most half of the
   * prefixes remain.
   */
  #foldRare(): void {
    const few = (2 * this.sum) / PREFIXES_MAX;
    const byLength: ByteString[][] = Array.from({ length: PREFIX_LENGTH_MAX + 1 }, () => []);
    for (const folder of this.counts.keys()) byLength[folder.length]?.push(folder);
    // Longest first, so that a parent has received all its children's counts before it is examined.
    for (let length = PREFIX_LENGTH_MAX; length > 0; length -= 1) {
      for (const folder of byLength[length] ?? []) {
        const { reads, writes } = this.counts.get(folder) ?? { reads: 0, writes: 0 };
        if (reads + writes >= few) continue;
        const above = directoryPrefix(folder.slice(0, -1));
        if (!this.counts.has(above)) byLength[above.length]?.push(above);
        this.counts.delete(folder);
        add(this.counts, above, reads, writes);
      }
    }
  }
}

/** Returns the key up to its last `/`. For a very long key, returns the longest such prefix within the length limit. */
function directoryPrefix(key: ByteString): ByteString {
  return key.slice(0, key.lastIndexOf('/', PREFIX_LENGTH_MAX - 1) + 1);
}

function add(counts: Map<ByteString, Counts>, folder: ByteString, reads: number, writes: number): void {
  const known = counts.get(folder);
  // Copy the prefix: a V8 substring would keep the whole key alive.
  if (known === undefined) counts.set(byteStringFrom(bytesFrom(folder)), { reads, writes });
  else {
    known.reads += reads;
    known.writes += writes;
  }
}
