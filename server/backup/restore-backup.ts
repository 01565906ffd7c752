/**
 * Restores a backup into a member's data directory. If the restore runs on every member, only the first member stores
 * the state and chooses the IDs and counters. The others copy all of that from it, so their states cannot differ.
 */
import { createHash, randomBytes } from 'node:crypto';
import { type FileHandle, rm } from 'node:fs/promises';
import type { InitialMember, ServerConfig } from '../config/config.js';
import type { Clock } from '../lib/clock.js';
import { nodeSecrets } from '../secrets/node-secrets.js';
import { LeasedKeys } from '../state/lease/leased-keys.js';
import { LAST_RESERVED } from '../state/model/caller.js';
import type { MemberRecord } from '../state/model/result.js';
import { chooseEngine, createEngine, thisHost } from '../storage/choose-engine.js';
import { openDataDirectory } from '../storage/data-dir/data-directory.js';
import { hexId, type MemberIdentity, readIdentity } from '../storage/data-dir/identity.js';
import { openBackupFile } from '../storage/etcd-snapshot/backup-file.js';
import type { BoltReader } from '../storage/etcd-snapshot/bolt-reader.js';
import type { RestoredState } from '../storage/etcd-snapshot/restored-state.js';
import { replaceData } from './replace-data.js';
import type { RestoreArgs } from './restore-args.js';
import { restoreJoiningMember, restoreMember, type RestoreMemberOptions } from './restore-member.js';
import { refuseRunningPeers } from './running-peers.js';

/** The buckets that are equal on all members of a cluster at one revision. */
const REPLICATED_BUCKETS = ['key', 'lease', 'auth', 'authUsers', 'authRoles', 'quorate'];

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
    const first = firstMemberOf(config);
    const shared = first && { name: first.name, peerUrls: first.peerUrls, restoreId: idOf(backup, bumpRevision) };
    const idLine =
      shared === undefined ? [] : [`this ID must be equal on all members that restore: ${shared.restoreId}`];
    const directory = await openDataDirectory(path);
    const made = await readIdentity(directory.identityFile);
    const { engine: name } = chooseEngine(config.storageEngine, made?.engine, thisHost());
    const location = directory.engineLocation(name);
    const identity = { clusterId: newId(), memberId: newId() };
    const target = {
      newEngine: () => createEngine(name, location, { isBulkLoad: true }),
      identityFile: directory.identityFile,
      identity,
      clear: () => rm(location, { recursive: true, force: true }),
    };
    if (shared !== undefined && shared.name !== config.name) {
      await restoreJoiningMember(target, shared);
      return [...joiningSummary(config, shared.name), ...idLine];
    }
    const leased = new LeasedKeys();
    const restored = await restoreMember({
      ...target,
      backup,
      verify,
      restoreId: shared?.restoreId,
      members: membersOf(config, identity),
      nowMs: clock.wallTime(),
      newKey: () => nodeSecrets.newKey(),
      attachLease: (key, lease) => leased.attach(key, lease),
      lastReservedId: LAST_RESERVED,
      ...(bumpRevision !== undefined && { bumpRevision }),
    });
    return [...summaryOf(restored, config, identity), ...idLine];
  } finally {
    await opened.close();
  }
}

/**
 * Returns the initial member whose name sorts first, so the order of `--initial-cluster` does not matter. Returns
 * undefined for a single member, and for the pods of a StatefulSet, which join with empty volumes.
 */
function firstMemberOf({ initialCluster, joinsByItself }: ServerConfig): InitialMember | undefined {
  if (joinsByItself || initialCluster.length === 1) return undefined;
  return initialCluster.reduce((first, member) => (member.name < first.name ? member : first));
}

/** Hashes the backup's entries instead of its bytes, because the page layout of equal data differs between etcd members. */
function idOf(backup: BoltReader, bumpRevision: number | undefined): string {
  const hash = createHash('sha256').update(`${bumpRevision}`);
  for (const bucket of REPLICATED_BUCKETS) {
    hash.update(`\n${bucket}`);
    for (const elements of backup.entries(bucket)) {
      for (const { key, value } of elements) hash.update(` ${key.length} ${value.length} `).update(key).update(value);
    }
  }
  return `restore-${hash.digest('hex')}`;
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
  { name, dataDir }: ServerConfig,
  { clusterId, memberId }: MemberIdentity,
): readonly string[] {
  const { revisions, leases, users, locks } = found;
  return [
    `restored revision ${found.revision}: ${revisions} key revisions, ${leases} leases, ${users} users, ${locks} locks`,
    ...warnings,
    `${dataDir} holds member ${hexId(memberId)} "${name}" of the new cluster ${hexId(clusterId)}, which continues after revision ${revision}`,
    `start it with the same --name and --data-dir; other members join it with empty data directories, or after the same restore`,
  ];
}

function joiningSummary({ name, dataDir }: ServerConfig, first: string): readonly string[] {
  return [
    `${dataDir} holds no data yet: when "${name}" starts, it waits for "${first}" and copies the restored data from it`,
    `restore the same backup on "${first}" too, and keep the backup until the cluster runs`,
    `to start the cluster without "${first}", restore again with an --initial-cluster that omits it`,
  ];
}
