/**
 * Converts a backup to the initial state of a new cluster. Clients of the old cluster may know revisions and fencing
 * tokens that are newer than the backup. So the new cluster starts far above them, and treats all history as compacted.
 * Continuing from the last revision, with full history, is safe only if nothing was written after the backup.
 */
import type { ByteString } from '../../lib/bytes.ts';
import { FEATURE_LEVEL } from '../../lib/feature-level.ts';
import { safeInteger } from '../../lib/integers.ts';
import { LargeMap } from '../../lib/large-map.ts';
import type { UserRecord } from '../../state/model/auth-records.ts';
import type { GrantEntry } from '../../state/model/grant-entry.ts';
import type { GrantClock, LeaseInfo, Revision, SessionClock, StateWrite } from '../../state/model/result.ts';
import { bumpedCounter, counterWrites, NUMBER_MAX, RECOVERY_BUMP_MIN } from '../counter-bump.ts';
import { numberAt, smallRevisionOf } from '../data-dir/bootstrap-disks.ts';
import { BackupError } from '../storage-errors.ts';
import { RECOVERY_REVISION_KEY } from './backup.ts';
import type { LeafElement } from './bolt-page.ts';
import { type BoltReader, readAs } from './bolt-reader.ts';
import { leaseFrom, revisionFrom, roleFrom, userFrom } from './etcd-records.ts';
import { formerUserIds, ownRecords } from './own-state.ts';

export interface RestoreOptions {
  /**
   * The amount to add to the backup's revision. Default: enough to exceed every revision that the original cluster can
   * have issued since the backup.
   */
  readonly bumpRevision?: number;
  /** Derives the default bump from the clock of `--small-revisions`. */
  readonly smallRevisions?: boolean | undefined;
  /** Set by `quorate import-etcd`, for which etcd's clients are stopped before the snapshot. */
  readonly isImport?: boolean;
  readonly nowMs: number;
  /** The index at which the new cluster's Raft log starts. Restored leases count as granted at this index. */
  readonly startIndex: number;
  /** The highest user ID that is reserved for the server's own use. Restored users get IDs above it. */
  readonly lastReservedId: number;
  /** Generates a key for signing auth tokens. */
  readonly newKey: () => ByteString;
  /** Attaches `key` to `lease`, or detaches it for 0n. Returns false if the lease has reached its key limit. */
  readonly attachLease: (key: ByteString, lease: bigint) => boolean;
  /** Returns a holder or waiter as the restored cluster stores it, or undefined to drop it. */
  readonly restoreGrant: (entry: GrantEntry, ids: RestoredIds) => GrantEntry | undefined;
}

export interface RestoredIds {
  readonly leases: ReadonlySet<bigint>;
  /** The new IDs of the users who hold expiring locks, by their IDs in the original cluster. */
  readonly userIds: ReadonlyMap<number, number>;
}

export interface RestoredState {
  readonly revision: number;
  /**
   * The compacted revision, or 0 if none. The restore does not write it, because its database key sorts before all
   * restored records and would make table files overlap. The caller must store it separately.
   */
  readonly compactedRevision: number;
  /**
   * The revision of the last recovery that may have lost writes, or 0. A migration loses none, so it keeps the value of
   * the backup. The caller must store it, like `compactedRevision`.
   */
  readonly recoveryRevision: number;
  /** The feature level of the original cluster, which affects how commands treat the stored keys. 0 for etcd. */
  readonly level: number;
  /** A summary of the backup's content. */
  readonly found: {
    readonly revision: number;
    readonly revisions: number;
    readonly leases: number;
    readonly users: number;
    readonly locks: number;
  };
  readonly warnings: readonly string[];
}

/**
 * By default a restore raises the revision to a number derived from the wall clock. It adds this much instead if this
 * machine's clock is behind or shows 1970. As a minimum, it would give two restores of one file the same revision.
 */
const FALLBACK_BUMP = 1_000_000_000;
const FIRST_REVISION = 1;
/** The most leases, users or roles in a backup. etcd has no such limit, but a member keeps each kind in one Map. */
export const RESTORED_RECORDS_MAX = 4_000_000;

type Write = (writes: readonly StateWrite[]) => Promise<void>;

/**
 * Passes the restored state to `write` page by page: first the key history, then the records that sort after it. The
 * engine's table files then do not overlap, and the member starts without merging them. Rejects with BackupError.
 */
