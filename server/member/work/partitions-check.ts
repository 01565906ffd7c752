/** Checks a partition set for partitions without an owner. */
import { ownerKey } from '../../../common/recipes/partitions.ts';
import { decodeWorker, PARTITIONS_MAX, WORKERS } from '../../../common/recipes/sets.ts';
import type { RecipeObject } from '../recipe-index.ts';
import { keysUnder, type Problem, recordOf, STUCK_MS, type WorkState } from './work-state.ts';

/** How long workers may reserve partitions for a missing worker. The member does not know their `rebalanceDelay`. */
const RESERVED_MS = 300_000;

/** Checks a set that has workers. `AbandonedSets` reports a set whose workers have all died. */
export function checkPartitions(state: WorkState, { namespace, name, prefix }: RecipeObject): readonly Problem[] {
  const workers = keysUnder(state, prefix + WORKERS, PARTITIONS_MAX).filter(({ lease }) => lease !== 0n);
  const [oldest] = workers.toSorted((a, b) => a.createRevision - b.createRevision);
  const { count, expected = 0 } = decodeWorker(recordOf(oldest)) ?? {};
  if (oldest === undefined || count === undefined) return [];
  const leases = new Set(workers.map(({ lease }) => lease));
  const graceMs = workers.length < expected ? RESERVED_MS : STUCK_MS;
  const { keys } = state.machine.keyIndex;
  const ages: number[] = [];
  for (let index = 0; index < count; index += 1) {
    const owner = keys.get(namespace + ownerKey(name, index));
    if (owner?.live !== undefined && leases.has(owner.live.lease)) continue;
    const ageMs = state.ageOf(Math.max(owner?.modRevision ?? 0, oldest.createRevision));
    if (ageMs >= graceMs) ages.push(ageMs);
  }
  return ages.length === 0
    ? []
    : [{ code: 'partitions-unowned', count: ages.length, ageMs: ages.reduce((a, b) => Math.max(a, b)) }];
}
