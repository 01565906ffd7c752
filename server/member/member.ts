/**
 * The interface through which the gRPC, HTTP and in-process servers call a member. A request settles by its deadline,
 * and rejects with QuorateError except on a bug or a disk failure. OUTCOME_UNKNOWN means that the request may have
 * taken effect; a definite error code means that it did not.
 */
import type { ByteString } from '../lib/bytes.ts';
import type { RequestMemory } from '../lib/request-memory.ts';
import type { ServingState } from '../node/health/serving.ts';
import type { BackupReader } from '../storage/member-store.ts';
import { type Caller, MEMBER } from '../state/model/caller.ts';
import type {
  Alarm,
  ChangeAlarmCommand,
  ChangeMemberCommand,
  CompactCommand,
  DeleteRangeCommand,
  PutCommand,
  RangeQuery,
  TxnCommand,
} from '../state/model/command.ts';
import type { KeyValue, MemberInfo, RangeResult, TxnOpResult } from '../state/model/result.ts';
import type { StreamReader, WatchStream } from '../watch/watch-stream.ts';
import type { Sender } from '../lib/owners.ts';

export type { ServingState };
export { READY_ELECTIONS } from '../node/health/serving.ts';
export type { WatchBatch, WatchFault, WatchOutput, WatchRefusal, WatchSpec } from '../watch/watch-output.ts';
export { estimateEventBytes as eventSize } from '../watch/event-run.ts';
export { STALL_CHECK_MS, STALLED_MS_MAX } from '../watch/watch-limits.ts';
export { isWatchFault } from '../watch/watch-output.ts';
export type { LargeKind, StreamReader, StreamWatcher, WatchStream } from '../watch/watch-stream.ts';

export interface Header {
  readonly clusterId: bigint;
  /** The responding member, which need not be the leader. */
  readonly memberId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
}

export interface RequestOptions {
  /** The request's deadline, in milliseconds on the member's monotonic clock. The server timeout also applies. */
  readonly deadline?: number;
  readonly signal?: AbortSignal;
  /** The authenticated caller. Default: anonymous, which suffices while authentication is disabled. */
  readonly caller?: Caller;
  /** The client's address, recorded so that operators can see which client keeps a lease alive. */
  readonly address?: string;
  /** Holds the heap of the result until the caller has encoded it. Default: the result is not counted. */
  readonly memory?: RequestMemory;
}

/** Options for requests that the member makes itself, rather than on behalf of a client. */
export const AS_MEMBER: RequestOptions = { caller: MEMBER };

export interface PutReply {
  readonly header: Header;
  readonly prevKv: KeyValue | undefined;
}

export interface DeleteRangeReply {
  readonly header: Header;
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
}

export interface RangeReply extends RangeResult {
  readonly header: Header;
}

/** The start of a range. Unless it is the last chunk, `count` and `more` describe only the keys before `nextKey`. */
export interface RangeChunkReply extends RangeReply {
  /** The key at which the next chunk starts, or undefined for the last chunk. */
  readonly nextKey: ByteString | undefined;
}

export interface TxnReply {
  readonly header: Header;
  readonly succeeded: boolean;
  readonly results: readonly TxnOpReply[];
}

export type TxnOpReply =
  | Exclude<TxnOpResult, { readonly kind: 'range' | 'txn' }>
  | ({ readonly kind: 'range'; readonly revision: number } & RangeResult)
  | { readonly kind: 'txn'; readonly succeeded: boolean; readonly results: readonly TxnOpReply[] };

export interface MemberStatus {
  readonly header: Header;
  /** 0n if no leader is known. */
  readonly leader: bigint;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly isLearner: boolean;
  readonly allocatedBytes: number;
  readonly liveBytes: number;
  readonly alarms: readonly Alarm[];
  /** Like etcd's cluster version: the version of the log commands in use. Every member's release must support it. */
  readonly featureLevel: number;
}

export interface HashReply {
  readonly header: Header;
  readonly hash: number;
  /** -1 if the history was never compacted. */
  readonly compactRevision: number;
  readonly hashRevision: number;
}

export interface Backup extends BackupReader {
  readonly header: Header;
  /** True if no quorum confirmed the state, so that acknowledged writes may be missing. */
  readonly isStale?: boolean;
  /** True if the data directory is damaged, so that the backup is made from memory and has no old revisions. */
  readonly isFromMemory?: boolean;
}

export interface ListedMember extends MemberInfo {
  readonly isLearner: boolean;
}

export type MemberChange = Omit<ChangeMemberCommand, 'kind'>;
export type AlarmChange = Omit<ChangeAlarmCommand, 'kind'>;