export async function restoreState(backup: BoltReader, options: RestoreOptions, write: Write): Promise<RestoredState> {
  for (const bucket of ['lease', 'authUsers', 'authRoles']) checkRecordCount(backup, bucket);
  const leases = new Set(Array.from(leasesIn(backup, options.startIndex), (some) => some.map(({ id }) => id)).flat());
  const meta = readMeta(backup);
  const history = new RestoredHistory(meta, leases, options.attachLease);
  for (const elements of backup.entries('key')) {
    await write(elements.flatMap((element) => readAs('key', element, () => history.add(element))));
  }
  for (const orphan of history.orphans()) await write([orphan]);
  for (const some of leasesIn(backup, options.startIndex))
    await write(some.map((lease) => ({ kind: 'putLease', lease })));
  const found = history.finish();
  const bump = options.bumpRevision ?? defaultBump(found.revision, options.nowMs, options.smallRevisions);
  const revision = checkedNumber(found.revision + bump, found.revision);
  const compactedRevision = bump > 0 ? revision : found.compacted;
  // Clients may know fencing tokens and IDs that were issued after the backup, even if no revision was created since.
  // So these counters are raised even if the restore keeps the revision.
  const bumped = (last: number): number =>
    checkedNumber(bumpedCounter(Math.max(last, found.revision), options.nowMs, options.bumpRevision), last);
  const ids = { leases, userIds: newUserIds(backup, options.lastReservedId) };
  const convert = (entry: GrantEntry): GrantEntry | undefined => options.restoreGrant(entry, ids);
  const own = await restoreOwnState(backup, { convert, bumped, isCurrent: history.isCurrent }, write);
  const users = await restoreUsers(backup, options, write);
  const counts = { revision: found.revision, revisions: history.count, leases: leases.size, users, locks: own.locks };
  const warnings = [...history.warnings, ...own.warnings];
  const isMigration = bump === 0 || (options.isImport === true && !own.isFromQuorate);
  const recoveryRevision = isMigration ? Math.min(meta.recoveryRevision, revision) : revision;
  return { revision, compactedRevision, recoveryRevision, level: own.level, found: counts, warnings };
}

/** Returns the amount that a restore adds to the backup's revision without `--bump-revision`. */
export function defaultBump(revision: number, nowMs: number, smallRevisions = false): number {
  const number = numberAt(nowMs);
  if (!smallRevisions) return number - revision >= RECOVERY_BUMP_MIN ? number - revision : FALLBACK_BUMP;
  const bump = smallRevisionOf(number) - revision;
  return bump > 0 ? bump : FALLBACK_BUMP;
}

/** Returns the revision at which the backup was taken. Throws BackupError. */
export function backupRevision(backup: BoltReader): number {
  let revision = Math.max(readMeta(backup).compacted, FIRST_REVISION);
  for (const elements of backup.entries('key')) {
    const last = elements.at(-1);
    if (last !== undefined) revision = Math.max(revision, readAs('key', last, () => revisionFrom(last)).revision.main);
  }
  return revision;
}

function checkRecordCount(backup: BoltReader, bucket: string): void {
  let count = 0;
  for (const elements of backup.entries(bucket)) count += elements.length;
  if (count <= RESTORED_RECORDS_MAX) return;
  throw new BackupError('TOO_LARGE', `its bucket "${bucket}" has ${count} records, at most ${RESTORED_RECORDS_MAX}`);
}

/**
 * Returns `next`, the value to which the restore raises a counter that was `last` in the backup. Throws BackupError if
 * `next` exceeds NUMBER_MAX.
 */
function checkedNumber(next: number, last: number): number {
  if (next <= NUMBER_MAX) return next;
  throw new BackupError('DAMAGED', `a counter would be bumped from ${last} to ${next}, the limit is ${NUMBER_MAX}`);
}

function* leasesIn(backup: BoltReader, index: number): Generator<readonly LeaseInfo[]> {
  for (const elements of backup.entries('lease')) {
    yield elements.map((element) => readAs('lease', element, () => leaseFrom(element, index)));
  }
}

interface Meta {
  /** The compacted revision, up to which any history may be missing. 0 if there was no compaction. */
  readonly compacted: number;
  readonly index: number;
  readonly term: number;
  readonly recoveryRevision: number;
}

