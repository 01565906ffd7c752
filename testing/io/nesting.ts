/** Relates a tracked call to the tracked calls that its dependency makes, as a query builder does on a tracked pool. */
import { AsyncLocalStorage } from 'node:async_hooks';

export interface Nesting {
  /** How many inner calls have finished, and need virtual time to deliver their results. */
  undelivered: number;
  /** Called when that count returns to 0. */
  onDelivered?: () => void;
}

/** Belongs to the tracked call whose dependency is running. */
export const currentNesting: AsyncLocalStorage<Nesting | undefined> = new AsyncLocalStorage();
