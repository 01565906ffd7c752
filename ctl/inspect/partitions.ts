/** Reads and releases partitions, which are stored as `partitions/NAME/workers/LEASE` and `partitions/NAME/owners/INDEX`. */
import { PARTITIONS_LAYOUT } from '#common/recipes/layouts.js';
import { ownerKey, parseOwnerKey, partitionsPrefix } from '#common/recipes/partitions.js';
import { decodeWorker, WORKERS } from '#common/recipes/sets.js';
import { readUnder, type Recipe, type Scope } from './recipes.js';

export interface OwnedPartition {
  readonly index: number;
  readonly token: number;
}

export interface PartitionWorker {
  /** The name of the worker's client. */
  readonly name: string | undefined;
  readonly lease: string;
  readonly partitions: readonly OwnedPartition[];
}

export interface PartitionSetInfo {
  readonly name: string;
  /** The number of partitions that the oldest worker uses, or 0 if there is no worker. */
  readonly count: number;
  /** The workers, oldest first. */
  readonly workers: readonly PartitionWorker[];
  readonly unowned: readonly number[];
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
    const { entries, more } = await readUnder(scope, partitionsPrefix(name));
    const owners = entries
      .flatMap(({ key, modRevision: token, lease }) => {
        const index = parseOwnerKey(key.toString());
        return index === undefined ? [] : [{ index, token, lease }];
      })
      .toSorted((a, b) => a.index - b.index);
    const records = entries
      .toSorted((a, b) => a.createRevision - b.createRevision)
      .flatMap(({ key, value, lease }) => {
        const record = key.toString().startsWith(WORKERS) ? decodeWorker(value.toString()) : undefined;
        return lease === undefined || record === undefined ? [] : [{ ...record, lease }];
      });
    if (records.length + owners.length === 0) return undefined;
    const ownedBy = (isOwner: (lease: string | undefined) => boolean): readonly OwnedPartition[] =>
      owners.filter(({ lease }) => isOwner(lease)).map(({ index, token }) => ({ index, token }));
    const count = records[0]?.count ?? 0;
    const taken = new Set(owners.map(({ index }) => index));
    return {
      name,
      count,
      workers: records.map(({ name: client, lease }) => ({
        name: client,
        lease,
        partitions: ownedBy((owner) => owner === lease),
      })),
      unowned: Array.from({ length: count }, (_, index) => index).filter((index) => !taken.has(index)),
      orphaned: ownedBy((owner) => records.every(({ lease }) => lease !== owner)),
      isTruncated: more,
    };
  },
};

/** Deletes the owner key of a partition. Returns the fencing token that this ends, or undefined if there was no owner. */
export async function releasePartition(scope: Scope, name: string, index: number): Promise<number | undefined> {
  const { kv } = await scope.client();
  const { prev } = await kv.delete(ownerKey(name, index), { prevKv: true });
  return prev?.[0]?.modRevision;
}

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
