/**
 * Where a watch stands, so that it can go on elsewhere with no gap and no repeat. Everything below `next` has been told;
 * whatever a new stream brings from below is dropped.
 */
export class WatchPosition {
  /** Undefined: from now on, and no stream has said yet when that was. */
  #next: number | undefined;

  #isKnown: boolean;

  /** `from`: the first revision of interest; undefined: whatever comes. `isKnown`: the cluster has told what was before. */
  constructor(from: number | undefined, isKnown = false) {
    this.#next = from;
    this.#isKnown = isKnown;
  }

  /** Up to where the cluster has told everything. 0: nothing was told yet. */
  get deliveredRevision(): number {
    return this.#isKnown && this.#next !== undefined ? this.#next - 1 : 0;
  }

  /** The first revision that a new stream is asked for; undefined: whatever comes. */
  get next(): number | undefined {
    return this.#next;
  }

  /** A stream began when the store stood at `revision`. */
  began(revision: number): void {
    this.#next ??= revision + 1;
    // The store has got that far: what comes from there on goes on this history.
    if (revision >= this.#next - 1) this.#isKnown = true;
  }

  /** Whether an event of `revision` is news. All events of one revision come together, so they are news together. */
  isNew(revision: number): boolean {
    return revision >= (this.#next ?? 0);
  }

  /** Everything up to and with `revision` has been told. */
  advanceTo(revision: number): void {
    if (revision < (this.#next ?? 0)) return;
    this.#next = revision + 1;
    this.#isKnown = true;
  }

  /** The history is another one, and goes on after `revision`. */
  beginAnew(revision: number): void {
    this.#next = revision + 1;
    this.#isKnown = true;
  }

  /** History begins at `revision` now: what lay between is lost. */
  compactedTo(revision: number): void {
    if (revision > (this.#next ?? 0)) this.#next = revision;
  }
}
