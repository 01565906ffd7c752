/** Recognizes the errors with which an outage, a pause or a lost lock, rather than a fault of the work, ends a callback. */
import type { Lease } from '../../api/lease.ts';
import type { ClientState } from '../../calls/caller.ts';
import { type Origin, originOf } from '../../core/error-origin.ts';
import { withCauses } from '../../core/lock-loss.ts';
import { isInGrace } from '../../core/outage-options.ts';
import { isQuorateError, isUnavailable } from '../../core/quorate-error.ts';
import { isStaleClaim } from '../../core/sql-state.ts';
import type { Cause } from '../../core/work-fate.ts';
import type { Clock } from '../../lib/clock.ts';
import type { PauseMonitor } from './pause-monitor.ts';

interface CauseDeps {
  readonly clock: Clock;
  readonly state: () => ClientState;
  readonly tasks: { readonly pauses: PauseMonitor };
}

/** Returns the causes that `error` carries. Its callback runs under `lease`, and started at the serial number `started`. */
export function carriedCauses(deps: CauseDeps, error: unknown, lease: Lease, started: number): readonly Cause[] {
  const isConnected = deps.state() === 'connected';
  const chain = withCauses(error);
  const hasTimedOutBehindHolder = chain.some((one) => isQuorateError(one) && one.timeoutReason === 'held');
  const aroseInside = (one: unknown, kind: Origin['kind']): boolean => {
    const origin = originOf(one);
    return origin?.kind === kind && started < origin.serial;
  };
  const precedesRecovery = (one: unknown): boolean => {
    const origin = originOf(one);
    return origin !== undefined && lease.renewalGaps.hasGapSince(origin.serial);
  };
  // Overload and the outage of another client do not count.
  const isOutage = (one: unknown): boolean => {
    if (!hasTimedOutBehindHolder && aroseInside(one, 'unavailable') && precedesRecovery(one)) return true;
    // After a disconnect, an outage grace can begin and end without a renewal gap.
    if (aroseInside(one, 'unavailable') && originOf(one)?.lease === lease.id) return true;
    if (aroseInside(one, 'lateRenewal')) return !isConnected;
    if (isConnected && !lease.isInGrace) return false;
    if (isInGrace(one)) return true;
    if (!isUnavailable(one)) return false;
    const isTimeoutWhileConnected = isConnected && one.code === 'DEADLINE_EXCEEDED';
    return !isTimeoutWhileConnected;
  };
  const isDueToPause = (one: unknown): boolean => {
    // The callback itself can delay each renewal, so this error must not be excused without a limit.
    if (aroseInside(one, 'lateRenewal')) return true;
    const origin = originOf(one);
    if (origin?.timeout === undefined || origin.serial < started) return false;
    return deps.tasks.pauses.explains(origin.timeout, deps.clock.now());
  };
  // A connected client learns of a loss from the cluster. Its stale token may be permanent, as after a loss of data.
  const isLoss = (one: unknown): boolean =>
    aroseInside(one, 'loss') || (!isConnected && (isQuorateError(one, 'FENCED') || isStaleClaim(one)));
  const causes: Cause[] = [];
  if (chain.some(isOutage)) causes.push('outage');
  if (chain.some(isDueToPause)) causes.push('pause');
  if (chain.some((one) => aroseInside(one, 'stealLoss'))) causes.push('stealLoss');
  else if (chain.some(isLoss)) causes.push('reportedLoss');
  return causes;
}
