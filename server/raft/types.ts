/**
 * The data types of the Raft core, all plain and immutable. Terms and indexes are safe integers, which the decoders
 * check. Member IDs have 64 bits and are therefore bigints.
 */
export type NodeId = bigint;
export type Term = number;
export type LogIndex = number;

export interface EntryId {
  readonly term: Term;
  readonly index: LogIndex;
}

/**
 * A log entry. `normal` carries a state machine command. `noop` is the entry that a new leader appends (Raft §8, Thesis
 * §6.4). `conf` carries the complete new configuration, which takes effect as soon as it is appended (Thesis §4.1); its
 * `data` describes the change for the state machine.
 */
export type Entry = EntryId & EntryPayload;

export type EntryPayload =
  | { readonly kind: 'normal'; readonly data: Uint8Array }
  | { readonly kind: 'noop'; readonly data: Uint8Array }
  | { readonly kind: 'conf'; readonly data: Uint8Array; readonly conf: ConfState };

/** The state besides the log that must survive a crash. `vote` is 0n if this member has not voted in `term`. */
export interface HardState {
  readonly term: Term;
  readonly vote: NodeId;
  readonly commit: LogIndex;
}

/** The cluster configuration: voters and non-voting learners. The lists are disjoint, sorted and free of duplicates. */
export interface ConfState {
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
}

/** Identifies a snapshot: the last entry that it includes, and the configuration in effect at that entry. */
export interface SnapshotMeta extends EntryId {
  readonly conf: ConfState;
}

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
}

export interface VoteRequest extends Envelope {
  readonly type: 'voteRequest';
  /** A pre-vote only checks whether the receiver would vote in `term`, and changes no state (Thesis §9.6). */
  readonly pre: boolean;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  /** Set for a leadership transfer. The receiver must consider the request even if it has a live leader. */
  readonly transfer: boolean;
}

export interface VoteResponse extends Envelope {
  readonly type: 'voteResponse';
  readonly pre: boolean;
  readonly granted: boolean;
}

export interface AppendRequest extends Envelope {
  readonly type: 'appendRequest';
  readonly prevIndex: LogIndex;
  readonly prevTerm: Term;
  readonly entries: readonly Entry[];
  readonly commit: LogIndex;
}

/**
 * If accepted, `index` is the last index known to match the leader's log, and it is durable on the sender. If rejected,
 * `index` is the request's `prevIndex`, and `hintIndex` and `hintTerm` identify the sender's last entry that could
 * match, so that the leader can skip a whole conflicting term (Raft §5.3).
 */
export interface AppendResponse extends Envelope {
  readonly type: 'appendResponse';
  readonly accepted: boolean;
  readonly index: LogIndex;
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
}

export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat';
  readonly commit: LogIndex;
  /** The ID of the newest ReadIndex round that a quorum has not yet confirmed, or 0 if there is none. */
  readonly readToken: number;
  readonly view?: LeaderView;
}

/** The data from which a follower decides whether it can serve clients. The node adds and reads it; the core ignores it. */
export interface LeaderView {
  readonly applied: LogIndex;
  /** The leader receives no responses from this follower, or none from a quorum. */
  readonly isCutOff: boolean;
  /** This follower's disk or event loop stays much slower than those of a majority. */
  readonly isSlow: boolean;
}

export interface HeartbeatResponse extends Envelope {
  readonly type: 'heartbeatResponse';
  readonly readToken: number;
  readonly delays?: Delays;
}

/** A follower's own delays, with which the leader finds slow members. The core ignores them. */
export interface Delays {
  /** About the longest recent disk sync or event loop stall. */
  readonly peakMs: number;
  /** The mean duration of a sync or stall while the disk or event loop stays slow, otherwise 0. */
  readonly sustainedMs: number;
}

/**
 * As output of the core, it instructs the node to stream a snapshot to `to`; `meta` is the oldest acceptable position.
 * As input, it reports that a complete, verified and durable snapshot from `from` is ready to install.
 */
export interface InstallSnapshot extends Envelope {
  readonly type: 'installSnapshot';
  readonly meta: SnapshotMeta;
}

export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow';
  /** The leader transfers its leadership because it is slow. The core ignores this. */
  readonly isSlow?: true;
}

export interface ReadIndexRequest extends Envelope {
  readonly type: 'readIndexRequest';
  readonly token: number;
}

export interface ReadIndexResponse extends Envelope {
  readonly type: 'readIndexResponse';
  readonly token: number;
  readonly index: LogIndex;
}

export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | InstallSnapshot
  | TimeoutNow
  | ReadIndexRequest
  | ReadIndexResponse;
