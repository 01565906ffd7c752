/** The rules in which partition sets and work sets differ. */
import type { BackoffPolicy } from '../../../core/backoff.ts';

export interface SetPolicy {
  /** Whether a worker may run an item while its stalled callback for that item still runs. */
  readonly runsBesideStalled: boolean;
  /**
   * How long an item stays with its new worker after a stall has moved it. One stall does not prove that the former worker
   * is broken, so the time starts short, and doubles with each further move.
   */
  readonly stallPin: BackoffPolicy;
  /**
   * Whether a free, healthy item always waits for `rebalanceDelay` and for the worker that the plan names. Otherwise a new or
   * released item skips the delay, and any worker claims an overdue one.
   */
  readonly waitsForPlan: boolean;
  /** Whether a stopping worker releases each item when its callback returns, instead of all items with its lease. */
  readonly releasesEarly: boolean;
}

export const PARTITION_POLICY: SetPolicy = {
  runsBesideStalled: false,
  stallPin: { baseMs: 30_000, maxMs: 1_800_000 },
  waitsForPlan: true,
  releasesEarly: false,
};

export const WORK_SET_POLICY: SetPolicy = {
  runsBesideStalled: true,
  stallPin: { baseMs: 300_000, maxMs: 1_800_000 },
  waitsForPlan: false,
  releasesEarly: true,
};
