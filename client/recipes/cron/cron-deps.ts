/** The parts of the client that schedules depend on. */
import type { Leases } from '../../api/lease.js';
import type { Mutex } from '../locks/mutex.js';
import type { RecipeDeps } from '../runtime/range-mirror.js';
import type { Logger } from '../../lib/logger.js';
import type { RunningTasks } from '../runtime/running-tasks.js';

export interface CronDeps extends RecipeDeps {
  readonly leases: Pick<Leases, 'timeToLive'>;
  /** Returns the mutex that a cron run holds while it executes. */
  readonly lock: (name: string) => Mutex;
  /** True for Quorate members, and false for etcd, which has neither write deduplication nor native locks. */
  readonly isExactlyOnce: () => boolean;
  /** Estimates a member's wall clock in epoch milliseconds. Undefined until a member has reported its time. */
  readonly memberTime: () => number | undefined;
  readonly tasks: RunningTasks;
  readonly logger: Logger;
  /** The client's default call timeout. */
  readonly timeoutMs: number;
  /** The name of this process in run records. */
  readonly instance: string;
}
