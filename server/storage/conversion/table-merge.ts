/** A merging iterator over several table files and the WAL. It returns the newest entry of each key, in key order. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { engineLimits, type Pair } from '../engine/engine.ts';
import type { TableEntry } from './table-entries.ts';

/** The comparisons and entries between two turns of the event loop. Deleted keys cost time, but fill no page. */
const TURN_WORK_MAX = 10_000;

/** An input of the merge: entries in key order, at most one per key. */
export interface EntrySource {
  /** A lower bound on the keys of the source. */
  readonly firstKey: Buffer;
  /** Returns the next entries, or none at the end. */
  next(): Promise<readonly TableEntry[]>;
  close(): Promise<void>;
}

interface Run {
  readonly cursor: EntrySource;
  entries: readonly TableEntry[];
  /** The index of the next entry in `entries`. At the end of the array, more must be read from the cursor. */
  position: number;
  /** A lower bound on the keys that this input of the merge has yet to return. */
  key: Buffer;
}

export class TableMerge {
  readonly #runs: Run[];
  #lastKey: Buffer | undefined;
  #turnWork = 0;

  /** Takes ownership of the cursors. */
  constructor(cursors: readonly EntrySource[]) {
    this.#runs = cursors.map((cursor) => ({ cursor, entries: [], position: 0, key: cursor.firstKey }));
  }

  async next(maxEntries: number): Promise<readonly Pair[]> {
    const pairs: Pair[] = [];
    let bytes = 0;
    while (pairs.length < maxEntries && bytes < engineLimits.iterateBytesTarget) {
      this.#turnWork += this.#runs.length;
      if (this.#turnWork > TURN_WORK_MAX) {
        this.#turnWork = 0;
        await nextTurn();
      }
      const [run, following] = this.#runs.sort(inOrder);
      if (run === undefined) break;
      if (run.position === run.entries.length) await this.#refill(run);
      else bytes += this.#take(run, following?.key, pairs, maxEntries, engineLimits.iterateBytesTarget - bytes);
    }
    return pairs;
  }

  async close(): Promise<void> {
    await Promise.all(this.#runs.map(({ cursor }) => cursor.close()));
  }

  async #refill(run: Run): Promise<void> {
    run.entries = await run.cursor.next();
    this.#turnWork += run.entries.length;
    run.position = 0;
    run.key = run.entries[0]?.key ?? run.key;
    if (run.entries.length > 0) return;
    this.#runs.splice(this.#runs.indexOf(run), 1);
    await run.cursor.close();
  }

  /**
   * Moves entries from `run`, one sorted input of the merge, to `pairs`: its next entry, and the following ones whose
   * keys are below `limit`. Stops at `maxEntries` pairs or `maxBytes` bytes, and returns the bytes moved.
   */
  #take(run: Run, limit: Buffer | undefined, pairs: Pair[], maxEntries: number, maxBytes: number): number {
    const { entries } = run;
    const isAllBefore = limit === undefined || (entries.at(-1) as TableEntry).key.compare(limit) < 0;
    const first = run.position;
    let bytes = 0;
    for (; run.position < entries.length && pairs.length < maxEntries && bytes < maxBytes; run.position += 1) {
      const { key, value } = entries[run.position] as TableEntry;
      if (run.position === first) {
        // Skip the entry if a newer version of this key came from another source.
        if (this.#lastKey?.equals(key) === true) continue;
      } else if (!isAllBefore && key.compare(limit) >= 0) break;
      if (value === undefined) continue;
      pairs.push([key, value]);
      bytes += key.length + value.length;
    }
    this.#lastKey = entries[run.position - 1]?.key;
    run.key = entries[run.position]?.key ?? run.key;
    return bytes;
  }
}

/**
 * Orders the inputs of a merge by their next key. For equal keys, an input that has no entry buffered yet comes first,
 * then the input whose entry has the highest sequence number.
 */
function inOrder(a: Run, b: Run): number {
  return a.key.compare(b.key) || newestOf(b) - newestOf(a);
}

function newestOf({ entries, position }: Run): number {
  return entries[position]?.operation ?? Infinity;
}
