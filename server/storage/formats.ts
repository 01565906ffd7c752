/**
 * The format versions of data directories and snapshots, and the migrations between them. A release reads all older
 * formats and rejects newer ones.
 *
 * Version 1 of both formats is what the build of commit ab26b6b wrote, before feature levels existed. Version 2 adds
 * the cluster's feature level, and a release rejects a level that it does not support. Version 2 is written from
 * feature level 1 on, so that builds without feature levels reject the data too.
 *
 * A format change is gated by a feature level like any other feature, because it rules out a downgrade.
 */
import type { Engine } from './engine/engine.ts';

const FIRST_FORMAT = 1;
const LEVEL_FORMAT = 2;

/** The newest snapshot format that this release reads. */
export const SNAPSHOT_FORMAT: number = LEVEL_FORMAT;

/**
 * Returns the oldest storage format version that can hold the data of a cluster at feature level `level`, Quorate's
 * counterpart of etcd's cluster version.
 */
export function formatAt(level: number): number {
  return level === 0 ? FIRST_FORMAT : LEVEL_FORMAT;
}

/**
 * The version of stored data: its storage format, and the cluster's feature level (the version of the command set). A
 * release may read the data only if it supports both.
 */
export interface StoreVersion {
  readonly format: number;
  /** The cluster's feature level, as last applied by this member. */
  readonly level: number;
}

/** Returns `version` itself if it already has the feature level. */
export function atLevel<Version extends StoreVersion>(version: Version, level: number): Version {
  return level <= version.level ? version : { ...version, level, format: Math.max(version.format, formatAt(level)) };
}

export interface Migration {
  /** The resulting format. The migration reads format `to - 1`. */
  readonly to: number;
  /** The migration runs only once the cluster's feature level (like etcd's cluster version) is at least this. */
  readonly level: number;
  /** Rewrites the stored data at startup. After a crash it runs again from the beginning, so it must be idempotent. */
  readonly run: (engine: Engine) => Promise<void>;
}

/** The migrations between store formats, oldest first. There are none yet; the first would produce format 3. */
export const MIGRATIONS: readonly Migration[] = [];

/** Returns the newest store format that a release with these migrations can read. */
export function newestFormat(migrations: readonly Migration[]): number {
  return migrations.at(-1)?.to ?? LEVEL_FORMAT;
}
