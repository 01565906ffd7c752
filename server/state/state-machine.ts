/**
 * The replicated state machine. It applies a command and returns the outcome, the watch events and the records to
 * store. It must be deterministic, so it never reads a clock, draws a random number or waits. An invalid command yields
 * a refusal, never an exception.
 */
import { assert } from '../../common/assert.ts';
import { type ByteString, compareBigints } from '../lib/bytes.ts';
import { memberName } from '../lib/member-name.ts';
import { AlarmTable, type AlarmView } from './alarms.ts';
import { type Action, authorize } from './auth/authorize.ts';
import { AuthTable, type AuthView } from './auth/auth-table.ts';
import { type Caller, MEMBER, NOBODY } from './model/caller.ts';
import { checkCompact, checkDeleteRange, checkPut, checkRange, checkTxn } from './check-request.ts';
import { isSessionWrite } from './model/command-kinds.ts';
import type {
  ChangeAlarmCommand,
  ChangeAuthCommand,
  ChangeMemberCommand,
  ClusterTimeCommand,
  Command,
  CompactCommand,
  DeleteRangeCommand,
  PublishMemberCommand,
  PutCommand,
  RangeQuery,
  SessionOpenCommand,
  Stamp,
  TxnCommand,
} from './model/command.ts';
import { applyGrant } from './grant-commands.ts';
import type { GrantView } from './grant/grant-table.ts';
import { checkpointLeases, expireLeases, grantLease, revokeLease } from './lease-commands.ts';
import type { LeaseView } from './lease/lease-table.ts';
import { MemberTable } from './members.ts';
import { Compaction, type CompactionSlice } from './mvcc/compaction.ts';
import { HashCursor } from './mvcc/hash-cursor.ts';
import { HistoryProfile } from './mvcc/history-profile.ts';
import { type KeyIndex, keyIndexOf } from './mvcc/key-index.ts';
import type { Pin } from './mvcc/pins.ts';
import { WriteSize } from './mvcc/write-size.ts';
import { PreparedDeletion } from './prepared-deletion.ts';
import { chunkEnd } from './mvcc/range-chunk.ts';
import { RANGE_SLICE_KEYS, RangeCursor } from './mvcc/range-cursor.ts';
import { afterAllOf } from './mvcc/revision.ts';
import { type PreparedKeys, RevisionWriter } from './mvcc/revision-writer.ts';
import { Store } from './mvcc/store.ts';
import type { Size } from './mvcc/store-size.ts';
import { validatePut } from './txn/etcd-ops.ts';
import { releasedBy } from './txn/release.ts';
import { comparedKeys, decidePath, executePath, plainOpsOf, rangedKeys, validatePath } from './txn/txn.ts';
import { isReadOnlyTxn } from './read-only-txn.ts';
import { type Refusal, refuse } from './model/refusal.ts';
import {
  type Applied,
  type CommandResult,
  type Effects,
  isSessionOutcome,
  type MemberInfo,
  type MemberRecord,
  type Revision,
  type StateWrite,
  type KeyValue,
} from './model/result.ts';
import { REQUEST_WRITES_MAX } from './model/write-limits.ts';
import { writtenBytesOf } from './reserve.ts';
import { FREED_ON_CLOSE_LEVEL, SESSIONS_MAX } from './session/session-limits.ts';
import { type Admission, checkAge, SessionTable, type SessionView } from './session/session-table.ts';
import { limitAtLevel } from '../lib/owners.ts';

export interface StateDeps {
  readonly store: Store;
  readonly members: readonly MemberRecord[];
  readonly sessions: SessionTable;
  readonly auth: AuthTable;
  readonly alarms: AlarmTable;
  readonly level: number;
}

export type Opened<Cursor> = { readonly ok: true; readonly cursor: Cursor } | Refusal;

export class StateMachine {
  #store: Store;
  readonly #members: MemberTable;
  #sessions: SessionTable;
  readonly #auth: AuthTable;
  readonly #alarms: AlarmTable;
  #compaction: Compaction;
  /** Prepared large deletions. Each is garbage collected with its command, even if that is never applied. */
  #deletions = new WeakMap<Command, PreparedDeletion>();
  /** The size of the discarded data, which stands in for the state that is loaded in its place. */
  #discardedHeapBytes = 0;

