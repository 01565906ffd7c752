/**
 * Distinguishes a restart from a surge deploy. While fewer workers run than expected, free items are reserved for
 * the missing workers. Each worker stores the expected number in its record, so the number outlives a deploy.
 */
import type { WorkerRecord } from '../../../../common/recipes/sets.ts';
import type { LeaseId } from '../../../core/ids.ts';

/** The running workers, from the newest to the oldest. */
export type Workers = ReadonlyMap<LeaseId, WorkerRecord>;

/** How long extra workers count as a surge, not as a scale-up. It is the default progress deadline of a Deployment. */
const SURGE_MS_MAX = 600_000;

/** Returns how long `running` workers must run without a join or leave, until they are the expected number. */
export function stableAfterMs(expected: number, running: number, rebalanceDelay: number): number {
  if (running === expected) return Infinity;
  return running > expected && expected > 0 ? Math.max(rebalanceDelay, SURGE_MS_MAX) : rebalanceDelay;
}

/**
 * Returns the expected number of workers for a worker that has just joined, or 0 if the set is new. `remembered` is the
 * number that the worker stored before it lost its lease, and `ownedCounts` has the number of items of each owner.
 */
export function inheritExpected(
  workers: Workers,
  ownedCounts: readonly number[],
  count: number,
  remembered: number | undefined,
): number {
  const stored = lowestExpected(workers);
  if (stored < Infinity) return stored;
  if (remembered !== undefined) return remembered;
  // Workers without `rebalanceDelay` store no number. The average share of the owners gives an estimate.
  const owned = ownedCounts.reduce((sum, one) => sum + one, 0);
  return owned === 0 ? 0 : Math.round((ownedCounts.length * count) / owned);
}

export function isMissingWorkers(workers: Workers): boolean {
  return workers.size < lowestExpected(workers);
}

/** Returns how many healthy items each worker may own by claiming before its `rebalanceDelay` has passed. */
export function earlyLimits(
  workers: Workers,
  { healthy, failing }: { readonly healthy: number; readonly failing: number },
): (worker: LeaseId) => number {
  // A worker whose items have failed must not fill the gap with those of a missing worker.
  const usualShare = Math.floor(healthy / lowestExpected(workers)) - failing;
  const limit = isMissingWorkers(workers) ? Math.max(1, usualShare) : healthy;
  // A worker that has stored no number does not claim by this rule, so the others leave no items for it.
  return (worker) => (workers.get(worker)?.expected === undefined ? 0 : limit);
}

/** A worker that was disconnected can store an outdated number. The lowest number reserves the fewest items. */
function lowestExpected(workers: Workers): number {
  return [...workers.values()].reduce((lowest, { expected = Infinity }) => Math.min(lowest, expected), Infinity);
}
