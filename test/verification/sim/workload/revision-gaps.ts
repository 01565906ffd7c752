/**
 * Tracks gaps: revisions with no known writer, created by indeterminate or pending calls. Reading the store before and
 * after a gap identifies its writer, but only until the gap is compacted.
 */
import type { KeyValue, Operation, Outcome } from '../../checkers/operation.ts';

export class RevisionGaps {
  /** The revisions of acknowledged writes, and the mod revisions that reads returned. */
  readonly #known = new Set<number>();
  #highest: number;
  readonly #isKnown: (revision: number) => boolean;
  /** All gaps up to this revision have been handled. */
  #closedTo: number;

  /**
   * `isKnown` identifies revisions that the log explains, such as lease ends. `first` is the empty store's revision.
   */
  constructor(isKnown: (revision: number) => boolean = () => false, first = 1) {
    this.#isKnown = isKnown;
    this.#highest = first;
    this.#closedTo = first;
  }

  learn({ outcome }: Operation): void {
    if (outcome.kind !== 'ok') return;
    this.#highest = Math.max(this.#highest, outcome.revision);
    if (hasWritten(outcome)) this.#known.add(outcome.revision);
    for (const { modRevision } of shownBy(outcome)) this.#known.add(modRevision);
  }

  /** Returns the lowest open gap up to `revision`, and the revisions to read in order to resolve it. */
  next(revision = this.#highest): { readonly gap: number; readonly readAt: readonly number[] } | undefined {
    for (let gap = this.#closedTo + 1; gap <= revision; gap += 1) {
      if (!this.#known.has(gap) && !this.#isKnown(gap)) return { gap, readAt: [gap - 1, gap] };
    }
    return undefined;
  }

  /** Marks all gaps up to `revision` as read or no longer readable. */
  close(revision: number): void {
    this.#closedTo = Math.max(this.#closedTo, revision);
  }
}

function hasWritten({ answer }: Extract<Outcome, { kind: 'ok' }>): boolean {
  const results = answer.kind === 'txn' ? answer.results : [answer];
  return results.some((result) => result.kind === 'put' || (result.kind === 'deleteRange' && result.deleted > 0));
}

function shownBy({ answer }: Extract<Outcome, { kind: 'ok' }>): readonly KeyValue[] {
  const results = answer.kind === 'txn' ? answer.results : [answer];
  return results.flatMap((result) => (result.kind === 'range' ? result.kvs : []));
}
