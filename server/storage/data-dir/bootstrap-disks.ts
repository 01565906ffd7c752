/**
 * What the founding members of a cluster call their disks, and the number after which that cluster counts. When the disks of all members
 * are lost at once, they found their cluster anew. Revisions and fencing tokens of the lost one are still known outside, and must never
 * come again: so the name of a disk can tell when it was made, and the cluster counts on from a number that follows from the newest.
 */
import type { NodeId } from '../../raft/types.js';

/** What each founding member has called its disk. */
export type Founders = ReadonlyMap<NodeId, string>;

/** Where etcd's clusters begin, and those whose disks do not all tell their time. */
export const FIRST_NUMBER = 1;

const ORIGIN_MS = Date.UTC(2026, 0);
/**
 * Faster than any cluster counts: ten thousand grants a second with 256 tokens each take 2,560 numbers in a millisecond. The numbers
 * come to the end of the safe integers in 2097.
 */
const NUMBERS_PER_MS = 4_000;
/** What a clock after 2088 leaves the cluster all the same: 14 years at that pace. */
const NUMBERS_LEFT_MIN = 2 ** 50;

/** `name` is unlike that of any other disk. */
export function datedDisk(name: string, madeMs: number): string {
  return `${name}@${Math.max(0, madeMs)}`;
}

/** Undefined: the disk does not tell. */
function madeMsOf(disk: string): number | undefined {
  const digits = /@(\d{1,16})$/.exec(disk)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

export function isDated(disk: string): boolean {
  return madeMsOf(disk) !== undefined;
}

/** The same on every member that knows the same disks. */
export function firstNumberOf(founders: Founders): number {
  const made = [...founders.values()].map(madeMsOf);
  const newest = Math.max(...made.map((ms) => ms ?? Infinity));
  if (!Number.isFinite(newest)) return FIRST_NUMBER;
  return numberAt(newest);
}

/** Above all that any cluster has counted by then, unless its clock was ahead. */
export function numberAt(ms: number): number {
  const number = (ms - ORIGIN_MS) * NUMBERS_PER_MS;
  return Math.min(Math.max(FIRST_NUMBER, number), Number.MAX_SAFE_INTEGER - NUMBERS_LEFT_MIN);
}

export function areSameFounders(a: Founders, b: Founders): boolean {
  return a.size === b.size && [...a].every(([id, disk]) => b.get(id) === disk);
}
