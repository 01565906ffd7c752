/**
 * The disk IDs of a cluster's initial members, and the first revision that is derived from them.
 *
 * If all members lose their disks at once, they bootstrap the cluster again. Clients may still know revisions and
 * fencing tokens of the lost cluster, which must never be issued twice. A disk ID can therefore include its creation
 * time, and the new cluster starts its counters at a number that is derived from the newest disk.
 */
import type { NodeId } from '../../raft/types.ts';

/** The random ID that each initial member gave its data directory at bootstrap, by member ID. */
export type BootstrapDisks = ReadonlyMap<NodeId, string>;

/**
 * A new cluster's first revision, as in etcd. If the data directory IDs of all initial members include a creation time,
 * the first revision is derived from the newest of those times instead.
 */
export const FIRST_NUMBER = 1;

const ORIGIN_MS = Date.UTC(2026, 0);
/**
 * A cluster that replaces a lost one must not reuse its revisions and fencing tokens, so both start at this number
 * times the milliseconds from ORIGIN_MS to bootstrap. No cluster uses them up faster: 10,000 locks per second that
 * reserve 256 tokens each use 2,560 per millisecond. The safe integers run out in 2097.
 */
const NUMBERS_PER_MS = 4_000;
/**
 * A new cluster's first revision and fencing token grow with the date, but stay this far below MAX_SAFE_INTEGER. The
 * cap applies if the clock shows a date after 2088, and leaves 14 years of numbers at the highest rate.
 */
const NUMBERS_LEFT_MIN = 2 ** 50;

/** Lua's JSON library rounds numbers to 14 digits. */
export const SMALL_REVISION_MAX = 10 ** 14 - 1;
/** With `--small-revisions`, the first revision grows this much per millisecond. Unlike tokens, a write uses only one. */
const SMALL_REVISIONS_PER_MS = 100;
/** The cap of a small first revision, reached in 2054. It leaves 10^13 revisions of 14 digits. */
const SMALL_FIRST_REVISION_MAX = 9 * 10 ** 13;
/** Precedes the creation time in the disk ID of a member with `--small-revisions`. */
const SMALL_MARK = '+small';

/** Begins every new disk ID. A cluster with a stored disk ID that lacks it has the cluster ID that its flags give. */
export const SEED_MARK = 'seed-';

/** Returns whether the cluster ID derives from these disk IDs. */
export function seedsClusterId(bootstrapDisks: BootstrapDisks): boolean {
  return bootstrapDisks.size > 0 && [...bootstrapDisks.values()].every((disk) => disk.startsWith(SEED_MARK));
}

/** Returns a disk ID that consists of the unique `name`, the member's `--small-revisions` and the creation time. */
export function datedDisk(name: string, createdMs: number, smallRevisions = false): string {
  return `${name}${smallRevisions ? SMALL_MARK : ''}@${Math.max(0, createdMs)}`;
}

/** Returns the creation time in a disk ID, or undefined if it has none. */
function createdMsOf(disk: string): number | undefined {
  const digits = /@(\d{1,16})$/.exec(disk)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

export function isDated(disk: string): boolean {
  return createdMsOf(disk) !== undefined;
}

/**
 * Returns a new cluster's first fencing token, derived from the creation times in the initial members' disk IDs.
 * All members that know the same IDs compute the same number.
 */
export function firstNumberOf(bootstrapDisks: BootstrapDisks): number {
  const made = [...bootstrapDisks.values()].map(createdMsOf);
  const newest = Math.max(...made.map((ms) => ms ?? Infinity));
  if (!Number.isFinite(newest)) return FIRST_NUMBER;
  return numberAt(newest);
}

/** Returns whether all initial members requested small revisions. */
function hasSmallRevisions(bootstrapDisks: BootstrapDisks): boolean {
  return bootstrapDisks.size > 0 && [...bootstrapDisks.values()].every((disk) => disk.includes(`${SMALL_MARK}@`));
}

/** Returns a new cluster's first revision. Like `firstNumberOf`, it depends only on the disk IDs. */
export function firstRevisionOf(bootstrapDisks: BootstrapDisks): number {
  const number = firstNumberOf(bootstrapDisks);
  return hasSmallRevisions(bootstrapDisks) ? smallRevisionOf(number) : number;
}

/** Scales a result of `numberAt` down to at most 14 digits. */
export function smallRevisionOf(number: number): number {
  return Math.min(Math.ceil(number / (NUMBERS_PER_MS / SMALL_REVISIONS_PER_MS)), SMALL_FIRST_REVISION_MAX);
}

/**
 * Returns the first revision and fencing token for a cluster created at Unix time `ms`. It exceeds all that an earlier
 * cluster had issued by then, unless that cluster's clock was ahead.
 */
export function numberAt(ms: number): number {
  const number = (ms - ORIGIN_MS) * NUMBERS_PER_MS;
  return Math.min(Math.max(FIRST_NUMBER, number), Number.MAX_SAFE_INTEGER - NUMBERS_LEFT_MIN);
}

export function areSameDisks(a: BootstrapDisks, b: BootstrapDisks): boolean {
  return a.size === b.size && [...a].every(([id, disk]) => b.get(id) === disk);
}