function readMeta(backup: BoltReader): Meta {
  const numbers = new Map<string, number>();
  for (const elements of backup.entries('meta')) {
    for (const element of elements) {
      const { key, value } = element;
      // Newer etcd releases also store text in this bucket. Only integers (8 bytes) and revisions (17) are read.
      const isNumber = value.length === 8 || value.length === 17;
      if (isNumber) readAs('meta', element, () => numbers.set(key.toString(), safeInteger(value.readBigUInt64BE())));
    }
  }
  const number = (name: string): number => numbers.get(name) ?? 0;
  const compacted = Math.max(number('finishedCompactRev'), number('scheduledCompactRev'));
  return {
    compacted,
    index: number('consistent_index'),
    term: number('term'),
    recoveryRevision: number(RECOVERY_REVISION_KEY),
  };
}

/** Converts the backup's key history, and validates it in the same way as a member does at startup. */
class RestoredHistory {
  readonly #meta: Meta;
  readonly #leases: ReadonlySet<bigint>;
  readonly #attachLease: RestoreOptions['attachLease'];
  #compacted: number;
  #last: Revision = { main: 0, sub: 0 };
  #count = 0;
  /** The latest versions of the keys whose lease is missing from the backup or has too many keys. */
  readonly #orphans = new LargeMap<ByteString, { readonly write: StateWrite; readonly problem: 'missing' | 'full' }>();

  constructor(meta: Meta, leases: ReadonlySet<bigint>, attachLease: RestoreOptions['attachLease']) {
    this.#meta = meta;
    this.#leases = leases;
    this.#attachLease = attachLease;
    this.#compacted = meta.compacted;
  }

  get count(): number {
    return this.#count;
  }

