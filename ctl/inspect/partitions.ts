/** Reads partitions, which are stored as `partitions/NAME/workers/LEASE` and `partitions/NAME/owners/INDEX`. */
import { PARTITIONS_LAYOUT } from '../../common/recipes/layouts.ts';
import { parseOwnerKey, partitionsPrefix } from '../../common/recipes/partitions.ts';
import { OWNERS } from '../../common/recipes/sets.ts';
import type { Recipe } from './recipes.ts';
import { readSetKeys, type SetWorker } from './sets.ts';

export interface OwnedPartition {
  readonly index: number;
  readonly token: number;
}

export interface PartitionWorker {
  /** The name of the worker's client. */
  readonly name: string | undefined;
  readonly lease: string;
  readonly isSuspect: boolean;
  readonly partitions: readonly OwnedPartition[];
}

export interface PartitionSetInfo {
  readonly name: string;
  /** The number of partitions that the oldest worker uses, or 0 if there is no worker. */
  readonly count: number;
  /** The workers, oldest first. */
  readonly workers: readonly PartitionWorker[];
  readonly unowned: readonly number[];
  /** Partitions that have stalled, and have not recovered yet. */
  readonly failing: readonly number[];
  /** Partitions whose owner key belongs to no worker. No worker claims them until they are released. */
  readonly orphaned: readonly OwnedPartition[];
  /** True if the set has more keys than were read. */
  readonly isTruncated: boolean;
}

export const partitionSets: Recipe<PartitionSetInfo> = {
  noun: 'partition set',
  missingNote: ', or it has no workers left',
  ...PARTITIONS_LAYOUT,
  async read(scope, name) {
    const { workers, owners: ownersById, failures, isTruncated } = await readSetKeys(scope, partitionsPrefix(name));
    const owners = [...ownersById]
      .flatMap(([id, owner]) => {
        const index = parseOwnerKey(OWNERS + id);
        return index === undefined ? [] : [{ index, ...owner }];
      })
      .toSorted((a, b) => a.index - b.index);
    if (workers.length + owners.length === 0) return undefined;
    const ownedBy = (wanted: SetWorker | undefined): readonly OwnedPartition[] =>
      owners.filter(({ worker }) => worker === wanted).map(({ index, token }) => ({ index, token }));
    const count = workers[0]?.count ?? 0;
    const indexes = Array.from({ length: count }, (_, index) => index);
    const hung = new Set(workers.flatMap((worker) => worker.hung ?? []));
    const taken = new Set(owners.map(({ index }) => index));
    return {
      name,
      count,
      workers: workers.map((worker) => ({
        name: worker.name,
        lease: worker.lease,
        isSuspect: worker.isSuspect,
        partitions: ownedBy(worker),
      })),
      unowned: indexes.filter((index) => !taken.has(index)),
      failing: indexes.filter((index) => failures.has(`${index}`) || hung.has(`${index}`)),
      orphaned: ownedBy(undefined),
      isTruncated,
    };
  },
};

/** Formats ascending numbers as `0-3, 7`. */
export function rangesText(indexes: readonly number[]): string {
  const ranges: { readonly first: number; last: number }[] = [];
  for (const index of indexes) {
    const range = ranges.at(-1);
    if (range?.last === index - 1) range.last = index;
    else ranges.push({ first: index, last: index });
  }
  return ranges.map(({ first, last }) => (first === last ? first : `${first}-${last}`)).join(', ') || 'none';
}
