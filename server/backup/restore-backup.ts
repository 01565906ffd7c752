/**
 * Restores a backup into a member's data directory. If the restore runs on several members, only one copy is used: the
 * others are discarded at the first start (bootstrap/restored-cluster.ts), so the members' states cannot differ.
 */
import type { FileHandle } from 'node:fs/promises';
import { successorId } from '../../common/cluster-lineage.ts';
import { randomId } from '../rpc/admin/random-id.ts';
import type { ServerConfig } from '../config/config.ts';
import { heapLimitBytes } from '../host/heap-limit.ts';
import { refusePermissionModel } from '../host/permission-model.ts';
import type { Clock } from '../lib/clock.ts';
import { nodeSecrets } from '../secrets/node-secrets.ts';
import { LeasedKeys } from '../state/lease/leased-keys.ts';
import { LAST_RESERVED } from '../state/model/caller.ts';
import type { MemberRecord } from '../state/model/result.ts';
import { RAISE_ID_COUNTERS } from '../storage/counter-bump.ts';
import { SMALL_REVISION_MAX } from '../storage/data-dir/bootstrap-disks.ts';
import { openDataDirectory } from '../storage/data-dir/data-directory.ts';
import { diskStore } from '../storage/data-dir/disk-store.ts';
import { hexId, type MemberIdentity } from '../storage/data-dir/identity.ts';
import { deleteFolders, refuseLocked } from '../storage/data-dir/store-folders.ts';
import { clusterIdOfBackup } from '../storage/etcd-snapshot/backup.ts';
import { openBackupFile } from '../storage/etcd-snapshot/backup-file.ts';
import type { BoltReader } from '../storage/etcd-snapshot/bolt-reader.ts';
import type { RestoredState } from '../storage/etcd-snapshot/restored-state.ts';
import { HeapEstimate } from './heap-estimate.ts';
import { HolderWait } from './holder-wait.ts';
import { type PendingJob, pendingRestoreOf, pendingSummary } from './pending-restore.ts';
import { replaceData } from './replace-data.ts';
import type { RestoreArgs } from './restore-args.ts';
import { restoreMember, type RestoreMemberOptions } from './restore-member.ts';
import { refuseRunningPeers } from './running-peers.ts';

export interface RestoreJob extends PendingJob, Pick<RestoreArgs, 'isChecked' | 'replaces'> {
  readonly clock: Pick<Clock, 'wallTime'>;
  /** Opens the backup. It may use the volume of `directory` for a temporary copy. */
  readonly openInput: (directory: string) => Promise<FileHandle>;
  /** Runs before the data directory is written. */
  readonly inspect?: (backup: BoltReader) => Promise<Inspection>;
}

/** The settings that depend on the backup, except for the data directory, and a check of the restored data. */
type Inspection = Pick<RestoreJob, 'config' | 'bumpRevision'> & Pick<RestoreMemberOptions, 'verify'>;

/** Runs the restore, and returns the lines of its summary. */
export async function restoreBackup(job: RestoreJob): Promise<readonly string[]> {
  refusePermissionModel(job.config.dataDir);
  if (!job.replaces) return restoreTo(job.config.dataDir, job);
  await refuseRunningPeers(job.config);
  const { result, formerData } = await replaceData(job.config.dataDir, (staging) => restoreTo(staging, job));
  return formerData === undefined ? result : [...result, `the former data is in ${formerData}`];
}

async function restoreTo(path: string, job: RestoreJob): Promise<readonly string[]> {
  const { isChecked, clock } = job;
  const opened = await openBackupFile(await job.openInput(path), { isChecked });
  try {
    const { backup } = opened;
    const { config, bumpRevision, verify }: Inspection = (await job.inspect?.(backup)) ?? job;
    const pendingRestore = pendingRestoreOf({ ...job, config, bumpRevision }, backup);
    const directory = await openDataDirectory(path);
    const source = clusterIdOfBackup(backup);
    const clusterId = source === undefined ? randomId() : successorId(source, 'restored', randomId());
    const identity = { clusterId, memberId: randomId() };
    const leased = new LeasedKeys();
    const heap = new HeapEstimate();
    const wait = new HolderWait();
    const restored = await restoreMember({
      newDisk: () => diskStore(directory.path),
      refuseLocked: () => refuseLocked(directory.path),
      identityFile: directory.identityFile,
      identity,
      clear: () => deleteFolders(directory.path),
      backup,
      onWrite: (write) => {
        heap.add(write);
        wait.add(write);
      },
      verify,
      pendingRestore,
      members: restoredMembers(config, identity),
      smallRevisions: config.smallRevisions,
      nowMs: clock.wallTime(),
      newKey: () => nodeSecrets.newKey(),
      attachLease: (key, lease) => leased.attach(key, lease),
      lastReservedId: LAST_RESERVED,
      ...(bumpRevision !== undefined && { bumpRevision }),
    });
    return [...summarizeRestore(restored, heap, wait, config, identity), ...pendingSummary(pendingRestore)];
  } finally {
    await opened.close();
  }
}

/**
 * Returns the member list of the restored cluster. The other members of `--initial-cluster` are recorded as removed, so
 * that when they start with empty disks they join this cluster instead of bootstrapping another.
 */
function restoredMembers(
  { name, initialCluster, initialAdvertisePeerUrls }: ServerConfig,
  { memberId }: MemberIdentity,
) {
  const others = initialCluster.filter((member) => member.name !== name);
  const peerUrls = initialAdvertisePeerUrls.map(({ url }) => url);
  return [
    { id: memberId, name, peerUrls, clientUrls: [] },
    ...others.map((other): MemberRecord => ({ ...other, clientUrls: [], isRemoved: true })),
  ];
}

function summarizeRestore(
  { revision, recoveryRevision, found, warnings }: RestoredState,
  heap: HeapEstimate,
  wait: HolderWait,
  { name, dataDir, smallRevisions }: ServerConfig,
  { clusterId, memberId }: MemberIdentity,
): readonly string[] {
  const { revisions, leases, users, locks } = found;
  return [
    `restored revision ${found.revision}: ${revisions} key revisions, ${leases} leases, ${users} users, ${locks} locks`,
    ...heap.describe(heapLimitBytes()),
    wait.describe(),
    ...(recoveryRevision === revision ? [RAISE_ID_COUNTERS] : []),
    ...warnings,
    ...(smallRevisions === true && revision > SMALL_REVISION_MAX
      ? ['warning: --small-revisions has no effect: the revision already has more than 14 digits, and never goes back']
      : []),
    `${dataDir} holds member ${hexId(memberId)} "${name}" of the new cluster ${hexId(clusterId)}, which continues after revision ${revision}`,
    `start it with the same --name and --data-dir; other members join it after the same restore, or with empty data directories and flags that name this member`,
  ];
}
