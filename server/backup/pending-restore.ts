/** The record that a restore leaves for the member's first start, which decides whether to found or join the cluster. */
import { createHash } from 'node:crypto';
import { ConfigError, type ServerConfig } from '../config/config.ts';
import { IDENTITY_BYTES_MAX } from '../storage/data-dir/data-directory.ts';
import { type PendingRestore, RESTORE_ID_PREFIX } from '../storage/data-dir/identity.ts';
import type { BoltReader } from '../storage/etcd-snapshot/bolt-reader.ts';

/** The buckets that are equal on all members of a cluster at one revision. */
const REPLICATED_BUCKETS = ['key', 'lease', 'auth', 'authUsers', 'authRoles', 'quorate'];
/** The room for the member list in the identity file. A joining member stores the list twice, with indentation. */
const PENDING_BYTES_MAX = IDENTITY_BYTES_MAX / 4;

export interface PendingJob {
  readonly config: ServerConfig;
  readonly bumpRevision: number | undefined;
  /** False after `--wait-for-majority=false`. */
  readonly waitsForMajority: boolean;
  /** Set by `quorate import-etcd`. */
  readonly isImport?: boolean;
}

export function pendingRestoreOf(job: PendingJob, backup: BoltReader): PendingRestore {
  const { config, bumpRevision, waitsForMajority, isImport = false } = job;
  const { initialCluster, joinsByItself, initialAdvertisePeerUrls } = config;
  // Members that were each restored without --initial-cluster get one restore ID, so that they form one cluster.
  const names = initialCluster.length === 1 ? [] : initialCluster.map(({ name }) => name).sort();
  const lesserWait = joinsByItself || names.length === 0 ? 'none' : 'earlier';
  const pending: PendingRestore = {
    name: config.name,
    peerUrls: initialAdvertisePeerUrls.map(({ url }) => url),
    restoreId: computeRestoreId(
      backup,
      JSON.stringify([bumpRevision ?? (config.smallRevisions === true ? 'small' : null), names]),
    ),
    others: initialCluster.filter(({ name }) => name !== config.name).map(({ name, peerUrls }) => ({ name, peerUrls })),
    waitsFor: waitsForMajority ? 'majority' : lesserWait,
    isImport,
  };
  const bytes = Buffer.byteLength(JSON.stringify(pending, undefined, 2));
  if (bytes <= PENDING_BYTES_MAX) return pending;
  throw new ConfigError([`initial-cluster: needs ${bytes} bytes in identity.json, the limit is ${PENDING_BYTES_MAX}`]);
}

/** Hashes the backup's entries instead of its bytes, because the page layout of equal data differs between etcd members. */
function computeRestoreId(backup: BoltReader, options: string): string {
  const hash = createHash('sha256').update(options);
  for (const bucket of REPLICATED_BUCKETS) {
    hash.update(`\n${bucket}`);
    for (const elements of backup.entries(bucket)) {
      for (const { key, value } of elements) hash.update(` ${key.length} ${value.length} `).update(key).update(value);
    }
  }
  return `${RESTORE_ID_PREFIX}${hash.digest('hex')}`;
}

/** Returns the lines that describe what the first start waits for. */
export function pendingSummary({ name, others, restoreId, waitsFor }: PendingRestore): readonly string[] {
  if (others.length === 0)
    return waitsFor === 'majority'
      ? [`if the flags of its first start name other members, "${name}" waits for a majority of the members`]
      : [];
  const names = JSON.stringify([name, ...others.map((other) => other.name)].sort());
  return [
    waitsFor === 'majority'
      ? `"${name}" serves once a majority of ${names} runs with this backup, or all others run with empty data directories`
      : `warning: with --wait-for-majority=false, "${name}" may serve alone. Its cluster is provisional until a majority of ${names} has joined, and stops if they run another cluster`,
    `the cluster ID and revision above differ between members until they start. Only this ID must be equal on all members that restore: ${restoreId}`,
  ];
}
