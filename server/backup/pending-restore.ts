/** The record that a restore leaves for the member's first start, which decides whether to found or join the cluster. */
import { createHash } from 'node:crypto';
import { ConfigError, type ServerConfig } from '../config/config.js';
import { IDENTITY_BYTES_MAX } from '../storage/data-dir/data-directory.js';
import { type PendingRestore, RESTORE_ID_PREFIX } from '../storage/data-dir/identity.js';
import type { BoltReader } from '../storage/etcd-snapshot/bolt-reader.js';

/** The buckets that are equal on all members of a cluster at one revision. */
const REPLICATED_BUCKETS = ['key', 'lease', 'auth', 'authUsers', 'authRoles', 'quorate'];
/** The room for the member list in the identity file. The rest is for its other fields and the indentation. */
const PENDING_BYTES_MAX = (IDENTITY_BYTES_MAX * 3) / 4;

export interface PendingJob {
  readonly config: ServerConfig;
  readonly bumpRevision: number | undefined;
  /** Set by `--wait-for-majority`. */
  readonly waitsForMajority?: boolean;
  /** Set by `quorate import-etcd`. */
  readonly isImport?: boolean;
}

/** Returns undefined for a single member, and for the pods of a StatefulSet, which join with empty volumes. */
export function pendingRestoreOf({ config, bumpRevision }: PendingJob, backup: BoltReader): PendingRestore | undefined {
  const { initialCluster, joinsByItself, initialAdvertisePeerUrls } = config;
  if (joinsByItself || initialCluster.length === 1) return undefined;
  const pending = {
    name: config.name,
    peerUrls: initialAdvertisePeerUrls.map(({ url }) => url),
    restoreId: idOf(backup, JSON.stringify([bumpRevision, initialCluster.map(({ name }) => name).sort()])),
    others: initialCluster.filter(({ name }) => name !== config.name).map(({ name, peerUrls }) => ({ name, peerUrls })),
  };
  const bytes = Buffer.byteLength(JSON.stringify(pending, undefined, 2));
  if (bytes <= PENDING_BYTES_MAX) return pending;
  throw new ConfigError([`initial-cluster: needs ${bytes} bytes in identity.json, the limit is ${PENDING_BYTES_MAX}`]);
}

/** Hashes the backup's entries instead of its bytes, because the page layout of equal data differs between etcd members. */
function idOf(backup: BoltReader, options: string): string {
  const hash = createHash('sha256').update(options);
  for (const bucket of REPLICATED_BUCKETS) {
    hash.update(`\n${bucket}`);
    for (const elements of backup.entries(bucket)) {
      for (const { key, value } of elements) hash.update(` ${key.length} ${value.length} `).update(key).update(value);
    }
  }
  return `${RESTORE_ID_PREFIX}${hash.digest('hex')}`;
}

export function pendingSummary({ name, others, restoreId }: PendingRestore): readonly string[] {
  const before = others.filter((other) => other.name < name).map((other) => `"${other.name}"`);
  const waiting = [
    `"${name}" first waits for ${before.join(', ')} to start, restored or empty. If one of them was restored, "${name}" joins its cluster instead`,
    'to start the cluster without them, restore again with an --initial-cluster that omits them',
  ];
  return [...(before.length > 0 ? waiting : []), `this ID must be equal on all members that restore: ${restoreId}`];
}
