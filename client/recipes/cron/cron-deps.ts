/** The parts of the client that schedules depend on. */
import type { Mutex } from '../locks/mutex.ts';
import type { WorkDeps } from '../workers/worker.ts';

export interface CronDeps extends WorkDeps {
  /** Returns the mutex that a cron run holds while it executes. */
  readonly lock: (name: string) => Mutex;
  /** Estimates a member's wall clock in epoch milliseconds. Undefined until a member has reported its time. */
  readonly memberTime: () => number | undefined;
}
