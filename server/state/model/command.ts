/**
 * The commands in the Raft log, as plain data. A released command's behavior never changes; new behavior needs a new
 * kind or version. The state machine rejects an unknown kind deterministically instead of crashing.
 */
import type { ByteString } from '../../lib/bytes.ts';
import type { Permission } from './auth-records.ts';
import type { NewRequest } from './grant-entry.ts';

export type Command =
  | PutCommand
  | DeleteRangeCommand
  | TxnCommand
  | CompactCommand
  | PublishMemberCommand
  | LeaseGrantCommand
  | LeaseRevokeCommand
  | LeaseExpireCommand
  | LeaseCheckpointCommand
  | SessionOpenCommand
  | ClusterTimeCommand
  | VoidCommand
  | GrantCommand
  | RaiseLevelCommand
  | ChangeMemberCommand
  | ChangeAuthCommand
  | ChangeAlarmCommand;

export type GrantCommand =
  | GrantAcquireCommand
  | GrantReleaseCommand
  | GrantForceCommand
  | GrantProclaimCommand
  | GrantExtendCommand
  | GrantReleaseOwnedCommand;

/** Identifies a write within a client session, so that retries are deduplicated. Other writes have no stamp. */
export interface Stamp {
  readonly session: number;
  /** The write's sequence number in its session, starting at 1. */
  readonly sequence: number;
  /** The client has received or abandoned the replies up to this sequence number, so members may drop them. */
  readonly settled: number;
}

/**
 * Why a write may use the reserve during a NOSPACE alarm (state/reserve.ts). `records`: it stores only a recipe's own
 * records. `data`: it moves a job, or stores an application's data together with an acknowledgement or a feed's cursor.
 */
export type ReserveUse = 'records' | 'data';

export interface PutCommand {
  readonly kind: 'put';
  readonly key: ByteString;
  readonly value: ByteString;
  /** The lease to attach the key to, or 0n for none. */
  readonly lease: bigint;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
  /** Never set inside a transaction. */
  readonly reserve?: ReserveUse;
}

export interface DeleteRangeCommand {
  readonly kind: 'deleteRange';
  readonly key: ByteString;
  /** '' selects the single key and '\0' every key >= `key`. Any other value selects [key, rangeEnd). */
  readonly rangeEnd: ByteString;
  readonly prevKv: boolean;
}

export interface TxnCommand {
  readonly kind: 'txn';
  readonly compares: readonly Compare[];
  readonly success: readonly TxnOp[];
  readonly failure: readonly TxnOp[];
  /** Never set in a nested transaction. */
  readonly reserve?: ReserveUse;
}

export type TxnOp =
  | RangeQuery
  | PutCommand
  | DeleteRangeCommand
  | TxnCommand
  | FenceOp
  | AddOp
  | AppendOp
  | EnqueueOp
  | ClaimOp
  | DispatchOp
  | ReleaseOp;

/** A transaction operation other than a nested transaction. state/txn/op-kinds.ts defines the behavior of each. */
export type PlainOp = Exclude<TxnOp, TxnCommand>;

/** Adds `delta` to the integer that `key` holds as decimal text. A missing key counts as 0. */
export interface AddOp {
  readonly kind: 'add';
  readonly key: ByteString;
  readonly delta: number;
  /** Inclusive bounds of the sum. */
  readonly min: number | undefined;
  readonly max: number | undefined;
  /** The lease of the key if this operation creates it, or 0n for none. An existing key keeps its lease. */
  readonly lease: bigint;
  /** If the sum is beyond a bound, skip this operation instead of failing the transaction. */
  readonly reportBounds: boolean;
}

/** Writes a value under a new key that sorts after all keys appended to the same prefix before. */
export interface AppendOp {
  readonly kind: 'append';
  /** The prefix of the new key. */
  readonly key: ByteString;
  readonly value: ByteString;
  readonly lease: bigint;
}

/** Gives a job to a free slot of a consumer, or else stores it. See EnqueueRequest in proto/etcd/kv.proto. */
export interface EnqueueOp {
  readonly kind: 'enqueue';
  /** The prefix of the queue. */
  readonly key: ByteString;
  readonly value: ByteString;
  readonly place: ByteString;
  readonly id: ByteString;
  readonly maxDepth: number;
  /** Keeps a job with the ID of an unfinished job, to run after that job. */
  readonly isRerun?: boolean;
  /** Set for a new job of a group. */
  readonly maxGroupDepth?: number;
  /** The job gives up its place at the head of its group. */
  readonly leavesGroup?: boolean;
}

/** Changes a queue's limit or advances a group, and fills free slots. See DispatchRequest in proto/etcd/kv.proto. */
export interface DispatchOp {
  readonly kind: 'dispatch';
  /** The prefix of the queue. */
  readonly key: ByteString;
  readonly limit: number | undefined;
  readonly group: ByteString;
}

