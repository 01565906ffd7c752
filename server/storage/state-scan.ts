/**
 * Reads a consistent view of the replicated state. It verifies the checksum and encoding of every record, and that no
 * revision after the compacted one is missing. It never writes.
 */
import { assert } from '../../common/assert.ts';
import type { LeaseInfo, MemberRecord, Revision } from '../state/model/result.ts';
import type { AuthRecord } from '../state/model/auth-records.ts';
import type { Alarm } from '../state/model/command.ts';
import type { GrantRecord } from '../state/grant/grant-table.ts';
import type { SessionRecord } from '../state/session/session-table.ts';
import { decodeApplied, decodeLease, decodeMember, decodeNumber, decodeRecord } from './codec/codec.ts';
import { decodeRevision } from './codec/revision-codec.ts';
import type { EngineIterator, Pair } from './engine/engine.ts';
import { leaseSubkey, revisionOf, STATE_SUBKEY_START, stateSubkey, stateTable, tableOf } from './codec/keys.ts';
import type { AppliedPoint, StateRecords, StoredRevision } from './member-store.ts';
import { CRC_BYTES, checksumMismatch, isIntact } from './codec/record.ts';
import { decodeAlarmRecord, decodeAuthRecord, decodeGrantRecord, decodeSessionRecord } from './codec/state-records.ts';
import { StorageCorruptionError } from './storage-errors.ts';

/** Records per engine read for the head of the state: the applied index, the compacted revision and the members. */
const HEAD_SLICE = 64;
/** The revision of an empty store. No write has this revision, so the stored history has no record for it. */
const FIRST_REVISION = 1;

/** An undecoded revision record. */
export interface PackedRevision {
  readonly revision: Revision;
  readonly record: Buffer;
}

export function decodeRevisionRecord(subkey: Buffer, record: Buffer): StoredRevision {
  return unpacked(openRevision(subkey, 0, record, true));
}

/**
 * Parses a revision record's key, and verifies its checksum if `isChecked`. The revision is read in place at offset
 * `start` of `key`, because a subarray per record would slow down startup.
 */
function openRevision(key: Buffer, start: number, record: Buffer, isChecked: boolean): PackedRevision {
  const revision = revisionOf(key, start);
  if (revision === undefined) {
    throw new StorageCorruptionError(`a state record is stored under the unknown key ${hex(key.subarray(start))}`);
  }
  if (isChecked && !isIntact(key, record, start)) throw checksumMismatch(formatRevision(revision));
  return { revision, record };
}

export function unpacked({ revision, record }: PackedRevision): StoredRevision {
  const { tombstone, kv, cause } = decodedRevision(revision, record);
  if (kv.modRevision !== revision.main) {
    throw new StorageCorruptionError(`${formatRevision(revision)} is corrupt: it holds revision ${kv.modRevision}`);
  }
  return cause === undefined ? { revision, tombstone, kv } : { revision, tombstone, kv, cause };
}

function decodedRevision(revision: Revision, record: Buffer): Omit<StoredRevision, 'revision'> {
  try {
    return decodeRevision(record, CRC_BYTES);
  } catch (error) {
    throw new StorageCorruptionError(`${formatRevision(revision)} is corrupt: ${String(error)}`, undefined, {
      cause: error,
    });
  }
}

function formatRevision({ main, sub }: Revision): string {
  return `revision ${main}.${sub}`;
}

export function decodeLeaseRecord(subkey: Buffer, record: Buffer): LeaseInfo {
  const what = `the lease ${hex(subkey)}`;
  const lease = decodeRecord(decodeLease, subkey, record, what);
  if (!subkey.equals(leaseSubkey(lease.id))) {
    throw new StorageCorruptionError(`${what} is corrupt: it holds lease ${lease.id}`);
  }
  return lease;
}

type Decode<T> = (subkey: Buffer, record: Buffer) => T;

interface Head {
  applied: AppliedPoint | undefined;
  compactedRevision: number;
  readonly members: MemberRecord[];
}

export class StateScan implements StateRecords {
  readonly applied: AppliedPoint;
  readonly compactedRevision: number;
  readonly members: readonly MemberRecord[];
  readonly #iterator: EngineIterator;
  readonly #upTo: number;
  /** Pairs that were read from the engine but not returned yet. */
  #ahead: readonly Pair[];
  /** The engine read of the next key-value pairs, which runs while the caller processes the current ones. */
  #prefetch: Promise<readonly Pair[]> | undefined;
  #last: Revision | undefined;
  /** All `stateTable` tables before this one have been read to their end. */
  #nextTable: number = stateTable.revision;

