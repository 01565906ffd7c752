/** The stored form of a partition set: `partitions/NAME/workers/LEASE`, and the empty `partitions/NAME/owners/INDEX`. */
import { parseJsonObject, stringOrUndefined } from './fields.js';
import { PARTITIONS_LAYOUT } from './layouts.js';

export interface WorkerRecord {
  /** The name of the worker's client. */
  readonly name: string | undefined;
  /** The number of partitions. */
  readonly count: number;
  /** The last stable number of workers, or 0 in a new set. Absent without `rebalanceDelay`, and in 0.2.0. */
  readonly expected?: number | undefined;
  /** Set while the worker recovers from a lost lease. In the oldest worker, it reserves the free partitions. */
  readonly returning?: true | undefined;
  /** Set after a callback has exceeded its `progressTimeout`. The workers without the flag share the free partitions. */
  readonly stalled?: true | undefined;
}

export const PARTITIONS_MAX = 4_096;
/** The directories of the workers' and the owners' keys, relative to the prefix of the partition set. */
export const WORKERS = 'workers/';
export const OWNERS = 'owners/';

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

export function encodeWorker({ name, count, expected, returning, stalled }: WorkerRecord): string {
  return JSON.stringify({ name, count, expected, returning, stalled });
}

export function decodeWorker(text: string): WorkerRecord | undefined {
  const { name, count, expected, returning, stalled } = parseJsonObject(text);
  const isCount = typeof count === 'number' && Number.isInteger(count) && count >= 1 && count <= PARTITIONS_MAX;
  const hasExpected = typeof expected === 'number' && Number.isInteger(expected) && expected >= 0;
  if (!isCount) return undefined;
  return {
    name: stringOrUndefined(name),
    count,
    ...(hasExpected && { expected }),
    ...(returning === true && { returning }),
    ...(stalled === true && { stalled }),
  };
}