/** Ends the attempt in a consumer's slot, and takes the next job. See ClaimRequest in proto/etcd/kv.proto. */
export interface ClaimOp {
  readonly kind: 'claim';
  /** The prefix of the queue. */
  readonly key: ByteString;
  readonly consumer: ByteString;
  readonly slot: number;
  readonly lease: bigint;
  readonly token: number;
  readonly isDone: boolean;
  readonly id: ByteString;
}

/** Releases all locks of the acquire request `attempt`. Fails the transaction unless the request holds the lock `key`. */
export interface ReleaseOp {
  readonly kind: 'release';
  /** The name of a lock. */
  readonly key: ByteString;
  readonly attempt: string;
}

/** Stores the fencing token at `key` in decimal. Fails the transaction if the key holds a higher token. */
export interface FenceOp {
  readonly kind: 'fence';
  readonly key: ByteString;
  readonly token: number;
}

export interface CompactCommand {
  readonly kind: 'compact';
  readonly revision: number;
}

/** Publishes a member's name and client URLs to the cluster. */
export interface PublishMemberCommand {
  readonly kind: 'publishMember';
  readonly id: bigint;
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** Changes the membership. Except for `update`, it is carried in the log entry that changes the Raft configuration. */
export interface ChangeMemberCommand {
  readonly kind: 'changeMember';
  readonly change: 'add' | 'addLearner' | 'promote' | 'remove' | 'update' | 'replace';
  /** The member's ID. The ID of a removed member cannot be added again. */
  readonly id: bigint;
  /** The peer URLs of an added member, or the new ones for `update`. */
  readonly peerUrls: readonly string[];
  /** For `replace`: the ID of the member to remove. */
  readonly replaces?: bigint;
}

export interface LeaseGrantCommand {
  readonly kind: 'leaseGrant';
  /** The lease ID, never 0n. */
  readonly id: bigint;
  readonly ttlMs: number;
  /** How long the lease may wait for its client after an outage. Absent for an ordinary lease. */
  readonly outageGraceMs?: number;
}

interface LossReport {
  /** The lease has expired in its client. The field has no feature level, so it must not affect replicated state. */
  readonly isLost?: true;
}

/** Revokes a lease at a client's request. */
export interface LeaseRevokeCommand extends LossReport {
  readonly kind: 'leaseRevoke';
  readonly id: bigint;
  /** The holders on the lease may still be working, so their lock-delays apply. */
  readonly isForced?: true;
  /** With `isLost`: the client was connected, so no outage explains the expiry. */
  readonly wasBlocked?: true;
  /** The lease's waiters leave for another reason than a timeout. */
  readonly isCanceled?: true;
  /** Outside a session, the client's `renewerLabel`. It has no feature level, so only events may use it. */
  readonly sender?: string;
}

/** Identifies a lease unambiguously, even if its ID is reused later. */
export interface LeaseGranted {
  readonly id: bigint;
  /** The index of the log entry that granted the lease. */
  readonly grantedIndex: number;
}

/** Ends leases that expired on the clock of the leader of `term`. Ignored in a log entry of another term. */
export interface LeaseExpireCommand {
  readonly kind: 'leaseExpire';
  readonly term: number;
  readonly leases: readonly ExpiredLease[];
}

export interface ExpiredLease extends LeaseGranted {
  /** The time since the last renewal or the disconnect. It has no feature level, so it must not affect replicated state. */
  readonly silentMs?: number;
}

/** Records remaining TTLs as measured by the leader of `term`. It has no effect in a log entry of another term. */
export interface LeaseCheckpointCommand {
  readonly kind: 'leaseCheckpoint';
  readonly term: number;
  /** A `remainingMs` of 0 clears the lease's recorded remaining TTL, so that its full TTL applies again. */
  readonly leases: readonly (LeaseGranted & { readonly remainingMs: number })[];
}

export interface SessionOpenCommand {
  readonly kind: 'sessionOpen';
  /** A label for diagnostics. It is also compared when a client resumes the session. */
  readonly clientName: string;
  /** The session expires after this long without a write, measured on the replicated clock. */
  readonly ttlMs: number;
}

/** Advances the replicated clock to `ms`, as measured by the leader of `term`. Ignored in an entry of another term. */
export interface ClusterTimeCommand {
  readonly kind: 'clusterTime';
  readonly term: number;
  readonly ms: number;
}

/** A no-op session write. It keeps the session alive, or uses up the sequence number of an abandoned write. */
export interface VoidCommand {
  readonly kind: 'void';
}

/** Queues for one or more locks, and acquires them at once if they are free. See state/grant. */
export interface GrantAcquireCommand extends NewRequest {
  readonly kind: 'grantAcquire';
}

/** Releases a held lock or cancels a waiting acquire request. */
export interface GrantReleaseCommand extends LossReport {
  readonly kind: 'grantRelease';
  readonly attempt: string;
  /** The acquire request ID of a waiter to hand the lock to, ahead of the queue. '' keeps the normal order. */
  readonly to: string;
  /** The waiter has not reached its timeout. Like `isLost`, it must not affect replicated state. */
  readonly isCanceled?: true;
  /** Spares an expiring lock that its owner has extended, because another process may rely on that extension. */
  readonly unlessExtended?: true;
}

/** Removes a lock's holder at an operator's request. */
export interface GrantForceCommand {
  readonly kind: 'grantForce';
  readonly name: ByteString;
  readonly token: number;
}

/** Replaces the value that a holder publishes to observers, like Proclaim in etcd's elections. */
export interface GrantProclaimCommand {
  readonly kind: 'grantProclaim';
  readonly attempt: string;
  readonly token: number;
  readonly value: ByteString;
}

/** Selects the holder of the expiring lock `name`, if its owner ID is `owner`. */
export interface OwnedLock {
  readonly name: ByteString;
  readonly owner: string;
}

/** Restarts the duration of an expiring lock. Its result is that of a try-lock. */
export interface GrantExtendCommand extends OwnedLock {
  readonly kind: 'grantExtend';
  readonly durationMs: number;
  /** If set, only the holder with this fencing token is extended, and its duration is not shortened. */
  readonly token?: number;
}

/** Releases an expiring lock. Its result is that of a release. */
export interface GrantReleaseOwnedCommand extends OwnedLock {
  readonly kind: 'grantReleaseOwned';
}

/** Raises the cluster's feature level. The leader proposes it once every member supports the commands of `level`. */
export interface RaiseLevelCommand {
  readonly kind: 'raiseLevel';
  readonly level: number;
}

export interface ChangeAuthCommand {
  readonly kind: 'changeAuth';
  readonly change: AuthChange;
}

export type AlarmType = 'noSpace' | 'corrupt';

/** A fault of one member. While it is raised, the whole cluster rejects some requests (see state/alarms.ts). */
export interface Alarm {
  readonly member: bigint;
  readonly type: AlarmType;
  /** True if the member raised the alarm and will clear it itself. False if an operator raised it. */
  readonly isOwn: boolean;
  /** Set on one NOSPACE alarm once a write has used the reserve. */
  readonly reserve?: ReserveState;
}

export interface ReserveState {
  /** The size of the existing keys before the first write that used the reserve. */
  readonly liveBytes: number;
  /** The bytes that such writes have stored since the last compaction. */
  readonly writtenBytes: number;
}

export interface ChangeAlarmCommand {
  readonly kind: 'changeAlarm';
  readonly change: 'raise' | 'clear';
  readonly alarm: Alarm;
}

export type SortOrder = 'none' | 'ascend' | 'descend';
export type SortTarget = 'key' | 'version' | 'create' | 'mod' | 'value';

/** A range read. The RPC layer clamps 64-bit revisions and limits to safe integers, which cannot change the result. */
export interface RangeQuery {
  readonly kind: 'range';
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
  /** The maximum number of keys to return. 0 or less means unlimited. */
  readonly limit: number;
  /** The revision to read; 0 or less means current. In a txn, as in etcd, a negative value can fail as compacted. */
  readonly revision: number;
  readonly sortOrder: SortOrder;
  readonly sortTarget: SortTarget;
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** The four revision filters are inclusive bounds, and 0 disables a filter. */
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
  /** Ends the result with the key that brings its values to this size. Only for unsorted reads, and never logged. */
  readonly valueBytesMax?: number;
}

export type CompareResult = 'equal' | 'greater' | 'less' | 'notEqual';

/** A transaction condition, true if every key in the range meets it. A missing key has version and revisions 0. */
export type Compare = {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
  readonly result: CompareResult;
} & (
  | { readonly target: 'version' | 'create' | 'mod'; readonly operand: number }
  | { readonly target: 'value'; readonly operand: ByteString }
  | { readonly target: 'lease'; readonly operand: bigint }
  /** Tests whether fencing token `operand` holds the lock named `key`. Only 'equal' and 'notEqual' are valid. */
  | { readonly target: 'grant'; readonly operand: number }
  /** Compares the number of keys in the range. */
  | { readonly target: 'count'; readonly operand: number }
);

/** A change to users, roles, permissions or the authentication switch. */
export type AuthChange =
  | { readonly kind: 'enable'; readonly tokenKey: ByteString }
  | { readonly kind: 'disable' }
  /** `password` is the password hash, or '' for a user that authenticates by client certificate only. */
  | { readonly kind: 'addUser' | 'setPassword'; readonly name: string; readonly password: string }
  | { readonly kind: 'deleteUser' | 'addRole' | 'deleteRole'; readonly name: string }
  | { readonly kind: 'grantRole' | 'revokeRole'; readonly user: string; readonly role: string }
  /** `revokePermission` finds the permission by its key range and ignores `right`. */
  | { readonly kind: 'grantPermission' | 'revokePermission'; readonly role: string; readonly permission: Permission };
