/**
 * Exports the replicated state in the format of `etcdctl snapshot save`, which etcd can restore. The file is written in
 * two passes, so the export reads two iterators over the same snapshot of the state.
 */
import { formatId } from '../../../common/format.ts';
import { assert } from '../../../common/assert.ts';
import type { AuthRecord } from '../../state/model/auth-records.ts';
import type { GrantRecord } from '../../state/grant/grant-table.ts';
import type { SessionRecord } from '../../state/session/session-table.ts';
import { stateRange } from '../codec/keys.ts';
import type { Engine, EngineIterator } from '../engine/engine.ts';
import type { BackupReader, StateRecords } from '../member-store.ts';
import { StateScan } from '../state-scan.ts';
import type { StoreHost } from '../store-host.ts';
import { boltFileOf, byKey, type Slices } from './bolt-file.ts';
import type { LeafElement } from './bolt-page.ts';
import type { BoltReader } from './bolt-reader.ts';
import { leaseElement, number64, packedElement, revisionKey, roleElement } from './etcd-records.ts';
import { settingElement, userElement } from './etcd-records.ts';
import { appliedElement, OWN_BUCKET, ownElement, userIdElement } from './own-state.ts';

const SLICE_RECORDS = 512;
/** The key of the cluster ID in the `meta` bucket. Its value is text. */
const CLUSTER_ID_KEY = 'quorateClusterId';
/** The key in the `meta` bucket of the revision of the last recovery. It is absent if there was none. */
export const RECOVERY_REVISION_KEY = 'quorateRecoveryRevision';

/** One pass counts the file's pages, and one writes them. */
export const BACKUP_PASSES = 2;

/**
 * Opens a backup, through `host.openBackup` if possible. `generation` returns the number of the state's active copy in
 * the database.
 */
export async function openBackupOf(
  engine: Engine,
  clusterId: bigint,
  generation: () => number,
  host: StoreHost,
): Promise<BackupReader> {
  const openHere = (): Promise<BackupReader> => {
    const range = stateRange(generation());
    // Both iterators are created synchronously, so that they see the same state.
    return openBackup([engine.iterate(range), engine.iterate(range)], clusterId);
  };
  const closed = host.snapshotOpened?.();
  try {
    const port = host.openBackup && engine.share(stateRange(generation()), BACKUP_PASSES);
    const reader = (port && (await host.openBackup?.({ port, clusterId }))) ?? (await openHere());
    return {
      ...reader,
      close: () => {
        closed?.();
        return reader.close();
      },
    };
  } catch (error) {
    closed?.();
    throw error;
  }
}

/**
 * Builds a backup from two iterators over the same state: one to count the file's pages, one to write them. Closes both
 * if it rejects. `spare` is a buffer pool.
 */
export async function openBackup(
  iterators: readonly EngineIterator[],
  clusterId: bigint,
  spare?: Buffer[],
): Promise<BackupReader> {
  const close = async (): Promise<void> => {
    await Promise.all(iterators.map((iterator) => iterator.close()));
  };
  try {
    const [first, second] = await Promise.all(
      iterators.map((iterator) => StateScan.open({ iterator, upTo: Number.MAX_SAFE_INTEGER })),
    );
    assert(first !== undefined && second !== undefined, 'a backup reads the state twice');
    const { bytes, pieces } = await boltFileOf(
      slicesOf(first, clusterId, true),
      slicesOf(second, clusterId, false),
      spare,
    );
    return { revision: second.applied.revision, bytes, pieces, close };
  } catch (error) {
    await close();
    throw error;
  }
}