export interface AlarmsReply {
  readonly header: Header;
  readonly alarms: readonly Alarm[];
}

export interface Member {
  put(command: PutCommand, options?: RequestOptions): Promise<PutReply>;
  deleteRange(command: DeleteRangeCommand, options?: RequestOptions): Promise<DeleteRangeReply>;
  /** Runs a transaction: as a read if it is read-only, and otherwise through the log. */
  txn(command: TxnCommand, options?: RequestOptions): Promise<TxnReply>;
  range(query: RangeQuery, options?: RequestOptions): Promise<RangeReply>;
  /** Reads the first chunk of a range in key order. The caller needs permission for the whole range. */
  rangeChunk(query: RangeQuery, options?: RequestOptions): Promise<RangeChunkReply>;
  /** Compacts history. With `physical`, resolves only after the old revisions are deleted from this member's disk. */
  compact(command: CompactCommand, physical: boolean, options?: RequestOptions): Promise<{ readonly header: Header }>;
  readonly admin: Admin;
  /** The revision of the last restore or forced recovery that may have lost writes, or 0. */
  readonly recoveryRevision: number;
  /** Whether this member is a learner. A learner may lag far behind, so the servers reject most requests to it. */
  readonly isLearner: boolean;
  /** Whether this member is useful to clients now. It leaves `serving` about 0.6 election timeouts after a fault. */
  readonly servingState: ServingState;
  onServingChange(listener: (state: ServingState) => void): void;
  /** Whether this member was serving within the last three election timeouts. gRPC health reports this. */
  readonly isReady: boolean;
  /**
   * Whether to accept a call with `hasleader: true`. The clients of a crashed leader reconnect during the early
   * election, and etcd's clients do not retry a watch that is rejected for the lack of a leader.
   */
  readonly expectsLeader: boolean;
  onReadyChange(listener: (isReady: boolean) => void): void;
}

/** The operations behind etcd's Cluster and Maintenance services. */
export interface Admin {
  members(linearizable: boolean, options?: RequestOptions): Promise<readonly ListedMember[]>;
  /** Changes the membership, and resolves with the new member list once the change is applied. */
  changeMember(change: MemberChange, options?: RequestOptions): Promise<readonly ListedMember[]>;
  /** Lists the alarms of the whole cluster, with a linearizable read. */
  alarms(options?: RequestOptions): Promise<AlarmsReply>;
  /** Raises or clears an alarm. The response lists that alarm, or nothing if there was none to clear. */
  changeAlarm(change: AlarmChange, options?: RequestOptions): Promise<AlarmsReply>;
  /** Transfers leadership to `to`, and resolves once another member leads. Must be called on the leader. */
  moveLeader(to: bigint, options?: RequestOptions): Promise<void>;
  status(): Promise<MemberStatus>;
  /** Returns the CRC-32 of the history up to `revision` (0: current). Members with the same compact revision agree. */
  hashKv(revision: number, options?: RequestOptions): Promise<HashReply>;
  /** Returns the CRC-32 of all retained history. */
  hash(options?: RequestOptions): Promise<HashReply>;
  /** Reclaims the disk space of deleted data while the member keeps serving. Concurrent calls share one run. */
  defragment(): Promise<void>;
  /** Catches up with the leader, and opens the state as an etcd snapshot file. The caller must close it. */
  openBackup(options?: RequestOptions): Promise<Backup>;
}

/** The interface for serving watches. Every member serves them from its local state. */
export interface WatchSource {
  /** Opens a watch stream that is limited to the keys that `caller` may read. The stream must be closed after use. */
  watch(reader: StreamReader, caller?: Caller, sender?: Sender): WatchStream;
  /** Returns this member's response header for `revision`. */
  header(revision: number): Header;
  readonly isReady: boolean;
  onReadyChange(listener: (isReady: boolean) => void): void;
}

/** The consistency level of a read. */
export type Consistency =
  /** Sees every write that was acknowledged before the read began. */
  | { readonly kind: 'linearizable' }
  /** Reads this member's local state, however stale. */
  | { readonly kind: 'serializable' }
  /** Reads local state, after waiting until it includes the latest revision that the client has seen. */
  | { readonly kind: 'session'; readonly seenRevision: number }
  /** Reads local state if it is known to be at most `ms` old, and otherwise falls back to a linearizable read. */
  | { readonly kind: 'maxStaleness'; readonly ms: number };

export const LINEARIZABLE: Consistency = { kind: 'linearizable' };
export const SERIALIZABLE: Consistency = { kind: 'serializable' };
