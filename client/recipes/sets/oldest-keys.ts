/** Selects the items of a work set that exceeds its limits. The result depends on the keys, and not on their order of arrival. */
import { SortedList } from '../../lib/sorted-list.ts';
import type { KeyValue } from '../../wire/key-value.ts';

interface Limits {
  readonly maxKeys: number;
  readonly maxBytes: number;
}

/** The ID orders the keys that one transaction has created. */
interface Age {
  readonly id: string;
  readonly createRevision: number;
}

/** Holds the oldest keys, up to the first one that exceeds a limit. It forgets the others. */
export class OldestKeys {
  /** By item ID. */
  readonly keys = new Map<string, KeyValue>();
  /** The number and size of the keys when they first exceeded a limit. */
  excess: { readonly count: number; readonly bytes: number } | undefined;
  /** Whether a forgotten key may fit now. Only a new snapshot has those keys. */
  isOutdated = false;
  readonly #limits: Limits;
  readonly #byAge = new SortedList(compareAge);
  #bytes = 0;
  #oldestForgotten: Age | undefined;

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** Adds or updates a key. Returns the IDs of the keys that no longer fit, which can include `id`. */
  put(id: string, kv: KeyValue): readonly string[] {
    const before = this.keys.get(id);
    const age = { id, createRevision: kv.createRevision };
    if (this.#oldestForgotten !== undefined) {
      this.isOutdated ||= sizeOf(kv) < sizeOf(before) || id === this.#oldestForgotten.id;
      if (compareAge(age, this.#oldestForgotten) >= 0) return [];
    }
    if (before === undefined) this.#byAge.add(age);
    this.keys.set(id, kv);
    this.#bytes += sizeOf(kv) - sizeOf(before);
    const forgotten: string[] = [];
    while (this.keys.size > this.#limits.maxKeys || this.#bytes > this.#limits.maxBytes) {
      const newest = this.#byAge.last as Age;
      this.excess ??= { count: this.keys.size, bytes: this.#bytes };
      this.#oldestForgotten = newest;
      this.#remove(newest.id);
      forgotten.push(newest.id);
    }
    return forgotten;
  }

  /** Returns whether the key was held. */
  delete(id: string): boolean {
    const wasHeld = this.#remove(id);
    if (this.#oldestForgotten !== undefined) this.isOutdated ||= wasHeld || id === this.#oldestForgotten.id;
    return wasHeld;
  }

  #remove(id: string): boolean {
    const kv = this.keys.get(id);
    if (kv === undefined) return false;
    this.#byAge.delete({ id, createRevision: kv.createRevision });
    this.#bytes -= sizeOf(kv);
    return this.keys.delete(id);
  }
}

function compareAge(a: Age, b: Age): number {
  return a.createRevision - b.createRevision || (a.id < b.id ? -1 : Number(a.id > b.id));
}

function sizeOf(kv: KeyValue | undefined): number {
  return kv === undefined ? 0 : kv.keyBytes.length + kv.value.length;
}
