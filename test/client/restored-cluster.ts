/** Backs up and restores an `SdkCluster` of one member on virtual time. */
import { onTestFinished } from 'vitest';
import { successorId } from '../../common/cluster-lineage.ts';
import { restoreMember } from '../../server/backup/restore-member.ts';
import { LeasedKeys } from '../../server/state/lease/leased-keys.ts';
import { LAST_RESERVED } from '../../server/state/model/caller.ts';
import { clusterIdOfBackup } from '../../server/storage/etcd-snapshot/backup.ts';
import { BoltReader } from '../../server/storage/etcd-snapshot/bolt-reader.ts';
import { SdkCluster } from './sdk-cluster.ts';

/** Idle ticks cost most of the CPU time. */
export const TICKS = { heartbeatMs: 250, electionMs: 1_000 };

export async function backUp({ nodes }: SdkCluster): Promise<Buffer> {
  const reader = await nodes.member(1n).kv.admin.openBackup();
  const pieces: Buffer[] = [];
  for await (const piece of reader.pieces) pieces.push(piece);
  await reader.close();
  return Buffer.concat(pieces);
}

/** Starts the successor of `former` from `backup`, on the same clock. */
export async function restore(
  former: SdkCluster,
  backup: Buffer,
  { isImport = false, ...options }: { readonly bumpRevision?: number; readonly isImport?: boolean } = {},
): Promise<SdkCluster> {
  const { clock } = former;
  const reader = new BoltReader((position, bytes) => backup.subarray(position, position + bytes));
  const clusterId = successorId(clusterIdOfBackup(reader) ?? 0n, 'restored', BigInt(Math.ceil(clock.now())));
  const restored = new SdkCluster(1, { clock, clusterId, seed: 2, ...TICKS });
  onTestFinished(() => restored.nodes.stopAll());
  const leased = new LeasedKeys();
  const restoring = restoreMember({
    backup: reader,
    newDisk: () => restored.nodes.disk(1n).mount(),
    refuseLocked: () => Promise.resolve(),
    identityFile: restored.nodes.identityFile(1n),
    identity: { clusterId, memberId: 1n },
    members: [{ id: 1n, name: 'm1', peerUrls: [], clientUrls: [] }],
    pendingRestore: { name: '', peerUrls: [], restoreId: 'r', others: [], waitsFor: 'none', isImport },
    clear: () => Promise.resolve(),
    newKey: () => 'key',
    attachLease: (key, lease) => leased.attach(key, lease),
    lastReservedId: LAST_RESERVED,
    nowMs: clock.wallTime(),
    ...options,
  });
  await restored.run(restoring);
  await restored.startAll();
  return restored;
}
