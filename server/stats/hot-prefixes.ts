/**
 * Which folders requests of the last minute were about. A key is in the folder that its last `/` ends. However many folders
 * there are, only a few are counted: what is rare counts for the folder above it, so that nothing is left out of the sum.
 */
import { type ByteString, byteStringFrom, bytesFrom } from '../lib/bytes.js';
import type { Clock } from '../lib/clock.js';
import { RecentSlots } from './recent-slots.js';

export interface FolderLoad {
  /** With the slash at its end. '': above all others. */
  readonly folder: ByteString;
  readonly reads: number;
  readonly writes: number;
}

const SLOT_MS = 10_000;
const SLOTS = 6;
/** In each slot. */
const FOLDERS_MAX = 512;
const FOLDER_LENGTH_MAX = 256;
const SHOWN_MAX = 20;
/** To count one costs as much as the rest of what is measured of a call. Beyond so many in a slot, one in eight stands for eight. */
const COUNTED_ALL = 25_000;
const SAMPLED = 8;

interface Counts {
  reads: number;
  writes: number;
}

export class BusyFolders {
  readonly #slots: RecentSlots<Slot>;
  #isSampling = false;
  /** Of a series that looks random: requests often come in patterns. */
  #drawn = 1;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#slots = new RecentSlots({ clock, slotMs: SLOT_MS, slots: SLOTS, make: () => new Slot() });
  }

  add(key: ByteString, isWrite: boolean): void {
    if (this.#isSampling && !this.#isChosen()) return;
    const count = this.#isSampling ? SAMPLED : 1;
    const slot = this.#slots.current;
    slot.add(folderOf(key), isWrite ? 0 : count, isWrite ? count : 0);
    this.#isSampling = slot.sum >= COUNTED_ALL;
  }

  #isChosen(): boolean {
    this.#drawn = (Math.imul(this.#drawn, 1_664_525) + 1_013_904_223) >>> 0;
    return this.#drawn < 2 ** 32 / SAMPLED;
  }

  /** The busiest first. */
  busiest(): readonly FolderLoad[] {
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
    if (this.counts.size > FOLDERS_MAX) this.#foldRare();
  }

  /** At most half of them are left: the others have less than twice their share. */
  #foldRare(): void {
    const few = (2 * this.sum) / FOLDERS_MAX;
    const byLength: ByteString[][] = Array.from({ length: FOLDER_LENGTH_MAX + 1 }, () => []);
    for (const folder of this.counts.keys()) byLength[folder.length]?.push(folder);
    // A folder is longer than the one above it, which therefore has all that it gets when its turn comes.
    for (let length = FOLDER_LENGTH_MAX; length > 0; length -= 1) {
      for (const folder of byLength[length] ?? []) {
        const { reads, writes } = this.counts.get(folder) ?? { reads: 0, writes: 0 };
        if (reads + writes >= few) continue;
        const above = folderOf(folder.slice(0, -1));
        if (!this.counts.has(above)) byLength[above.length]?.push(above);
        this.counts.delete(folder);
        add(this.counts, above, reads, writes);
      }
    }
  }
}

/** Of a very long one, the nearest above it that is short enough. */
function folderOf(key: ByteString): ByteString {
  return key.slice(0, key.lastIndexOf('/', FOLDER_LENGTH_MAX - 1) + 1);
}

function add(counts: Map<ByteString, Counts>, folder: ByteString, reads: number, writes: number): void {
  const known = counts.get(folder);
  // A copy: V8 keeps the whole key for a part of it.
  if (known === undefined) counts.set(byteStringFrom(bytesFrom(folder)), { reads, writes });
  else {
    known.reads += reads;
    known.writes += writes;
  }
}