  /** Wraps existing state. See `create` for an empty one, and StateRebuild for loading from disk. */
  constructor({ store, members, sessions, auth, alarms, level }: StateDeps) {
    this.#store = store;
    this.#members = new MemberTable(members);
    this.#sessions = sessions;
    this.#auth = auth;
    this.#alarms = alarms;
    this.#compaction = new Compaction(store);
    store.level = level;
  }

  /** Returns a state machine with an empty store at revision 1. */
  static create({ members }: { readonly members: readonly MemberInfo[] }): StateMachine {
    const deps = { store: new Store(), sessions: new SessionTable(), auth: new AuthTable(), alarms: new AlarmTable() };
    return new StateMachine({ ...deps, members, level: 0 });
  }

  get revision(): number {
    return this.#store.revision;
  }

  /** The revision of the last recovery that may have lost writes, or 0. It never changes within one cluster. */
  get recoveryRevision(): number {
    return this.#members.recoveryRevision;
  }

  /** -1 if the store was never compacted. */
  get compactedRevision(): number {
    return this.#store.compactedRevision;
  }

  /** The estimated disk size of all keys, values and old versions. It shrinks as compaction removes versions. */
  get bytes(): number {
    return this.#store.size.bytes;
  }

  /** The estimated disk size of the current versions of existing keys: `bytes` without old versions and tombstones. */
  get liveBytes(): number {
    return this.#store.size.liveBytes;
  }

  /** The number of keys in memory, including deleted keys that are not compacted yet. */
  get keyCount(): number {
    return this.#store.keys.size;
  }

  /** The number of keys that exist now. */
  get liveKeyCount(): number {
    return this.#store.liveKeys.size;
  }

  /** The estimated heap that the whole state takes: keys, history, leases, locks, sessions and users. */
  get heapBytes(): number {
    return this.#store.heapBytes + this.#sessions.heapBytes + this.#auth.heapBytes + this.#discardedHeapBytes;
  }

  /** The part of `heapBytes` that locks and leases take, or that sessions take. */
  heapBytesOf(use: 'coordination' | 'access' | 'session'): number {
    return use === 'coordination'
      ? this.#store.leases.heapBytes + this.#store.grants.heapBytes
      : this.#sessions.heapBytes;
  }

  /** The most keys that one request could delete now. */
  get deletableKeys(): number {
    return Math.min(this.liveKeyCount, REQUEST_WRITES_MAX);
  }

  /** What the old versions and deleted keys take. It is part of `bytes` and `heapBytes`. */
  get history(): Size {
    const { bytes, liveBytes, historyHeapBytes } = this.#store.size;
    return { bytes: bytes - liveBytes, heapBytes: historyHeapBytes };
  }

  /** The part of `history` that only another write makes removable: the keys that a compacted last revision deleted. */
  get stuckHistory(): Size {
    return this.#store.size.deletedAt(this.compactedRevision === this.revision ? this.revision : -1);
  }

