/** What a member tells of itself and of the others as it sees them. It asks nobody for it, so it answers without a leader, too. */
import type { CallTotals } from '../../stats/call-stats.js';
import type { PrefixLoad } from '../../stats/hot-prefixes.js';
import type { LastMinute } from '../../stats/timings.js';
import type { Role } from '../../raft/types.js';
import type { Caller } from '../../state/model/caller.js';
import type { Header } from '../member.js';
import type { ClusterEvent } from './cluster-events.js';
import type { SlowRequest } from './slow-requests.js';

export type { ClusterEvent } from './cluster-events.js';
export type { SlowRequest } from './slow-requests.js';

/** What does not change while the process runs. */
export interface MemberIdentity {
  readonly name: string;
  /** The release. */
  readonly version: string;
  /** Of Node.js. */
  readonly runtime: string;
  /** What stores the data. */
  readonly engine: string;
}

export interface PeerView {
  readonly id: bigint;
  readonly name: string;
  readonly isConnected: boolean;
  /** 0 without a connection: nothing was heard of it since this process began. */
  readonly silenceMs: number;
  readonly roundTrips: LastMinute;
  /** Of a leader only; 0: not known. */
  readonly matchIndex: number;
  readonly isLearner: boolean;
  readonly takesSnapshot: boolean;
  /** Why there is no connection; '': there is one, or nobody knows. */
  readonly problem: string;
}

export interface MemberReport extends MemberIdentity {
  readonly header: Header;
  readonly upMs: number;
  readonly wallTimeMs: number;
  readonly role: Role | 'learner';
  /** 0n: none known. */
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
  /** Their callers are told to those alone who may know everything. */
  readonly slowRequests: readonly SlowRequest[];
  readonly dataBytes: number;
  /** Undefined: the data is on no disk, or the disk does not say. */
  readonly disk: { readonly free: number; readonly size: number } | undefined;
  /** 0: as much as there is. */
  readonly quotaBytes: number;
  readonly usedBytes: number;
  /** Of the port whose certificate ends first, in milliseconds since 1970; 0: there is none. */
  readonly certificateEndsMs: number;
  readonly sessions: number;
  readonly watchersBehind: number;
  readonly warnings: readonly string[];
  /** -1: never compacted. */
  readonly compactRevision: number;
  /** By kind, since the process began. */
  readonly requests: readonly CallTotals[];
  /** What those of the last minute were about. Told to those alone who may know everything. */
  readonly folders: readonly PrefixLoad[];
}

export interface Renewal {
  readonly lease: bigint;
  readonly ageMs: number;
  /** '': the member that passed it on does not say. */
  readonly caller: string;
}

export const RENEWALS_MAX = 1_000;

export interface Diagnosis {
  report(caller: Caller): Promise<MemberReport>;
  /** Those after a number, the newest `max` of them. What their names are is told to those alone who may know everything. */
  events(after: number, max: number, caller: Caller): readonly ClusterEvent[];
  /** INVALID_LEASE for more than RENEWALS_MAX. */
  renewals(leases: readonly bigint[]): { readonly isLeader: boolean; readonly renewals: readonly Renewal[] };
  /** What an operator should know, though the member works. */
  warnings(): readonly string[];
  header(): Header;
}
