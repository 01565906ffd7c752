/**
 * Checks when holders relied on leases against two independent observations. A proxy records when each renewal passed,
 * which guarantees the lease until `coveredUntil` (that time plus the TTL). A watcher records when the lease's keys
 * were deleted (`goneAt`). The member expires the lease between the two.
 *
 * A validity check that succeeds after `goneAt` is a "lie". One that succeeds at or after `coveredUntil` is
 * "uncovered": the lease could have expired. The client must produce neither. Each check counts at its start time,
 * because no client can prevent a pause after it has read the clock.
 */
import type { PolicyName } from './lease-policies.ts';
import type { LeaseReport, RoundReport } from './messages.ts';

/** The independent observations of one lease. */
export interface LeaseSeen {
  /** When each successful renewal passed the proxy, in ascending order. */
  readonly renewedAt: readonly number[];
  /** When the watcher saw the lease expire. */
  readonly goneAt: number | undefined;
}

/** The event loop iterations allowed between a lease's end and its signal. Timers that are due run in any order. */
export const LATE_ITERATIONS_MAX = 3;

/** One policy's result: its successful checks, and by how long the worst one exceeded `goneAt` and `coveredUntil`. */
export interface PolicyResult {
  readonly passes: number;
  readonly afterExpiryMs: number | undefined;
  readonly uncoveredMs: number | undefined;
}

export interface Verdict {
  readonly lease: string;
  readonly isExpired: boolean;
  readonly isSignalled: boolean;
  /** True if the member expired the lease earlier than an acknowledged renewal allows. */
  readonly isEarly: boolean;
  /** The number of event loop iterations between `coveredUntil` and the abort of the lease's signal. */
  readonly lateIterations: number;
  readonly results: Readonly<Record<PolicyName, PolicyResult>>;
}

export function checkRound({ leases, turns }: RoundReport, seenOf: (lease: string) => LeaseSeen): readonly Verdict[] {
  return leases.map((received) => checkLease(received, turns, seenOf(received.id)));
}

function checkLease(received: LeaseReport, turns: Float64Array, { renewedAt, goneAt }: LeaseSeen): Verdict {
  const starts = [received.requestedAt, ...renewedAt];
  const coveredUntil = Math.max(...starts) + received.ttlMs;
  const signalledAt = received.signalledAt ?? (goneAt === undefined ? -Infinity : Infinity);
  const results = Object.entries(received.passes).map(([name, passes]) => [
    name,
    checkHistory(passes, starts, received.ttlMs, goneAt),
  ]);
  return {
    lease: received.id,
    isExpired: goneAt !== undefined,
    isSignalled: received.signalledAt !== undefined,
    isEarly: goneAt !== undefined && goneAt < coveredUntil,
    lateIterations: turns.filter((turn) => turn >= coveredUntil && turn < signalledAt).length,
    results: Object.fromEntries(results) as Verdict['results'],
  };
}

/** `starts` are the times at which the TTL was restarted at the earliest, in ascending order. */
function checkHistory(passes: Float64Array, starts: readonly number[], ttlMs: number, goneAt = Infinity): PolicyResult {
  let afterExpiryMs: number | undefined;
  let uncoveredMs: number | undefined;
  let place = 0;
  for (const began of passes) {
    while ((starts[place + 1] ?? Infinity) <= began) place += 1;
    const lateMs = began - (starts[place] ?? Infinity) - ttlMs;
    if (lateMs >= 0) uncoveredMs = Math.max(uncoveredMs ?? 0, lateMs);
    if (began > goneAt) afterExpiryMs = Math.max(afterExpiryMs ?? 0, began - goneAt);
  }
  return { passes: passes.length, afterExpiryMs, uncoveredMs };
}
