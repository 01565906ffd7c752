/** Checks a partition set. Its keys are described in client/recipes/partitions/records.ts. */
import type { ByteString } from '../../lib/bytes.js';
import { fieldsOf, keysUnder, type Problem, STUCK_MS, type WorkState } from './work-state.js';

const PARTITIONS_MAX = 4_096;
/** How long workers may reserve partitions for a missing worker. The member does not know their `rebalanceDelay`. */
const RESERVED_MS = 300_000;

export function isPartitionCount(count: unknown): count is number {
  return typeof count === 'number' && Number.isInteger(count) && count >= 1 && count <= PARTITIONS_MAX;
}

/** Checks a set that has workers. `AbandonedSets` reports a set whose workers have all died. */
export function checkPartitions(state: WorkState, prefix: ByteString): readonly Problem[] {
  const workers = keysUnder(state, `${prefix}workers/`, PARTITIONS_MAX).filter(({ lease }) => lease !== 0n);
  const [oldest] = workers.toSorted((a, b) => a.createRevision - b.createRevision);
  const { count, expected } = fieldsOf(oldest?.value);
  if (oldest === undefined || !isPartitionCount(count)) return [];
  const leases = new Set(workers.map(({ lease }) => lease));
  const graceMs = typeof expected === 'number' && workers.length < expected ? RESERVED_MS : STUCK_MS;
  const { keys } = state.machine.keyIndex;
  const ages: number[] = [];
  for (let index = 0; index < count; index += 1) {
    const owner = keys.get(`${prefix}owners/${index}`);
    if (owner?.live !== undefined && leases.has(owner.live.lease)) continue;
    const ageMs = state.ageOf(Math.max(owner?.modRevision ?? 0, oldest.createRevision));
    if (ageMs >= graceMs) ages.push(ageMs);
  }
  return ages.length === 0
    ? []
    : [{ code: 'partitions-unowned', count: ages.length, ageMs: ages.reduce((a, b) => Math.max(a, b)) }];
}
