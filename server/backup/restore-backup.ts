/**
 * Restores a backup into a member's data directory. If the restore runs on several members, only one copy is used: the
 * others are discarded at the first start (bootstrap/restored-cluster.ts), so the members' states cannot differ.
 */
import { createHash, randomBytes } from 'node:crypto';
import { type FileHandle, rm } from 'node:fs/promises';
import { ConfigError, type ServerConfig } from '../config/config.js';
import { heapLimitBytes } from '../host/heap-limit.js';
import type { Clock } from '../lib/clock.js';
import { nodeSecrets } from '../secrets/node-secrets.js';
import { LeasedKeys } from '../state/lease/leased-keys.js';
import { LAST_RESERVED } from '../state/model/caller.js';
import type { MemberRecord } from '../state/model/result.js';
import { chooseEngine, createEngine, thisHost } from '../storage/choose-engine.js';
import { IDENTITY_BYTES_MAX, openDataDirectory } from '../storage/data-dir/data-directory.js';
import {
  hexId,
  type MemberIdentity,
  type PendingRestore,
  readIdentity,
  RESTORE_ID_PREFIX,
} from '../storage/data-dir/identity.js';
import { openBackupFile } from '../storage/etcd-snapshot/backup-file.js';
import type { BoltReader } from '../storage/etcd-snapshot/bolt-reader.js';
import type { RestoredState } from '../storage/etcd-snapshot/restored-state.js';
import { HeapEstimate } from './heap-estimate.js';
import { replaceData } from './replace-data.js';
import type { RestoreArgs } from './restore-args.js';
import { restoreMember, type RestoreMemberOptions } from './restore-member.js';
import { refuseRunningPeers } from './running-peers.js';

/** The buckets that are equal on all members of a cluster at one revision. */
const REPLICATED_BUCKETS = ['key', 'lease', 'auth', 'authUsers', 'authRoles', 'quorate'];
/** The room for the member list in the identity file. The rest is for its other fields and the indentation. */
const PENDING_BYTES_MAX = (IDENTITY_BYTES_MAX * 3) / 4;

export interface RestoreJob extends Pick<RestoreArgs, 'isChecked' | 'replaces' | 'bumpRevision'> {
  readonly config: ServerConfig;
  readonly clock: Pick<Clock, 'wallTime'>;
  /** Opens the backup. It may use the volume of `directory` for a temporary copy. */
  readonly openInput: (directory: string) => Promise<FileHandle>;
  /** Runs before the data directory is written. It may return a check of the restored data. */
  readonly inspect?: (backup: BoltReader) => Promise<RestoreMemberOptions['verify']>;
}

/** Runs the restore, and returns the lines of its summary. */
export async function restoreBackup(job: RestoreJob): Promise<readonly string[]> {
  if (!job.replaces) return restoreTo(job.config.dataDir, job);
  await refuseRunningPeers(job.config);
  const { result, formerData } = await replaceData(job.config, (staging) => restoreTo(staging, job));
  return formerData === undefined ? result : [...result, `the former data is in ${formerData}`];
}

async function restoreTo(path: string, job: RestoreJob): Promise<readonly string[]> {
  const { config, isChecked, bumpRevision, clock } = job;
  const opened = await openBackupFile(await job.openInput(path), { isChecked });
  try {
    const { backup } = opened;
    const verify = await job.inspect?.(backup);
    const pendingRestore = pendingRestoreOf(job, backup);
    const directory = await openDataDirectory(path);
    const made = await readIdentity(directory.identityFile);
    const { engine: name } = chooseEngine(config.storageEngine, made?.engine, thisHost());
    const location = directory.engineLocation(name);
    const identity = { clusterId: newId(), memberId: newId() };
    const leased = new LeasedKeys();
    const heap = new HeapEstimate();
    const restored = await restoreMember({
      newEngine: () => createEngine(name, location, { isBulkLoad: true }),
      identityFile: directory.identityFile,
      identity,
      clear: () => rm(location, { recursive: true, force: true }),
      backup,
      onWrite: (write) => heap.add(write),
      verify,
      pendingRestore,
      members: membersOf(config, identity),
      nowMs: clock.wallTime(),
      newKey: () => nodeSecrets.newKey(),
      attachLease: (key, lease) => leased.attach(key, lease),
      lastReservedId: LAST_RESERVED,
      ...(bumpRevision !== undefined && { bumpRevision }),
    });
    return [
      ...summaryOf(restored, heap, config, identity),
      ...(pendingRestore === undefined ? [] : pendingSummary(pendingRestore)),
    ];
  } finally {
    await opened.close();
  }
}

/** Returns undefined for a single member, and for the pods of a StatefulSet, which join with empty volumes. */
function pendingRestoreOf({ config, bumpRevision }: RestoreJob, backup: BoltReader): PendingRestore | undefined {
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

/** Returns a random cluster or member id. It is never 0, which means "none". */
function newId(): bigint {
  return randomBytes(8).readBigUInt64BE() | 1n;
}

/**
 * Returns the member list of the restored cluster. The other members of `--initial-cluster` are recorded as removed, so
 * that when they start with empty disks they join this cluster instead of bootstrapping another.
 */
function membersOf({ name, initialCluster, initialAdvertisePeerUrls }: ServerConfig, { memberId }: MemberIdentity) {
  const others = initialCluster.filter((member) => member.name !== name);
  const peerUrls = initialAdvertisePeerUrls.map(({ url }) => url);
  return [
    { id: memberId, name, peerUrls, clientUrls: [] },
    ...others.map((other): MemberRecord => ({ ...other, clientUrls: [], isRemoved: true })),
  ];
}

function summaryOf(
  { revision, found, warnings }: RestoredState,
  heap: HeapEstimate,
  { name, dataDir }: ServerConfig,
  { clusterId, memberId }: MemberIdentity,
): readonly string[] {
  const { revisions, leases, users, locks } = found;
  return [
    `restored revision ${found.revision}: ${revisions} key revisions, ${leases} leases, ${users} users, ${locks} locks`,
    ...heap.describe(heapLimitBytes()),
    ...warnings,
    `${dataDir} holds member ${hexId(memberId)} "${name}" of the new cluster ${hexId(clusterId)}, which continues after revision ${revision}`,
    `start it with the same --name and --data-dir; other members join it with empty data directories, or after the same restore`,
  ];
}

function pendingSummary({ name, others, restoreId }: PendingRestore): readonly string[] {
  const before = others.filter((other) => other.name < name).map((other) => `"${other.name}"`);
  const waiting = [
    `"${name}" first waits for ${before.join(', ')} to start, restored or empty. If one of them was restored, "${name}" joins its cluster instead`,
    'to start the cluster without them, restore again with an --initial-cluster that omits them',
  ];
  return [...(before.length > 0 ? waiting : []), `this ID must be equal on all members that restore: ${restoreId}`];
}
