/** The stored form of a partition set. Its items are named by their numbers, and `sets.ts` describes the keys. */
import { PARTITIONS_LAYOUT } from './layouts.ts';
import { OWNERS, PARTITIONS_MAX } from './sets.ts';

export function partitionsPrefix(name: string): string {
  return `${PARTITIONS_LAYOUT.directory}${name}/`;
}

export function ownerKey(name: string, index: number): string {
  return `${partitionsPrefix(name)}${OWNERS}${index}`;
}

/** Returns the partition index in an owner key, which is relative to the prefix of the partition set. */
export function parseOwnerKey(key: string): number | undefined {
  const index = Number(/^owners\/(0|[1-9]\d*)$/.exec(key)?.[1]);
  return index < PARTITIONS_MAX ? index : undefined;
}
