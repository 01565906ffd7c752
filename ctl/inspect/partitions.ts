/** Reads and releases partitions, which are stored as `partitions/NAME/workers/LEASE` and `partitions/NAME/owners/INDEX`. */
import { clientNameOf, fieldsOf, readUnder, type Recipe, type Scope } from './recipes.js';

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

const COUNT_MAX = 4_096;
const OWNER_KEY = /^owners\/(0|[1-9]\d{0,3})$/;

export const partitionSets: Recipe<PartitionSetInfo> = {
  noun: 'partition set',
  directory: 'partitions/',
  keys: '(?:workers|owners)/[^/]+',
  async read(scope, name) {
    const { entries, more } = await readUnder(scope, `partitions/${name}/`);
    const owners = entries
      .map(({ key, modRevision: token, lease }) => ({
        index: Number(OWNER_KEY.exec(key.toString())?.[1]),
        token,
        lease,
      }))
      .filter(({ index }) => index < COUNT_MAX)
      .toSorted((a, b) => a.index - b.index);
    const records = entries
      .toSorted((a, b) => a.createRevision - b.createRevision)
      .flatMap((entry) => {
        const { key, value, lease } = entry;
        const { count } = fieldsOf(value);
        const isWorker = lease !== undefined && key.toString().startsWith('workers/');
        return isWorker && isCount(count) ? [{ name: clientNameOf(entry), lease, count }] : [];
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

function isCount(count: unknown): count is number {
  return typeof count === 'number' && Number.isInteger(count) && count >= 1 && count <= COUNT_MAX;
}

/** Deletes the owner key of a partition. Returns the fencing token that this ends, or undefined if there was no owner. */
export async function releasePartition(scope: Scope, name: string, index: number): Promise<number | undefined> {
  const { kv } = await scope.client();
  const { prev } = await kv.delete(`partitions/${name}/owners/${index}`, { prevKv: true });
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
