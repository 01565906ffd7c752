/** Interns Raft logs, so that equal logs are the same object. */
import { describeEntry } from '../../../server/raft/describe.ts';
import type { Entry, Term } from '../../../../server/raft/types.ts';

export interface Log {
  readonly number: number;
  /** Element i is the term of log index i + 1. */
  readonly terms: readonly Term[];
  /** Each entry's term, index and content as a string. */
  readonly entries: readonly string[];
}

/** An upper bound on the number of distinct logs in one search. */
const LOGS_MAX = 2 ** 24;

export class Logs {
  readonly #logs = new Map<string, Log>();
  readonly #matches = new Map<number, boolean>();

  keep(entries: readonly Entry[]): Log {
    const texts = entries.map(describeEntry);
    const key = texts.join(', ');
    const known = this.#logs.get(key);
    if (known !== undefined) return known;
    const log = { number: this.#logs.size, terms: entries.map((entry) => entry.term), entries: texts };
    this.#logs.set(key, log);
    return log;
  }

  /**
   * Checks Log Matching (Raft §5.3): if both logs have an entry with the same index and term, they are equal up to it.
   */
  match(one: Log, other: Log): boolean {
    if (one === other) return true;
    const key = Math.min(one.number, other.number) * LOGS_MAX + Math.max(one.number, other.number);
    const known = this.#matches.get(key);
    if (known !== undefined) return known;
    const matches = doMatch(one, other);
    this.#matches.set(key, matches);
    return matches;
  }
}

function doMatch(one: Log, other: Log): boolean {
  let isCommon = false;
  for (let place = Math.min(one.terms.length, other.terms.length) - 1; place >= 0; place -= 1) {
    isCommon ||= one.terms[place] === other.terms[place];
    if (isCommon && one.entries[place] !== other.entries[place]) return false;
  }
  return true;
}