  get warnings(): readonly string[] {
    const counts = { missing: 0, full: 0 };
    for (const { problem } of this.#orphans.values()) counts[problem] += 1;
    const warning = (text: string, count: number): readonly string[] =>
      count === 0 ? [] : [`${count} keys ${text}: they stay, without a lease`];
    return [
      ...warning('name leases that the backup does not have', counts.missing),
      ...warning('are too many for their leases', counts.full),
    ];
  }

  add(element: LeafElement<Buffer>): readonly StateWrite[] {
    const { revision, stored } = revisionFrom(element);
    if (stored === undefined) {
      // An entry without a value marks revisions that etcd skipped. Treat the history up to it as compacted.
      this.#compacted = Math.max(this.#compacted, revision.main);
      this.#last = revision;
      return [];
    }
    this.#checkNext(revision);
    this.#last = revision;
    const { kv } = stored;
    if (kv.key === '') throw new RangeError('it has no key');
    this.#count += 1;
    const write: StateWrite = { kind: 'putRevision', ...stored };
    const isKnown = kv.lease === 0n || this.#leases.has(kv.lease);
    const hasRoom = this.#attachLease(kv.key, isKnown ? kv.lease : 0n);
    const problem = isKnown ? 'full' : 'missing';
    if (isKnown && hasRoom) this.#orphans.delete(kv.key);
    else this.#orphans.set(kv.key, { write: { ...write, kv: { ...kv, lease: 0n } }, problem });
    return [write];
  }

  /**
   * Yields a write without a lease for each key whose lease is missing from the backup or has too many keys attached.
   * Each write overwrites the record that was already restored for the key's latest version.
   */
  *orphans(): Generator<StateWrite> {
    for (const { write } of this.#orphans.values()) yield write;
  }

  finish(): { readonly revision: number; readonly compacted: number } {
    return { revision: Math.max(this.#last.main, this.#compacted, FIRST_REVISION), compacted: this.#compacted };
  }

  /**
   * Returns whether the log position and revision in the backup's extra `quorate` bucket match the rest of the file.
   * The bucket is stale if etcd has since run on the file.
   */
  readonly isCurrent = ({ index, term, revision }: { index: number; term: number; revision: number }): boolean =>
    index === this.#meta.index && term === this.#meta.term && revision === this.finish().revision;

  #checkNext({ main, sub }: Revision): void {
    const last = this.#last;
    const kept = Math.max(this.#compacted, FIRST_REVISION);
    if (main <= kept) return;
    const isNext = main === last.main ? sub === last.sub + 1 : main === Math.max(last.main, kept) + 1 && sub === 0;
    if (!isNext) throw new RangeError(`revision ${main}.${sub} comes after ${last.main}.${last.sub}`);
  }
}

interface OwnStateDeps {
  readonly convert: (entry: GrantEntry) => GrantEntry | undefined;
  /** Returns a counter from the backup, raised above any value that the old cluster may have issued since. */
  readonly bumped: (number: number) => number;
  readonly isCurrent: RestoredHistory['isCurrent'];
}

interface OwnState extends Pick<RestoredState, 'level' | 'warnings'> {
  /** The number of restored holders. */
  readonly locks: number;
  /** Whether Quorate wrote the backup, and etcd has not run on it since. */
  readonly isFromQuorate: boolean;
}

/** Restores the counters of sessions and locks, and the held locks. */
async function restoreOwnState(
  backup: BoltReader,
  { convert, bumped, isCurrent }: OwnStateDeps,
  write: Write,
): Promise<OwnState> {
  let level = 0;
  let sessions: SessionClock = { timeMs: 0, lastId: 0 };
  let grants: GrantClock = { lastPlace: 0, lastToken: 0, changes: 0 };
  let isFromQuorate = false;
  let locks = 0;
  for (const record of ownRecords(backup)) {
    if (record.kind === 'applied') {
      if (record.applied.level > FEATURE_LEVEL) {
        const text = `a newer release has written it: it has feature level ${record.applied.level}, this release supports up to ${FEATURE_LEVEL}`;
        throw new BackupError('NEWER_RELEASE', text);
      }
      level = record.applied.level;
      isFromQuorate = isCurrent(record.applied);
    } else if (record.kind === 'sessionClock') sessions = record.clock;
    else if (record.kind === 'grantClock') grants = record.clock;
    else {
      const entry = convert(record.entry);
      if (entry === undefined) continue;
      locks += 1;
      if (isFromQuorate) await write([{ kind: 'putGrant', entry }]);
    }
  }
  await write(counterWrites(sessions, grants, bumped));
  if (isFromQuorate || locks === 0) return { locks, level, isFromQuorate, warnings: [] };
  const warning = `${locks} locks are dropped, because etcd has run on this data and has not kept them up to date`;
  return { locks: 0, level, isFromQuorate, warnings: [warning] };
}

function newUserIds(backup: BoltReader, lastReservedId: number): RestoredIds['userIds'] {
  const formerIds = formerUserIds(backup);
  const ids = new Map<number, number>();
  for (const users of formerIds.size === 0 ? [] : usersIn(backup, lastReservedId)) {
    for (const { name, id } of users) {
      const formerId = formerIds.get(name);
      if (formerId !== undefined) ids.set(formerId, id);
    }
  }
  return ids;
}

/** Yields the users page by page. etcd's records have no IDs, so each user gets the next two, for itself and its login. */
function* usersIn(backup: BoltReader, lastReservedId: number): Generator<readonly UserRecord[]> {
  let lastId = lastReservedId;
  for (const elements of backup.entries('authUsers')) {
    yield elements.map((element) => {
      lastId += 2;
      return readAs('authUsers', element, () => userFrom(element, lastId - 1, lastId));
    });
  }
}

/** Restores users, roles and auth settings, and returns the number of users. Old auth tokens become invalid. */
async function restoreUsers(
  backup: BoltReader,
  { newKey, lastReservedId }: RestoreOptions,
  write: Write,
): Promise<number> {
  let lastId = lastReservedId;
  let users = 0;
  for (const elements of backup.entries('authRoles')) {
    await write(elements.map((each) => ({ kind: 'putRole', role: readAs('authRoles', each, () => roleFrom(each)) })));
  }
  for (const some of usersIn(backup, lastReservedId)) {
    users += some.length;
    lastId = some.at(-1)?.login ?? lastId;
    await write(some.map((user) => ({ kind: 'putUser', user })));
  }
  const settings = new Map<string, Buffer>();
  for (const elements of backup.entries('auth'))
    for (const { key, value } of elements) settings.set(key.toString(), Buffer.from(value));
  if (settings.size + users === 0) return users;
  const isEnabled = settings.get('authEnabled')?.[0] === 1;
  const revision = settings.get('authRevision');
  await write([
    {
      kind: 'authSettings',
      settings: {
        isEnabled,
        revision: revision?.length === 8 ? safeInteger(revision.readBigUInt64BE()) : 1,
        lastId,
        tokenKey: isEnabled ? newKey() : '',
      },
    },
  ]);
  return users;
}
