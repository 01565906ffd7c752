/**
 * Tracks a watch's progress, so that it resumes on another stream without gaps or duplicates. All events below `next`
 * have been delivered, and are dropped if a new stream sends them again.
 */
export class WatchPosition {
  /** Undefined for a watch without a start revision, until a member reports its current revision. */
  #next: number | undefined;

  #isKnown: boolean;

  /**
   * `from` is the start revision, or undefined for "now". Pass `isKnown` if the cluster is known to have reached
   * revision `from - 1`; otherwise `deliveredRevision` is 0 until a member confirms that.
   */
  constructor(from: number | undefined, isKnown = false) {
    this.#next = from;
    this.#isKnown = isKnown;
  }

  /** The revision up to which all events were delivered, or 0 if no member has confirmed a position yet. */
  get deliveredRevision(): number {
    return this.#isKnown && this.#next !== undefined ? this.#next - 1 : 0;
  }

  /** The start revision for a new stream, or undefined to start at the current revision. */
  get next(): number | undefined {
    return this.#next;
  }

  /** Records that a member created the watcher when its store was at `revision`. */
  began(revision: number): void {
    this.#next ??= revision + 1;
    // The member has reached the last revision before `#next`, which confirms that this revision exists in the cluster.
    if (revision >= this.#next - 1) this.#isKnown = true;
  }

  /** Returns whether the events of `revision` are still undelivered. A revision's events always arrive together. */
  isNew(revision: number): boolean {
    return revision >= (this.#next ?? 0);
  }

  /** Records that all events up to and including `revision` were delivered. */
  advanceTo(revision: number): void {
    if (revision < (this.#next ?? 0)) return;
    this.#next = revision + 1;
    this.#isKnown = true;
  }

  /** Restarts the watch after `revision`, because the cluster was restored or rebuilt. */
  resetHistory(revision: number): void {
    this.#next = revision + 1;
    this.#isKnown = true;
  }

  /** Skips ahead to the compaction revision. Undelivered events before it are lost. */
  compactedTo(revision: number): void {
    if (revision > (this.#next ?? 0)) this.#next = revision;
  }
}
