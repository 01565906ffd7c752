/** Decides which failures of an item are stored and logged. An item can fail for weeks, and each write adds history. */
import type { ItemFailure } from '../../../../common/recipes/sets.ts';

/** The first failures decide whether the item is a finding. */
const FIRST_FAILURES = 4;
/** How many failures a changed message waits for. The number grows, because a message may contain a time or a request ID. */
const CHANGE_GAP = { growth: 4, max: 128 } as const;

/** Follows one series of failures under one ownership. */
export class FailurePace {
  #last: ItemFailure | undefined;
  #changeGap = 1;

  /** Records a failure, and returns whether it is due. An unchanged one is due when the number of failures has doubled. */
  isDue(failure: ItemFailure): boolean {
    const last = this.#last;
    const { kind, failures, error } = failure;
    const isRepeated = last?.kind === 'error' && kind === 'error';
    if (isRepeated && failures > FIRST_FAILURES && failures < 2 * last.failures) {
      if (error === last.error || failures - last.failures < this.#changeGap) return false;
      this.#changeGap = Math.min(this.#changeGap * CHANGE_GAP.growth, CHANGE_GAP.max);
    }
    this.#last = failure;
    return true;
  }
}
