/** Reads partitions, which are stored as `partitions/NAME/workers/LEASE` and `partitions/NAME/owners/INDEX`. */
import { PARTITIONS_LAYOUT } from '../../common/recipes/layouts.ts';
import { parseOwnerKey, partitionsPrefix } from '../../common/recipes/partitions.ts';
import { OWNERS } from '../../common/recipes/sets.ts';
import type { Recipe } from './recipes.ts';
import { readSetKeys, type SetWorker } from './sets.ts';
import { readRememberedProblems } from './stuck.ts';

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
  /** The number of partitions that the oldest worker uses, or that the last one used when it died. Otherwise 0. */
  readonly count: number;
  /** The workers, oldest first. */
  readonly workers: readonly PartitionWorker[];
  readonly unowned: readonly number[];
  /** Partitions that have stalled or keep failing, and have not recovered yet. */
  readonly failing: readonly number[];
  /** The newest error of the partitions that keep failing, after the number of its partition. */
  readonly lastError: string | undefined;
  /** Partitions whose owner key belongs to no worker. No worker claims them until they are released. */
  readonly orphaned: readonly OwnedPartition[];
  /** True if the set has more keys than were read. */
  readonly isTruncated: boolean;
}

export const partitionSets: Recipe<PartitionSetInfo> = {
  noun: 'partition set',
  missingNote: ', or it has no workers left',
  ...PARTITIONS_LAYOUT,
  remembered: (admin) => readRememberedProblems(admin, 'partitions'),
  async read(scope, name) {
    const prefix = partitionsPrefix(name);
    const [{ workers, owners: ownersById, failures, isTruncated }, problems] = await Promise.all([
      readSetKeys(scope, prefix),
      readRememberedProblems(scope.admin, 'partitions', scope.namespace + prefix.slice(0, -1)),
    ]);
    const abandoned = problems.find(({ code }) => code === 'partitions-unowned');
    const reported = problems.find(({ code }) => code === 'partitions-failing');
    const owners = [...ownersById]
      .flatMap(([id, owner]) => {
        const index = parseOwnerKey(OWNERS + id);
        return index === undefined ? [] : [{ index, ...owner }];
      })
      .toSorted((a, b) => a.index - b.index);
    if (workers.length + owners.length + problems.length === 0) return undefined;
    const ownedBy = (wanted: SetWorker | undefined): readonly OwnedPartition[] =>
      owners.filter(({ worker }) => worker === wanted).map(({ index, token }) => ({ index, token }));
    const count = workers[0]?.count ?? abandoned?.count ?? 0;
    const indexes = Array.from({ length: count }, (_, index) => index);
    const hung = new Set(workers.flatMap((worker) => worker.hung ?? []));
    const stalled = indexes.filter((index) => failures.has(`${index}`) || hung.has(`${index}`));
    const failing = new Set([...stalled, ...(reported?.items ?? []).map((item) => Number(item.name))]);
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
      failing: [...failing].sort((a, b) => a - b),
      lastError: reported?.error,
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
