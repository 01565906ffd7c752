/**
 * The replicated state as the file that `etcdctl snapshot save` writes and etcd restores. Two iterators over the same cut of it are read,
 * because the file is written in two passes.
 */
import { assert } from '../../lib/assert.js';
import type { AuthRecord } from '../../state/model/auth-records.js';
import type { GrantRecord } from '../../state/grant/grant-table.js';
import type { SessionRecord } from '../../state/session/session-table.js';
import { stateRange } from '../codec/keys.js';
import type { Engine, EngineIterator, EngineName, Pause } from '../engine/engine.js';
import type { BackupReader, StateRecords } from '../member-store.js';
import { StateScan } from '../state-scan.js';
import { boltFileOf, byKey, type Slices } from './bolt-file.js';
import type { LeafElement } from './bolt-page.js';
import { leaseElement, number64, packedElement, revisionKey, roleElement } from './etcd-records.js';
import { settingElement, userElement } from './etcd-records.js';
import { appliedElement, OWN_BUCKET, ownElement } from './own-state.js';

const SLICE_RECORDS = 512;

/** The state of one generation in the files of an engine that is open. */
export interface BackupSource {
  readonly engine: EngineName;
  readonly location: string;
  readonly generation: number;
}

/** Who a store works for, when it has much to do. */
export interface StateHost {
  /** Awaited between the slices of a large batch, so that others run meanwhile. Default: it is encoded in one go. */
  readonly pause?: Pause;
  /** Hears that the whole state is being read. What it answers is called at the end, perhaps more than once. */
  readonly snapshotOpened?: () => () => void;
  /** Hears of what a read finds damaged: nobody else may notice that for long. */
  readonly damageFound?: (damage: Error) => void;
  /** Makes a backup without this thread, so that no request waits. Undefined when it cannot: then the state is read through the engine. */
  readonly openBackup?: (source: BackupSource) => Promise<BackupReader | undefined>;
  /** Resolves when the disk has room for more of a snapshot, `writtenBytes` of which are there. Rejects with SnapshotError. */
  readonly roomForSnapshot?: (writtenBytes: number) => Promise<void>;
}

/** `generation`: the one that counts now. */
export async function openBackupOf(engine: Engine, generation: () => number, host: StateHost): Promise<BackupReader> {
  const { name, location } = engine;
  const openHere = (): Promise<BackupReader> => {
    const range = stateRange(generation());
    // At the same moment, so that both see the same.
    return openBackup([engine.iterate(range), engine.iterate(range)]);
  };
  const closed = host.snapshotOpened?.();
  try {
    const source = location === undefined ? undefined : { engine: name, location, generation: generation() };
    const reader = (source && (await host.openBackup?.(source))) ?? (await openHere());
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

/** Takes the iterators over, also when it rejects. `spare`: as of boltFileOf. */
export async function openBackup(iterators: readonly EngineIterator[], spare?: Buffer[]): Promise<BackupReader> {
  const close = async (): Promise<void> => {
    await Promise.all(iterators.map((iterator) => iterator.close()));
  };
  try {
    const [first, second] = await Promise.all(
      iterators.map((iterator) => StateScan.open({ iterator, upTo: Number.MAX_SAFE_INTEGER })),
    );
    assert(first !== undefined && second !== undefined, 'a backup reads the state twice');
    const { bytes, pieces } = await boltFileOf(slicesOf(first, true), slicesOf(second, false), spare);
    return { revision: second.applied.revision, bytes, pieces, close };
  } catch (error) {
    await close();
    throw error;
  }
}

async function* slicesOf(records: StateScan, isMeasured: boolean): Slices {
  yield* slices(
    'key',
    () => records.nextPacked(SLICE_RECORDS, !isMeasured),
    (packed) => packedElement(packed, isMeasured),
  );
  yield* slices('lease', () => records.nextLeases(SLICE_RECORDS), leaseElement);
  yield [OWN_BUCKET, [appliedElement(records.applied)]];
  yield* ownSlices(() => records.nextSessions(SLICE_RECORDS));
  yield* ownSlices(() => records.nextGrants(SLICE_RECORDS));
  const auth: AuthRecord[] = [];
  for (;;) {
    const more = await records.nextAuth(SLICE_RECORDS);
    if (more.length === 0) break;
    auth.push(...more);
  }
  yield [
    'auth',
    auth.flatMap((record) => (record.kind === 'authSettings' ? authSettings(record) : [])).toSorted(byKey),
  ];
  yield ['authUsers', auth.flatMap((each) => (each.kind === 'putUser' ? userElement(each.user) : [])).toSorted(byKey)];
  yield ['authRoles', auth.flatMap((each) => (each.kind === 'putRole' ? roleElement(each.role) : [])).toSorted(byKey)];
  yield ['meta', metaOf(records)];
}

/** Also an empty bucket has one slice. */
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

/** A session itself ends with its cluster: another one cannot know which of its writes came after the backup. */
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

/** Ascending by name. */
function metaOf({ applied, compactedRevision }: StateRecords): readonly LeafElement[] {
  const compacted = revisionKey({ main: Math.max(compactedRevision, 0), sub: 0 });
  const isCompacted = compactedRevision > 0;
  return [
    settingElement('consistent_index', number64(applied.index)),
    ...(isCompacted
      ? [settingElement('finishedCompactRev', compacted), settingElement('scheduledCompactRev', compacted)]
      : []),
    settingElement('term', number64(applied.term)),
  ];
}