async function* slicesOf(records: StateScan, clusterId: bigint, isSizingPass: boolean): Slices {
  yield* slices(
    'key',
    () => records.nextPacked(SLICE_RECORDS, !isSizingPass),
    (packed) => packedElement(packed, isSizingPass),
  );
  yield* slices('lease', () => records.nextLeases(SLICE_RECORDS), leaseElement);
  yield [OWN_BUCKET, [appliedElement(records.applied)]];
  yield* ownSlices(() => records.nextSessions(SLICE_RECORDS));
  // The users and clients that expiring locks count for.
  const accounts = new Set<unknown>();
  yield* ownSlices(async () => {
    const grants = await records.nextGrants(SLICE_RECORDS);
    for (const each of grants)
      if (each.kind === 'putGrant' && 'account' in each.entry) accounts.add(each.entry.account);
    return grants;
  });
  const auth: AuthRecord[] = [];
  for (;;) {
    const more = await records.nextAuth(SLICE_RECORDS);
    if (more.length === 0) break;
    auth.push(...more);
  }
  const users = auth.flatMap((each) => (each.kind === 'putUser' ? [each.user] : []));
  yield [
    OWN_BUCKET,
    users
      .filter(({ id }) => accounts.has(id))
      .map(userIdElement)
      .toSorted(byKey),
  ];
  yield [
    'auth',
    auth.flatMap((record) => (record.kind === 'authSettings' ? authSettings(record) : [])).toSorted(byKey),
  ];
  yield ['authUsers', users.map(userElement).toSorted(byKey)];
  yield ['authRoles', auth.flatMap((each) => (each.kind === 'putRole' ? roleElement(each.role) : [])).toSorted(byKey)];
  yield ['meta', metaElements(records, clusterId)];
}

/** Yields a bucket's elements in slices. The last slice is empty, so that an empty bucket is created too. */
async function* slices<T>(
  bucket: string,
  next: () => Promise<readonly T[]>,
  elementOf: (record: T) => LeafElement,
): Slices {
  for (;;) {
    const records = await next();
    yield [bucket, records.map(elementOf)];
    if (records.length === 0) return;
  }
}

/**
 * Yields the backup's records of lock holders, waiters, and the lock and session counters. The sessions themselves are
 * omitted, because a restored cluster could not know which of their writes were applied after the backup.
 */
async function* ownSlices(next: () => Promise<readonly (SessionRecord | GrantRecord)[]>): Slices {
  for (;;) {
    const records = await next();
    if (records.length === 0) return;
    const kept = records.filter(({ kind }) => kind !== 'putSession' && kind !== 'putReply');
    yield [OWN_BUCKET, kept.map(ownElement)];
  }
}

function authSettings({ settings }: AuthRecord & { readonly kind: 'authSettings' }): readonly LeafElement[] {
  return [
    settingElement('authEnabled', Buffer.from([settings.isEnabled ? 1 : 0])),
    settingElement('authRevision', number64(settings.revision)),
  ];
}

/** Returns the entries of etcd's `meta` bucket, sorted by key. */
function metaElements(
  { applied, compactedRevision, members }: StateRecords,
  clusterId: bigint,
): readonly LeafElement[] {
  const compacted = revisionKey({ main: Math.max(compactedRevision, 0), sub: 0 });
  const isCompacted = compactedRevision > 0;
  const recoveryRevision = members.find((record) => record.recoveryRevision !== undefined)?.recoveryRevision ?? 0;
  return [
    settingElement('consistent_index', number64(applied.index)),
    ...(isCompacted
      ? [settingElement('finishedCompactRev', compacted), settingElement('scheduledCompactRev', compacted)]
      : []),
    settingElement('term', number64(applied.term)),
    settingElement(CLUSTER_ID_KEY, Buffer.from(formatId(clusterId))),
    ...(recoveryRevision > 0 ? [settingElement(RECOVERY_REVISION_KEY, number64(recoveryRevision))] : []),
  ].toSorted(byKey);
}

/** Returns the ID of the cluster that a backup was taken from. A backup may have none, as etcd's never do. */
export function clusterIdOfBackup(backup: BoltReader): bigint | undefined {
  for (const elements of backup.entries('meta')) {
    const text = elements.find(({ key }) => key.toString() === CLUSTER_ID_KEY)?.value.toString() ?? '';
    if (/^[0-9a-f]{16}$/.test(text)) return BigInt(`0x${text}`);
  }
  return undefined;
}
