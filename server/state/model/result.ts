/** The outputs of applying a command, as plain data: its result, its watch events and the records to store. */
import type { ByteString } from '../../lib/bytes.ts';
import type { ErrorCode } from '../../lib/quorate-error.ts';
import type { AuthWrite } from './auth-records.ts';
import type { Alarm, RangeQuery } from './command.ts';
import { isSessionWriteKind, type SessionWrite } from './command-kinds.ts';
import type { GrantEntry } from './grant-entry.ts';

/** The position of a write: `main` is its request's store revision, and `sub` its 0-based index in the request. */
export interface Revision {
  readonly main: number;
  readonly sub: number;
}

export interface KeyValue {
  readonly key: ByteString;
  readonly value: ByteString;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

/** Why a key was deleted. It lets a watcher distinguish an explicit delete from a lease expiry. */
export type DeleteCause = 'delete' | 'txn' | 'leaseExpired' | 'leaseRevoked';

/** A change of one key. For a delete, only `key` and `modRevision` of `kv` are set. */
export interface Event {
  readonly type: 'put' | 'delete';
  readonly kv: KeyValue;
  readonly revision: Revision;
  readonly prevKv: KeyValue | undefined;
  /** Set for deletes, except those stored by releases that did not record a cause. */
  readonly cause?: DeleteCause;
}

export interface LeaseInfo {
  readonly id: bigint;
  /** The full TTL with which the lease was granted. */
  readonly ttlMs: number;
  /** How long the lease may wait for its client after an outage. Absent for an ordinary lease. */
  readonly outageGraceMs?: number;
  /** The remaining TTL at the last checkpoint, which a new leader starts from. 0 means the full TTL. */
  readonly remainingMs: number;
  /** The index of the log entry that granted the lease. It distinguishes leases that reuse an ID. */
  readonly grantedIndex: number;
  /** The ID of the user that created the lease. Stored leases may lack it, so apply must not depend on it. */
  readonly owner?: number;
  /** The name of the client whose session created the lease. Apply must not depend on it either. */
  readonly client?: string;
}

/** The replicated counters that all sessions share. */
export interface SessionClock {
  /** Cluster time, the replicated clock. It never goes back, and it stands still while there is no leader. */
  readonly timeMs: number;
  /** The last session ID assigned. IDs are never reused. */
  readonly lastId: number;
}

/** The replicated counters that all locks, semaphores and elections share. They only increase. */
export interface GrantClock {
  readonly lastPlace: number;
  readonly lastToken: number;
  /** The number of commands that changed any lock's holders or waiters. Observers use it as a version. */
  readonly changes: number;
}

export interface SessionInfo {
  readonly id: number;
  readonly clientName: string;
  readonly ttlMs: number;
  /**
   * The last sequence number that the client acknowledged. Cached replies up to this number are dropped, and writes up
   * to it that were not applied never will be.
   */
  readonly settled: number;
  /** The highest sequence number applied, or 0 if there is none. */
  readonly applied: number;
  /** When the session's last command was applied, in milliseconds on the replicated clock. */
  readonly contactMs: number;
  /** The ID of the user that owns the session. 0 until an authenticated user opens it or writes through it. */
  readonly user: number;
}

/**
 * The stored outcome of a session write. It also carries the session's last acknowledged sequence number and last
 * activity time, so that the session's own record need not be rewritten for each write.
 */
export interface SessionReply extends Pick<SessionInfo, 'settled' | 'contactMs'> {
  readonly session: number;
  readonly sequence: number;
  readonly outcome: SessionOutcome;
  /** The store revision after the write. */
  readonly revision: number;
  /**
   * Set only on disk, where one record can stand for several replies: the number of the session's preceding replies
   * that this record also represents. Their revisions are consecutive.
   */
  readonly before?: number;
}

export type CommandResult =
  | { readonly kind: 'put'; readonly prevKv: KeyValue | undefined }
  | { readonly kind: 'deleteRange'; readonly deleted: number; readonly prevKvs: readonly KeyValue[] }
  | { readonly kind: 'txn'; readonly succeeded: boolean; readonly results: readonly TxnOpResult[] }
  | { readonly kind: 'compact' }
  | { readonly kind: 'publishMember' }
  | { readonly kind: 'leaseGrant'; readonly id: bigint; readonly ttlMs: number; readonly outageGraceMs?: number }
  | { readonly kind: 'leaseRevoke' }
  /**
   * `expired` lists the leases that ended. The command's other leases no longer existed, or were skipped to limit the
   * keys and locks removed at once (EXPIRE_KEYS_TARGET). Empty if the command is from an earlier term.
   */
  | { readonly kind: 'leaseExpire'; readonly expired: readonly bigint[] }
  | { readonly kind: 'leaseCheckpoint' }
  | { readonly kind: 'sessionOpen'; readonly id: number; readonly ttlMs: number }
  /** `expired` lists the client sessions that ended. If too many are due, the next `clusterTime` ends the rest. */
  | { readonly kind: 'clusterTime'; readonly expired: readonly number[] }
  | { readonly kind: 'void' }
  /**
   * `token` (fencing token) is 0 for a waiter. `place` (arrival number) is 0 for a failed try-lock. `change` is the
   * version of the cluster's lock state after the command.
   */
  | ({ readonly kind: 'grantAcquire'; readonly change: number } & Pick<GrantEntry, 'place' | 'token' | 'slots'>)
  /** `released` is false if the holder or waiter no longer existed. */
  | { readonly kind: 'grantRelease'; readonly released: boolean }
  | { readonly kind: 'grantForce' }
  | { readonly kind: 'grantProclaim' }
  | { readonly kind: 'raiseLevel' }
  | { readonly kind: 'changeMember' }
  | { readonly kind: 'changeAuth' }
  | { readonly kind: 'changeAlarm'; readonly alarms: readonly Alarm[] };

/** The result of one executed transaction operation. `revision` goes into the operation's response header. */
export type TxnOpResult =
  | { readonly kind: 'put'; readonly revision: number; readonly prevKv: KeyValue | undefined }
  | {
      readonly kind: 'deleteRange';
      readonly revision: number;
      readonly deleted: number;
      readonly prevKvs: readonly KeyValue[];
    }
  /**
   * `value` is the key's value afterward. `applied` is false if the sum was beyond a bound. The queue operations report
   * the depth of the queue, and whether they had an effect.
   */
  | { readonly kind: 'add'; readonly revision: number; readonly value: number; readonly applied: boolean }
  | { readonly kind: 'append'; readonly revision: number; readonly key: ByteString }
  | PendingRange
  | { readonly kind: 'txn'; readonly succeeded: boolean; readonly results: readonly TxnOpResult[] };

/**
 * A range inside a transaction. It is evaluated after apply, at the operation's position in history. This keeps apply
 * short, and members without a waiting client skip the read. Code that defers the read must pin its revision.
 */
export interface PendingRange {
  readonly kind: 'range';
  readonly query: RangeQuery;
  /** The position in MVCC history at which the read runs. It sees every write at or before this position. */
  readonly at: Revision;
  /** The revision for the operation's response header. */
  readonly revision: number;
}

export type CommandOutcome<Result extends CommandResult = CommandResult> =
  | { readonly ok: true; readonly result: Result }
  | { readonly ok: false; readonly code: ErrorCode; readonly detail: string };

/** The result of a session write. It is stored, so that a retry gets the same reply. */
export type SessionResult = Extract<CommandResult, { readonly kind: SessionWrite['kind'] }>;
export type SessionOutcome = CommandOutcome<SessionResult>;

export interface Applied<Result extends CommandResult = CommandResult> {
  readonly outcome: CommandOutcome<Result>;
  /** The store revision after the command. For a retry of an applied write, the revision after the original write. */
  readonly revision: number;
  /** The command is a retry of an applied session write: it gets the stored outcome and is not executed again. */
  readonly isReplay?: true;
  /** Watch events in revision order. Empty if no key changed. */
  readonly events: readonly Event[];
  /** The lock names whose holders or waiters changed, sorted. Undefined if there are none. */
  readonly grantNames?: readonly ByteString[] | undefined;
  /** The holders that the command removed by force, by ending their lease, or after their client reported a loss. */
  readonly lostGrants?: readonly GrantEntry[] | undefined;
  /** The lease that the command has revoked. */
  readonly revokedLease?: LeaseInfo | undefined;
  /** Records that must be stored in one atomic batch together with the applied index. */
  readonly writes: readonly StateWrite[];
}

/** The result and the changes of a command that succeeded. */
export interface Effects extends Pick<Applied, 'events' | 'writes' | 'grantNames' | 'lostGrants' | 'revokedLease'> {
  readonly result: CommandResult;
}

/** A logical change to the stored state. The storage layer owns the encoding, the CRC and the key layout. */
export type StateWrite =
  | PutRevision
  | { readonly kind: 'deleteRevision'; readonly revision: Revision }
  | { readonly kind: 'compacted'; readonly revision: number }
  | { readonly kind: 'member'; readonly member: MemberRecord }
  | { readonly kind: 'putLease'; readonly lease: LeaseInfo }
  | { readonly kind: 'deleteLease'; readonly id: bigint }
  | { readonly kind: 'sessionClock'; readonly clock: SessionClock }
  | { readonly kind: 'putSession'; readonly session: SessionInfo }
  | { readonly kind: 'deleteSession'; readonly id: number }
  /**
   * Stores the reply to a session write. A session's replies form a ring buffer of WINDOW_REPLIES entries, so this
   * overwrites the reply whose sequence number is lower by WINDOW_REPLIES.
   */
  | { readonly kind: 'putReply'; readonly reply: SessionReply }
  | { readonly kind: 'deleteReply'; readonly session: number; readonly sequence: number }
  | { readonly kind: 'grantClock'; readonly clock: GrantClock }
  /** Stores a lock holder or waiter under its arrival number, `entry.place`. */
  | { readonly kind: 'putGrant'; readonly entry: GrantEntry }
  | { readonly kind: 'deleteGrant'; readonly place: number }
  | { readonly kind: 'putAlarm' | 'deleteAlarm'; readonly alarm: Alarm }
  | AuthWrite;

/** Stores one version of a key. A `tombstone` is a delete, and uses only `cause`, `kv.key` and `kv.modRevision`. */
export interface PutRevision {
  readonly kind: 'putRevision';
  readonly revision: Revision;
  readonly tombstone: boolean;
  readonly kv: KeyValue;
  readonly cause?: DeleteCause;
}

/** A member as it is stored. Removed members keep their record. */
export interface MemberRecord extends MemberInfo {
  readonly isRemoved?: true;
  /** Set only in the record that state/recovery-mark.ts describes. */
  readonly recoveryRevision?: number;
}

export interface MemberInfo {
  readonly id: bigint;
  /** '' until the member has started and published its name. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** The member is a learner that is promoted automatically once it has caught up. */
  readonly willVote?: true;
}

/** The result of a range read. `count` is the number of keys in the range, ignoring the limit and the filters. */
export interface RangeResult {
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export function isSessionOutcome(outcome: CommandOutcome): outcome is SessionOutcome {
  return !outcome.ok || isSessionWriteKind(outcome.result.kind);
}