  private constructor(source: ScanSource, head: Head & { applied: AppliedPoint }, ahead: readonly Pair[]) {
    this.applied = head.applied;
    this.compactedRevision = head.compactedRevision;
    this.members = head.members;
    this.#iterator = source.iterator;
    this.#upTo = Math.min(source.upTo, head.applied.revision);
    this.#ahead = ahead;
    // Treat all revisions before `from` as read, so that they are not reported as missing.
    if (source.from === undefined) return;
    const { main, sub } = source.from;
    this.#last = sub === 0 ? { main: main - 1, sub } : { main, sub: sub - 1 };
  }

  /**
   * Starts a scan of the stored state by reading the records that sort before the MVCC revisions, such as the applied
   * index and the members. Takes ownership of the iterators, and closes them on failure.
   */
  static async open(source: ScanSource): Promise<StateScan> {
    try {
      const { head, ahead } = await readHead(source.head ?? source.iterator);
      return new StateScan(source, head, ahead);
    } catch (error: unknown) {
      await source.iterator.close();
      throw error;
    } finally {
      await source.head?.close();
    }
  }

  async nextRevisions(maxRecords: number): Promise<readonly StoredRevision[]> {
    return (await this.nextPacked(maxRecords)).map(unpacked);
  }

  /** Like `nextRevisions`, without decoding. Pass `isChecked` false to skip checksums that another pass verifies. */
  async nextPacked(maxRecords: number, isChecked = true): Promise<readonly PackedRevision[]> {
    if (this.#nextTable > stateTable.revision) return [];
    const pairs = await this.#nextPairs(maxRecords, stateTable.lease);
    const revisions = pairs.map(([key, record]) => {
      const packed = openRevision(key, STATE_SUBKEY_START, record, isChecked);
      this.#checkNext(packed.revision);
      return packed;
    });
    if (pairs.length === 0) this.#finish();
    return revisions;
  }

  nextLeases(maxRecords: number): Promise<readonly LeaseInfo[]> {
    return this.#nextRecords(maxRecords, stateTable.lease, stateTable.sessionClock, decodeLeaseRecord);
  }

  nextSessions(maxRecords: number): Promise<readonly SessionRecord[]> {
    return this.#nextRecords(maxRecords, stateTable.sessionClock, stateTable.grantClock, decodeSessionRecord);
  }

  nextGrants(maxRecords: number): Promise<readonly GrantRecord[]> {
    return this.#nextRecords(maxRecords, stateTable.grantClock, stateTable.authSettings, decodeGrantRecord);
  }

  nextAuth(maxRecords: number): Promise<readonly AuthRecord[]> {
    return this.#nextRecords(maxRecords, stateTable.authSettings, stateTable.alarm, decodeAuthRecord);
  }

  nextAlarms(maxRecords: number): Promise<readonly Alarm[]> {
    return this.#nextRecords(maxRecords, stateTable.alarm, Infinity, decodeAlarmRecord);
  }

  async close(): Promise<void> {
    await this.#prefetch?.catch(() => undefined);
    await this.#iterator.close();
  }

  /** Decodes up to `maxRecords` further records of the tables from `firstTable` up to, but not including, `endTable`. */
  async #nextRecords<T>(maxRecords: number, firstTable: number, endTable: number, decode: Decode<T>): Promise<T[]> {
    assert(this.#nextTable >= firstTable, 'the state tables are read in order', { firstTable });
    const pairs = await this.#nextPairs(maxRecords, endTable);
    if (pairs.length === 0) this.#nextTable = Math.max(this.#nextTable, endTable);
    return pairs.map(([key, record]) => decode(stateSubkey(key), record));
  }

  /** Returns up to `maxRecords` further pairs from the state tables before `endTable`. */
  async #nextPairs(maxRecords: number, endTable: number): Promise<readonly Pair[]> {
    if (this.#ahead.length === 0) {
      this.#ahead = await (this.#prefetch ?? this.#iterator.next(maxRecords));
      this.#prefetch = this.#ahead.length === 0 ? undefined : this.#iterator.next(maxRecords);
      // Avoid an unhandled rejection. The call that awaits the prefetch reports the error.
      this.#prefetch?.catch(() => undefined);
    }
    const last = this.#ahead.at(-1);
    if (last !== undefined && this.#ahead.length <= maxRecords && tableOf(last[0]) < endTable) {
      const all = this.#ahead;
      this.#ahead = [];
      return all;
    }
    const others = this.#ahead.findIndex(([key]) => tableOf(key) >= endTable);
    const pairs = this.#ahead.slice(0, Math.min(maxRecords, others === -1 ? maxRecords : others));
    this.#ahead = this.#ahead.slice(pairs.length);
    return pairs;
  }

