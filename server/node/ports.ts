/** The peer transport interface and its message types. The server implements the transport with gRPC. */
import type { ErrorCode } from '../lib/quorate-error.ts';
import type { LogIndex, Message, NodeId, Term } from '../raft/types.ts';
import type { StateHash } from '../storage/state-hash.ts';

/**
 * Carries messages between members. Messages may be lost, duplicated and reordered. The transport has verified the
 * identity of both ends and that they belong to the same cluster.
 */
export interface PeerTransport {
  start(receiver: PeerReceiver): Promise<void>;
  /** Never blocks or throws. The message is dropped if the queue is full or the peer is not connected. */
  send(to: NodeId, message: PeerMessage): void;
  /** Streams a snapshot. Resolves with the peer's resulting log index, and rejects on any failure. */
  sendSnapshot(to: NodeId, snapshot: OutgoingSnapshot): Promise<LogIndex>;
  /** Returns the highest feature level that the peer supports, or undefined if the peer is not connected. */
  levelOf(peer: NodeId): number | undefined;
  stop(): Promise<void>;
}

/** Returns whether the transport has a connection to `peer`. A member has no connection to itself. */
export function isConnected(transport: Pick<PeerTransport, 'levelOf'>, peer: NodeId): boolean {
  return transport.levelOf(peer) !== undefined;
}

export interface OutgoingSnapshot {
  readonly term: Term;
  /** Returns the next framed and checksummed chunk, or undefined at the end. */
  nextChunk(): Promise<Buffer | undefined>;
}

export interface IncomingSnapshot {
  readonly from: NodeId;
  readonly term: Term;
  readonly chunks: AsyncIterable<Buffer>;
}

export interface PeerReceiver {
  receive(from: NodeId, message: PeerMessage): void;
  /** Resolves with this member's log index once the snapshot is installed or found to be unnecessary. */
  receiveSnapshot(snapshot: IncomingSnapshot): Promise<LogIndex>;
  /** Reports that the stream to `peer` broke, so recent messages are probably lost. */
  unreachable(peer: NodeId): void;
  /** Reports that the connections with `peer` closed and a new one was refused, so its process has probably exited. */
  exited(peer: NodeId): void;
}

export type PeerMessage =
  | { readonly kind: 'raft'; readonly message: Message }
  | Forward
  | ForwardResult
  | LeaseQuestions
  | LeaseAnswers
  | StateCheck
  | HeapReport
  | ClientReport
  | ClockRequest
  | ClockResponse;

/** Requests a peer's clocks. The response echoes the sender's boot count and monotonic time. See quorum-clock.ts. */
export interface ClockRequest {
  readonly kind: 'clockRequest';
  readonly boot: number;
  readonly sentAt: number;
}

export interface ClockResponse extends Omit<ClockRequest, 'kind'> {
  readonly kind: 'clockResponse';
  readonly wallMs: number;
  /** The peer's quorum clock, or 0 if the peer does not know the time yet. */
  readonly timeMs: number;
}

/** Reports that clients reach the sender. See lease/client-reports.ts. */
export interface ClientReport {
  readonly kind: 'clientReport';
  /** The age of the oldest active client connection, or 0 if there were only new calls. */
  readonly connectedMs: number;
}

/** A member's heap, which the leader must not overfill. */
export interface HeapReport {
  readonly kind: 'heapReport';
  readonly limitBytes: number;
  /** The heap in use outside the state machine, such as code and watchers. */
  readonly otherBytes: number;
}

/** Proposals that a follower forwards to the leader of `term`. A leader of any other term appends none of them. */
export interface Forward {
  readonly kind: 'forward';
  readonly term: Term;
  /**
   * The sender's boot count, which rises with each restart. Together with a proposal's `attempt` number, it uniquely
   * identifies one forwarding of that proposal.
   */
  readonly boot: number;
  /** The feature level (cluster version) that the cluster must reach before these proposals may be appended. */
  readonly level: number;
  readonly proposals: readonly ForwardedProposal[];
}

export interface ForwardedProposal {
  readonly attempt: number;
  readonly data: Uint8Array;
}

/** The leader's response to forwarded proposals: for each, a log index, or a rejection if certainly not appended. */
export interface ForwardResult {
  readonly kind: 'forwardResult';
  readonly term: Term;
  readonly boot: number;
  readonly accepted: readonly { readonly attempt: number; readonly index: LogIndex }[];
  readonly refused: readonly RefusedForward[];
}

/** Why a forwarded proposal was rejected. `refused`: the error is in the `refusal` field. */
export type ForwardRefusal = 'retry' | 'tooManyRequests' | 'refused';

export interface RefusedForward {
  readonly attempt: number;
  readonly reason: ForwardRefusal;
  readonly refusal?: { readonly code: ErrorCode; readonly detail: string };
}

/** Lease renewals and TTL queries for the leader. A member that is not the leader rejects them. */
export interface LeaseQuestions {
  readonly kind: 'leaseQuestions';
  /** The sender's boot count. Together with a request's `number` it uniquely identifies the request. */
  readonly boot: number;
  readonly asks: readonly LeaseRequest[];
}

export interface LeaseRequest {
  readonly number: number;
  readonly id: bigint;
  /** True to renew the lease, false to only query its remaining time. */
  readonly renew: boolean;
  /** Address of the renewing client, for diagnostics. */
  readonly caller?: string | undefined;
  /** The binding of a renewal. Without `renew`, a notice that the client of that renewal has disconnected. */
  readonly binding?: LeaseBinding | undefined;
}

/** Binds a lease to the keepalive stream of one renewal. See lease/disconnects.ts. */
export interface LeaseBinding {
  readonly graceMs: number;
  /** The client increases it with each renewal of the lease. */
  readonly sequence: bigint;
  /** The leader's epoch for the lease, as the client knew it when it sent the renewal, or ''. */
  readonly epoch: string;
}

export interface LeaseAnswers {
  readonly kind: 'leaseAnswers';
  readonly boot: number;
  readonly answers: readonly LeaseAnswer[];
  /** Numbers of the requests that were not served. The sender retries them at the current leader. */
  readonly refused: readonly number[];
}

export interface LeaseAnswer extends LeaseTime {
  readonly number: number;
}

export interface LeaseTime {
  /** The granted TTL, or 0 if the lease does not exist. */
  readonly ttlMs: number;
  readonly leftMs: number;
  /** The lease's current epoch, in the response to a renewal with a binding. */
  readonly epoch?: string | undefined;
}

/**
 * A message that compares state hashes at log index `index`. In the leader's `ask` and a peer's `answer`, `sum` is the
 * sender's hash. In `refute`, it is the receiver's hash, which the leader found to have diverged.
 */
export interface StateCheck {
  readonly kind: 'stateCheck';
  readonly purpose: 'ask' | 'answer' | 'refute';
  readonly index: LogIndex;
  readonly sum: StateHash;
}