  /** Starts to find out how much a compaction at each revision would free. */
  openHistoryProfile(): HistoryProfile {
    return new HistoryProfile(this.#store);
  }

  /** Counts the keys that a transaction's comparisons over key ranges visit. Counting stops above `max`. */
  comparedKeys(txn: TxnCommand, max: number): number {
    return comparedKeys(this.#store, txn, max);
  }

  /** Counts the keys that a transaction's ranges cover. Counting stops above `max`. */
  rangedKeys(txn: TxnCommand, max: number): number {
    return rangedKeys(this.#store, txn, max);
  }

  /** The cluster's feature level, like etcd's cluster version. Every member supports all commands up to it. */
  get level(): number {
    return this.#store.level;
  }

  get keyIndex(): KeyIndex {
    return keyIndexOf(this.#store);
  }

  get leases(): LeaseView {
    return this.#store.leases;
  }

  get grants(): GrantView {
    return this.#store.grants;
  }

  get sessions(): SessionView {
    return this.#sessions;
  }

  get auth(): AuthView {
    return this.#auth;
  }

  get alarms(): AlarmView {
    return this.#alarms;
  }

  /** Returns the error if the caller lacks permission or an alarm forbids the action, otherwise undefined. */
  authorize(caller: Caller, action: Action): Refusal | undefined {
    const { leases, grants } = this.#store;
    return (
      authorize({ auth: this.#auth, leases, grants }, caller, action) ?? this.#alarms.refusalOf(action, this.liveBytes)
    );
  }

  /** Whether the caller may use a session. With authentication enabled, it must be the caller's or have no owner. */
  ownsSession(caller: Caller, id: number): boolean {
    if (!this.#auth.isEnabled || caller === MEMBER) return true;
    const owner = this.#sessions.userOf(id);
    const user = this.#auth.userOf(caller);
    return owner !== undefined && user !== undefined && (owner === 0 || owner === user.id);
  }

  /** Returns the members sorted by ID. The array is never mutated. */
  members(): readonly MemberInfo[] {
    return this.#members.all();
  }

  /** Returns the members followed by the removed ones, which is the list that a joining member receives. */
  memberRecords(): readonly MemberRecord[] {
    const gone = { name: '', peerUrls: [], clientUrls: [], isRemoved: true } as const;
    return [...this.#members.all(), ...[...this.#members.removed].sort(compareBigints).map((id) => ({ id, ...gone }))];
  }

  get removedMembers(): ReadonlySet<bigint> {
    return this.#members.removed;
  }

  /**
   * Applies one command. Ranges in a transaction are returned as PendingRange: to read one, call `openRange` or `pin`
   * before the next `apply` or `compactionStep`.
   *
   * `entryTerm` and `entryIndex` identify the command's log entry. With term 0, commands tied to a leader's term have
   * no effect. With a `stamp`, the command is a session write, which is applied at most once and in sequence.
   */
  apply(command: Command, entryTerm = 0, entryIndex = 0, stamp?: Stamp, caller: Caller = NOBODY): Applied {
    if (stamp !== undefined) return this.#applyStamped(command, entryIndex, stamp, caller);
    // The leader authorized a membership change before appending it. Raft has adopted it, so apply must not reject it.
    const refusal = command.kind === 'changeMember' ? undefined : this.authorize(caller, command);
    return refusal === undefined ? this.#apply(command, entryTerm, entryIndex, caller) : this.#refused(refusal);
  }

  #apply(command: Command, entryTerm: number, entryIndex: number, caller: Caller, client = ''): Applied {
    switch (command.kind) {
      case 'put':
        return command.reserve === undefined ? this.#applyPut(command) : this.#applyFromReserve(command);
      case 'deleteRange':
        return this.#applyDeleteRange(command);
      case 'txn':
        return command.reserve === undefined ? this.#applyTxn(command) : this.#applyFromReserve(command);
      case 'compact':
        return this.#applyCompact(command);
      case 'publishMember':
        return this.#applyPublish(command);
      case 'changeMember':
        return this.#applyMemberChange(command);
      case 'changeAuth':
        return this.#applyAuthChange(command);
      case 'changeAlarm':
        return this.#applyAlarmChange(command);
      case 'leaseGrant':
        return this.#fromEffects(grantLease(this.#store, command, entryIndex, this.userIdOf(caller), client));
      case 'leaseRevoke':
        return this.#fromEffects(revokeLease(this.#store, command, this.#sessions.timeMs, this.#prepared(command)));
      case 'leaseExpire':
        return this.#fromEffects(
          expireLeases(this.#store, command, entryTerm, this.#sessions.timeMs, this.#prepared(command)),
        );
      case 'leaseCheckpoint':
        return this.#fromEffects(checkpointLeases(this.#store, command, entryTerm));
      case 'sessionOpen':
        return this.#applySessionOpen(command, caller);
      case 'clusterTime':
        return this.#applyClusterTime(command, entryTerm);
      case 'void':
        return this.#refused(refuse('UNKNOWN_COMMAND', 'a void write of no session'));
      case 'raiseLevel':
        this.#store.level = Math.max(this.#store.level, command.level);
        return this.#applied({ kind: 'raiseLevel' }, { events: [], writes: [] });
      default:
        // `applyGrant` also refuses a command of an unknown kind.
        return this.#fromEffects(
          applyGrant(this.#store, command, this.#sessions.timeMs, this.userIdOf(caller) || client),
        );
    }
  }

  /**
   * Does one step of collecting the keys of a command that deletes more than `sliceKeys` keys, so that applying it is
   * short. Returns whether more steps follow. Pass the same command object to every call and to `apply`.
   */
  prepareDeletion(command: Command, sliceKeys: number): boolean {
    const begun = this.#deletions.get(command);
    const deletion = begun?.isCurrent === true ? begun : PreparedDeletion.of(this.#store, command, sliceKeys);
    if (deletion === undefined) return false;
    this.#deletions.set(command, deletion);
    return deletion.step();
  }

  #prepared(command: Command): PreparedKeys | undefined {
    const deletion = this.#deletions.get(command);
    return deletion?.isCurrent === true ? deletion.keys : undefined;
  }

  /** Evaluates a read-only transaction against the current state, without a log entry. */
  readTxn(txn: TxnCommand): Applied {
    assert(isReadOnlyTxn(txn), 'readTxn of a txn that writes');
    return this.#applyTxn(txn);
  }

  /**
   * Opens a range read and runs it for up to `maxKeys` keys. Returns FUTURE_REVISION or COMPACTED for an unreadable
   * revision. `at` comes from a PendingRange, a transaction's read that completes after apply, and overrides the
   * query's revision. Apply has validated `at`; the caller must have pinned it against compaction or call right after
   * apply.
   *
   * Drive the cursor as RangeProgress describes, and close it if you abandon it. Records listed by its missing() method
   * may belong to recent writes that have not reached the disk yet.
   */
  openRange(query: RangeQuery, at?: Revision, maxKeys = RANGE_SLICE_KEYS): Opened<RangeCursor> {
    if (at !== undefined) {
      assert(at.main >= this.#compaction.prunedTo, 'read at a revision that was not kept', { main: at.main });
      return { ok: true, cursor: new RangeCursor(this.#store, query, at, maxKeys) };
    }
    const refusal = checkRange(query) ?? this.#store.checkReadable(query.revision);
    if (refusal !== undefined) return refusal;
    const point = afterAllOf(query.revision > 0 ? query.revision : this.revision);
    return { ok: true, cursor: new RangeCursor(this.#store, query, point, maxKeys) };
  }

  /** Returns the stored size of the version of `key` at position `at`, without reading it, or 0 if there is none. */
  bytesAt(key: ByteString, at: Revision): number {
    return this.#store.keys.get(key)?.bytesAt(at) ?? 0;
  }

  /** Returns the current version of `key`, if it exists. */
  live(key: ByteString): KeyValue | undefined {
    return this.#store.live(key);
  }

  /** Visits up to `max` existing keys from `from` on. Returns the key at which to resume, if any is left. */
  visitKeys(from: ByteString, max: number, visit: (kv: KeyValue) => void): ByteString | undefined {
    return this.#store.liveKeys.scan(from, undefined, max, ({ live }) => {
      if (live !== undefined) visit(live);
      return true;
    });
  }

  /** Returns the key before which the first chunk of a streamed range ends, or undefined if it is the only chunk. */
  chunkEnd(query: RangeQuery): ByteString | undefined {
    return chunkEnd(this.#store, query);
  }

  /** Protects the versions that a read at `revision` needs from physical compaction, until the pin is released. */
  pin(revision: Revision): Pin {
    assert(revision.main >= this.#compaction.prunedTo, 'pin on a revision that was not kept', { main: revision.main });
    return this.#store.pins.pin(revision.main);
  }

  /**
   * Opens a hash of the history up to `revision` (0 for the current one). Feed the cursor every record up to
   * `cursor.revision`, from a disk scan that starts after this call and after those writes were stored.
   */
  openHash(revision: number): Opened<HashCursor> {
    if (!Number.isSafeInteger(revision) || revision < 0) return refuse('INVALID_REVISION', `${revision}`);
    const refusal = this.#store.checkReadable(revision);
    if (refusal !== undefined) return refusal;
    return { ok: true, cursor: new HashCursor(this.#store, revision === 0 ? this.revision : revision) };
  }

  /** Whether `compactionStep` has work: false once no compacted versions remain, except those that reads still need. */
  get hasCompactionWork(): boolean {
    return this.#compaction.hasWork;
  }

  /** The revision up to which physical compaction is complete, once the writes from compactionStep are stored. */
  get removedRevision(): number {
    return this.#compaction.removedTo;
  }

  /** Runs one slice of physical compaction. It visits up to `maxKeys` keys and removes up to as many versions. */
  compactionStep(maxKeys: number): CompactionSlice {
    return this.#compaction.step(maxKeys);
  }

  /**
   * Frees the keys, leases, locks and sessions, because a snapshot is replacing this state. The revisions, members, users
   * and alarms stay readable. Nothing may be applied afterward.
   */
  discardData(): void {
    this.#discardedHeapBytes += this.#store.heapBytes + this.#sessions.heapBytes;
    const { timeMs, lastId } = this.#sessions;
    const { revision, compactedRevision, level } = this;
    this.#store = new Store({ revision, compactedRevision });
    this.#store.level = level;
    this.#compaction = new Compaction(this.#store);
    this.#deletions = new WeakMap();
    this.#sessions = new SessionTable();
    this.#sessions.restore({ kind: 'sessionClock', clock: { timeMs, lastId } });
  }

  #applyPut(command: PutCommand): Applied {
    const refusal = checkPut(command) ?? validatePut(this.#store, command);
    if (refusal !== undefined) return this.#refused(refusal);
    const writer = new RevisionWriter(this.#store, 'delete');
    const prevKv = writer.put(command);
    return this.#applied({ kind: 'put', prevKv: command.prevKv ? prevKv : undefined }, writer);
  }

  #applyDeleteRange(command: DeleteRangeCommand): Applied {
    const prepared = this.#prepared(command);
    const refusal = checkDeleteRange(command) ?? new WriteSize(this.#store, prepared).addDelete(command);
    if (refusal !== undefined) return this.#refused(refusal);
    const writer = new RevisionWriter(this.#store, 'delete', prepared);
    const deleted = writer.deleteRange(command);
    const prevKvs = command.prevKv ? deleted : [];
    return this.#applied({ kind: 'deleteRange', deleted: deleted.length, prevKvs }, writer);
  }

  #applyTxn(command: TxnCommand): Applied {
    const malformed = checkTxn(command);
    if (malformed !== undefined) return this.#refused(malformed);
    const path = decidePath(this.#store, command);
    const prepared = this.#prepared(command);
    const refusal = validatePath(this.#store, path, prepared);
    if (refusal !== undefined) return this.#refused(refusal);
    const writer = new RevisionWriter(this.#store, 'txn', prepared);
    const result = { kind: 'txn', succeeded: path.succeeded, results: executePath(writer, path) } as const;
    const released = releasedBy(plainOpsOf(path));
    if (released.length === 0) return this.#applied(result, writer);
    const freed = this.#store.grants.releaseAll(released, this.#sessions.timeMs);
    const writes = [...writer.writes, ...freed.writes];
    return this.#applied(result, { events: writer.events, writes, grantNames: freed.names });
  }

  #applyFromReserve(command: PutCommand | TxnCommand): Applied {
    const { liveBytes } = this;
    const bytes = writtenBytesOf(command, (key) => this.#store.live(key)?.value.length ?? 0);
    const applied = command.kind === 'put' ? this.#applyPut(command) : this.#applyTxn(command);
    if (applied.events.length === 0) return applied;
    return { ...applied, writes: [...applied.writes, ...this.#alarms.useReserve(bytes, liveBytes)] };
  }

  #applyCompact(command: CompactCommand): Applied {
    const refusal = checkCompact(command) ?? this.#store.compact(command.revision);
    if (refusal !== undefined) return this.#refused(refusal);
    const writes: readonly StateWrite[] = [
      { kind: 'compacted', revision: command.revision },
      ...this.#alarms.compacted(),
    ];
    return this.#applied({ kind: 'compact' }, { events: [], writes });
  }

  #applyPublish(command: PublishMemberCommand): Applied {
    const member = this.#members.publish(command);
    if (member === undefined) return this.#refused(refuse('MEMBER_NOT_FOUND', memberName(command.id)));
    return this.#applied({ kind: 'publishMember' }, { events: [], writes: [{ kind: 'member', member }] });
  }

  #applyMemberChange(command: ChangeMemberCommand): Applied {
    const records = this.#members.change(command);
    // A member that has joined later starts with the changed list, and must still clear the former member's alarms.
    const gone = command.change === 'remove' ? command.id : command.change === 'replace' ? command.replaces : undefined;
    const cleared = gone === undefined ? [] : this.#alarms.forget(gone);
    const writes = [...records.map((member): StateWrite => ({ kind: 'member', member })), ...cleared];
    if (writes.length === 0) return this.#refused(refuse('MEMBER_NOT_FOUND', memberName(command.id)));
    return this.#applied({ kind: 'changeMember' }, { events: [], writes });
  }

  #applyAuthChange({ change }: ChangeAuthCommand): Applied {
    const writes = this.#auth.apply(change);
    return 'ok' in writes ? this.#refused(writes) : this.#applied({ kind: 'changeAuth' }, { events: [], writes });
  }

  #applyAlarmChange(command: ChangeAlarmCommand): Applied {
    const changed = this.#alarms.change(command);
    if ('ok' in changed) return this.#refused(changed);
    const { alarms, writes } = changed;
    return this.#applied({ kind: 'changeAlarm', alarms }, { events: [], writes });
  }

  #applySessionOpen(command: SessionOpenCommand, caller: Caller): Applied {
    const opened = this.#sessions.open(command, this.userIdOf(caller), limitAtLevel(SESSIONS_MAX, this.level));
    if ('ok' in opened) return this.#refused(opened);
    const { id, writes } = opened;
    return this.#applied({ kind: 'sessionOpen', id, ttlMs: command.ttlMs }, { events: [], writes });
  }

  #applyClusterTime(command: ClusterTimeCommand, entryTerm: number): Applied {
    const { expired, writes } = this.#sessions.advance(command, entryTerm, this.level >= FREED_ON_CLOSE_LEVEL);
    const grants = this.#store.grants.advance(this.#sessions.timeMs);
    const changes = { events: [], writes: [...writes, ...grants.writes], grantNames: grants.names };
    return this.#applied({ kind: 'clusterTime', expired }, changes);
  }

  /** Applies a session write. A write that fails also uses up its sequence number, so a retry gets the same error. */
  #applyStamped(command: Command, entryIndex: number, stamp: Stamp, caller: Caller): Applied {
    if (!this.ownsSession(caller, stamp.session)) {
      // Another user's session is reported as expired, so that the error does not disclose that the session exists.
      const unauthenticated = this.authorize(caller, { kind: 'anyUser' });
      return this.#refused(unauthenticated ?? refuse('SESSION_EXPIRED', `session ${stamp.session}`));
    }
    const admission = this.#sessions.admit(stamp, this.userIdOf(caller), this.level >= FREED_ON_CLOSE_LEVEL);
    if (admission.kind === 'refused') return { ...this.#refused(admission.refusal), writes: admission.writes };
    if (admission.kind === 'known') return this.#replay(admission);
    const applied = this.#applyOfSession(command, entryIndex, caller, stamp.session);
    const { outcome, revision, events, writes, grantNames, lostGrants, revokedLease } = applied;
    assert(isSessionOutcome(outcome), 'session write has an unexpected result kind', { kind: command.kind });
    const kept = this.#sessions.keep(stamp, outcome, revision);
    return { outcome, revision, events, writes: [...writes, kept], grantNames, lostGrants, revokedLease };
  }

  /** Returns the caller's user ID, or 0 if the caller is not a user or authentication is disabled. */
  userIdOf(caller: Caller): number {
    return this.#auth.isEnabled ? (this.#auth.userOf(caller)?.id ?? 0) : 0;
  }

  #applyOfSession(command: Command, entryIndex: number, caller: Caller, session: number): Applied {
    if (!isSessionWrite(command)) {
      return this.#refused(refuse('UNKNOWN_COMMAND', `${command.kind} as a write of a session`));
    }
    if (command.kind === 'void') return this.#applied({ kind: 'void' }, { events: [], writes: [] });
    const refusal = this.authorize(caller, command);
    const isCounted = command.kind === 'leaseGrant' || 'durationMs' in command;
    const client = isCounted ? this.#sessions.clientOf(session) : '';
    return refusal ? this.#refused(refusal) : this.#apply(command, 0, entryIndex, caller, client);
  }

  #replay({ reply, writes }: Extract<Admission, { kind: 'known' }>): Applied {
    const outcome = checkAge(reply.outcome, this.compactedRevision) ?? reply.outcome;
    return { outcome, revision: reply.revision, events: [], writes, isReplay: true };
  }

  #fromEffects(effects: Effects | Refusal): Applied {
    return 'ok' in effects ? this.#refused(effects) : this.#applied(effects.result, effects);
  }

  #applied(result: CommandResult, effects: Omit<Effects, 'result'>): Applied {
    const { events, writes, grantNames = [], lostGrants, revokedLease } = effects;
    const changedNames = grantNames.length === 0 ? undefined : grantNames;
    const outcome = { ok: true, result } as const;
    return { outcome, revision: this.revision, events, writes, grantNames: changedNames, lostGrants, revokedLease };
  }

  #refused(refusal: Refusal): Applied {
    return { outcome: refusal, revision: this.revision, events: [], writes: [] };
  }
}