  /**
   * Throws if a revision is missing. Gaps up to the compacted
   * revision are normal. After it, main revisions are consecutive, and each has the sub revisions 0, 1, 2, ...
   */
  #checkNext(revision: Revision): void {
    const last = this.#last;
    this.#last = revision;
    if (revision.main <= this.#firstKept) return;
    const expectedMain = last === undefined ? this.#firstKept + 1 : Math.max(last.main, this.#firstKept) + 1;
    const isNextSub = last !== undefined && revision.main === last.main && revision.sub === last.sub + 1;
    const isNextMain = revision.main === expectedMain && revision.sub === 0;
    if (!isNextSub && !isNextMain) throw missingRevision(expectedMain, `${revision.main}.${revision.sub} comes next`);
  }

  #finish(): void {
    this.#nextTable = stateTable.lease;
    const last = Math.max(this.#last?.main ?? 0, this.#firstKept);
    if (last < this.#upTo) throw missingRevision(last + 1, `the state is at ${this.applied.revision}`);
    if (this.#upTo < last && last > this.#firstKept) {
      throw new StorageCorruptionError(`revision ${last} is stored, but the state is at ${this.#upTo} only`);
    }
  }

  /** The compacted revision, or FIRST_REVISION if that is higher. A revision missing after it means corruption. */
  get #firstKept(): number {
    return Math.max(this.compactedRevision, FIRST_REVISION);
  }
}

interface ScanSource {
  /** Starts at the first key of the stored state or, if `from` is set, at that revision of the key history. */
  readonly iterator: EngineIterator;
  /** The first MVCC revision in the iterator's range. */
  readonly from?: Revision;
  /** The last MVCC revision to read. */
  readonly upTo: number;

  /**
   * Needed if `from` is set: reads the applied index, compacted revision and members, which `iterator` then skips.
   * Create it after `iterator`, so that its view of the database is at least as new.
   */
  readonly head?: EngineIterator;
}

/**
 * Reads the records whose keys sort before the MVCC history: the last applied log position, the compacted revision and
 * the members. `ahead` returns the further key-value pairs that the same engine read delivered.
 */
async function readHead(
  iterator: EngineIterator,
): Promise<{ readonly head: Head & { applied: AppliedPoint }; readonly ahead: readonly Pair[] }> {
  const head: Head = { applied: undefined, compactedRevision: -1, members: [] };
  for (;;) {
    const pairs = await iterator.next(HEAD_SLICE);
    const history = pairs.findIndex(([key]) => tableOf(key) >= stateTable.revision);
    const taken = history === -1 ? pairs.length : history;
    for (const [key, record] of pairs.slice(0, taken)) takeHeadRecord(head, stateSubkey(key), record);
    if (pairs.length === 0 || history !== -1) return { head: checkedHead(head), ahead: pairs.slice(taken) };
  }
}

function takeHeadRecord(head: Head, subkey: Buffer, record: Buffer): void {
  switch (subkey[0]) {
    case stateTable.applied:
      head.applied = decodeRecord(decodeApplied, subkey, record, 'the applied point');
      return;
    case stateTable.compacted:
      head.compactedRevision = decodeRecord(decodeNumber, subkey, record, 'the compacted revision');
      return;
    case stateTable.member:
      head.members.push(decodeRecord(decodeMember, subkey, record, 'a member record'));
      return;
    default:
      throw new StorageCorruptionError(`a state record is stored under the unknown key ${hex(subkey)}`);
  }
}

function checkedHead(head: Head): Head & { applied: AppliedPoint } {
  const { applied, compactedRevision } = head;
  if (applied === undefined) throw new StorageCorruptionError('the applied point is missing');
  if (compactedRevision > applied.revision) {
    const text = `the state is compacted at ${compactedRevision}, after its own revision ${applied.revision}`;
    throw new StorageCorruptionError(text);
  }
  return { ...head, applied };
}

function missingRevision(main: number, found: string): StorageCorruptionError {
  return new StorageCorruptionError(`revision ${main} is missing from the state: ${found}`);
}

function hex(bytes: Buffer): string {
  return bytes.toString('hex');
}
