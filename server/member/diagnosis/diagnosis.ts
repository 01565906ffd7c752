/** A member's diagnostic view of itself and its peers. It uses only local data, so it works without a leader. */
import type { Advisory } from '../../lib/advisory.ts';
import type { CallTotals } from '../../stats/call-stats.ts';
import type { PrefixLoad } from '../../stats/hot-prefixes.ts';
import type { LastMinute } from '../../stats/timings.ts';
import type { Role } from '../../raft/types.ts';
import type { Caller } from '../../state/model/caller.ts';
import type { SpaceUse } from '../maintenance/space-warnings.ts';
import type { Header, RequestOptions } from '../member.ts';
import type { ClusterEvent, EventNames } from './cluster-events.ts';
import type { LeaseOwner } from './lease-owners.ts';
import type { LoadPeriod } from './load-history.ts';
import type { SlowRequest } from './slow-requests.ts';
import type { ClientLoad } from './client-activity.ts';
import type { OwnedLeases, ResourceUse } from './resource-owners.ts';
import type { FailedCheck } from '../health.ts';

export type { ClusterEvent } from './cluster-events.ts';
export type { SlowRequest } from './slow-requests.ts';

/** Properties of a member that are constant while its process runs. */
export interface MemberIdentity {
  readonly name: string;
  /** The Quorate version. */
  readonly version: string;
  /** The Node.js version. */
  readonly runtime: string;
  readonly engine: string;
  /** The Kubernetes node that runs the member. */
  readonly nodeName?: string | undefined;
}

export interface PeerView {
  readonly id: bigint;
  readonly name: string;
  readonly isConnected: boolean;
  /** How long the peer has been silent. For a disconnected peer, 0 means that this process never reached it. */
  readonly silenceMs: number;
  readonly roundTrips: LastMinute;
  /** The peer's replicated log index. Only the leader knows it; 0 means unknown. */
  readonly matchIndex: number;
  readonly isLearner: boolean;
  readonly takesSnapshot: boolean;
  /** Why the peer is not connected. Empty if it is connected or the reason is unknown. */
  readonly problem: string;
}

/** A member's use of its space, and how much history that leaves. */
export interface SpaceReport {
  readonly space: readonly SpaceUse[];
  /** The age of the oldest revision that can be read. */
  readonly historyMs: number;
  /** The configured retention by age, or 0. */
  readonly retentionMs: number;
  readonly pressureCompactions: number;
}

export interface MemberReport extends MemberIdentity, SpaceReport {
  readonly header: Header;
  readonly upMs: number;
  readonly wallTimeMs: number;
  readonly role: Role | 'learner';
  /** 0n if no leader is known. */
  readonly leader: bigint;
  readonly vote: bigint;
  readonly leaderSilenceMs: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly peers: readonly PeerView[];
  readonly syncs: LastMinute;
  readonly loopDelays: LastMinute;
  readonly handshakeWaits: LastMinute;
  readonly loginWaits: LastMinute;
  /** The slowest recent requests. Their `caller` is empty unless the requester is an administrator. */
  readonly slowRequests: readonly SlowRequest[];
  readonly dataBytes: number;
  /** Free and total bytes of the data disk. Undefined for in-memory storage, or if the disk does not report them. */
  readonly disk: { readonly free: number; readonly size: number } | undefined;
  /** The storage quota, or 0 for no limit. */
  readonly quotaBytes: number;
  readonly usedBytes: number;
  /** The earliest expiry of this member's TLS certificates, in Unix milliseconds, or 0 if it has none. */
  readonly certificateEndsMs: number;
  readonly sessions: number;
  /** The used fraction of the limit on sessions, including closed sessions that are not freed yet. */
  readonly sessionsUsedRatio: number;
  readonly watchersBehind: number;
  readonly warnings: readonly string[];
  readonly advisories: readonly Advisory[];
  /** -1 if the history was never compacted. */
  readonly compactRevision: number;
  /** Request totals by method since the process started. */
  readonly requests: readonly CallTotals[];
  /** The busiest key prefixes of the last minute. Empty unless the requester is an administrator. */
  readonly folders: readonly PrefixLoad[];
  /** The busiest clients of the last minute. Empty unless the requester is an administrator. */
  readonly clients: readonly ClientLoad[];
  /** The limited resources that are in use. Their `owner` is empty unless the requester is an administrator. */
  readonly resources: readonly ResourceUse[];
  readonly failedChecks: readonly FailedCheck[];
  readonly restartProblem?: string | undefined;
  /** How long the current disk operation has been pending, or 0 if the disk is idle. */
  readonly diskWaitMs: number;
}

export interface Renewal {
  readonly lease: bigint;
  readonly ageMs: number;
  /** Address of the renewing client. Empty if the member that forwarded the renewal did not include it. */
  readonly caller: string;
  /** The name of the renewing client. Empty if it sent none. */
  readonly client: string;
}

export const RENEWALS_MAX = 1_000;

export interface Diagnosis {
  report(caller: Caller): Promise<MemberReport>;
  /** Returns the newest `max` events numbered above `after`. It omits the names that `caller` may not see. */
  events(after: number, max: number, caller: Caller): readonly ClusterEvent[];
  /** Removes the names that `caller` may not see. A user without the root role sees only readable locks and their clients. */
  redact<Event extends EventNames>(event: Event, caller: Caller): Event;
  /** Returns the member's load in the last hour, oldest first. */
  loadHistory(): readonly LoadPeriod[];
  /** Returns each lease's last renewal, known only on the leader. Throws INVALID_LEASE above RENEWALS_MAX leases. */
  renewals(leases: readonly bigint[]): { readonly isLeader: boolean; readonly renewals: readonly Renewal[] };
  /** Returns the owners of those `leases` that exist. */
  leaseOwners(leases: readonly bigint[]): readonly (LeaseOwner & { readonly lease: bigint })[];
  /** Returns the leases of the owner with this label. It is a linearizable read, so it needs a leader. */
  ownedLeases(owner: string, idsOnly: boolean, options: RequestOptions): Promise<OwnedLeases>;
  /** Returns whether `caller` is an administrator. It uses local state, because there may be no leader. */
  isRoot(caller: Caller): boolean;
  /** Returns problems that an operator should know about, even though the member is running. */
  warnings(): readonly string[];
  header(): Header;
}
