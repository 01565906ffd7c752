/** The terms of all entries that any member has ever considered committed. The list is append-only. */
import type { LogIndex, Term } from '../../../../server/raft/types.ts';

export class Committed {
  /** The term of the entry at each index. */
  readonly #terms: Term[] = [0];
  /** For each index, the current term of the member that first considered it committed. */
  readonly #inTerms: Term[] = [0];
  /** For each index, when a member first considered it committed, in true ms. */
  readonly #atMs: number[] = [0];
  readonly #nowMs: () => number;

  /** The log of the new cluster starts after index `first`. */
  constructor(nowMs: () => number, first: LogIndex) {
    this.#nowMs = nowMs;
    while (this.index < first) this.add(0, 0);
  }

  get index(): LogIndex {
    return this.#terms.length - 1;
  }

  termAt(index: LogIndex): Term | undefined {
    return this.#terms[index];
  }

  inTermAt(index: LogIndex): Term | undefined {
    return this.#inTerms[index];
  }

  knownAtMs(index: LogIndex): number | undefined {
    return this.#atMs[index];
  }

  /** Appends the next index. `term` is the entry's term, and `inTerm` is the term in which it was committed. */
  add(term: Term, inTerm: Term): void {
    this.#terms.push(term);
    this.#inTerms.push(inTerm);
    this.#atMs.push(this.#nowMs());
  }
}
