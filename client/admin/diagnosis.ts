import { checkOptions } from '../core/option-names.ts';
import type { LookResponse } from '../../proto/gen/quorate/v1/diagnosis.ts';
import { type LeaseId, leaseIdFrom } from '../core/ids.ts';
import { checkInteger, invalid, UINT32_MAX } from '../core/numbers.ts';
import { ADMIN_CALL_OPTIONS, type AdminCallOptions, type AdminRpc } from './rpc.ts';
import { diagnosisService } from './services.ts';
import { parseId, plain, type ResponseHeader } from './values.ts';

/** The names of the Raft roles, indexed by the protobuf enum `MemberRole`. */
const ROLES = ['follower', 'preCandidate', 'candidate', 'leader', 'learner'] as const;

/**
 * A member's own view of itself and its peers. `wallTimeMs` fields are milliseconds since the Unix epoch.
 *
 * The report is diagnostic and unstable: any release may add, change or remove fields. Use the metrics for monitoring.
 */
export interface MemberReport {
  readonly header: ResponseHeader;
  readonly name: string;
  readonly version: string;
  /** The Node.js version. */
  readonly runtime: string;
  /** The storage engine: `rocksdb` or `memory`. A member of 0.11.0 may also report `classic-level`. */
  readonly engine: string;
  readonly upMs: number;
  readonly wallTimeMs: number;
  readonly role: (typeof ROLES)[number] | 'unknown';
  /** The leader's member ID, or undefined if this member knows no leader. */
  readonly leader: string | undefined;
  /** The ID of the member that this member voted for in the current term, if any. */
  readonly vote: string | undefined;
  /** Time since the last message from a leader. It is 0 on the leader. */
  readonly leaderSilenceMs: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly compactRevision: number;
  readonly peers: readonly PeerReport[];
  /** Disk sync latency in the last minute. */
  readonly syncs?: Timings | undefined;
  /** Event loop delay in the last minute. */
  readonly loopDelays?: Timings | undefined;
  /** How long new connections waited for their TLS handshake in the last minute. */
  readonly handshakeWaits?: Timings | undefined;
  /** How long logins waited for their password check in the last minute. */
  readonly loginWaits?: Timings | undefined;
  /** The 20 slowest requests of the last hour. With authentication enabled, only root sees `caller`. */
  readonly slowRequests: readonly Readonly<
    Record<'method' | 'caller' | 'reason', string> & Record<'ms' | 'wallTimeMs', number>
  >[];
  /** The checks of `/readyz` that fail. Empty if the member is ready. */
  readonly failedChecks?: readonly Readonly<Record<'name' | 'problem', string>>[];
  /** How long the oldest disk operation in progress has been pending. 0 if there is none. */
  readonly diskWaitMs?: number;
  /** The Kubernetes node that runs the member. Undefined without the variable `POD_NODE_NAME`. */
  readonly nodeName?: string | undefined;
  /** The file without which the member could not start again. Undefined if it could. */
  readonly restartProblem?: string | undefined;
  readonly dataBytes: number;
  readonly diskFreeBytes: number;
  readonly diskBytes: number;
  /** The storage quota, or 0 if there is none. */
  readonly quotaBytes: number;
  readonly quotaUsedBytes: number;
  /**
   * How full the member's `quota`, `disk` and `memory` are. At a `usedRatio` of 1, it raises the NOSPACE alarm.
   * `reclaimableRatio` is the part of that which is history that it would compact first.
   */
  readonly space: readonly Readonly<{ resource: string } & Record<'usedRatio' | 'reclaimableRatio', number>>[];
  /** The age of the oldest revision that can be read, which is the effective retention. It is a lower bound. */
  readonly historyMs: number;
  /** The configured retention by age, or 0 if there is none. */
  readonly retentionMs: number;
  /** The number of compactions that the member's process has proposed to avoid a NOSPACE alarm. */
  readonly pressureCompactions: number;
  /** The earliest expiry among the member's certificates, in milliseconds since the Unix epoch. 0 without TLS. */
  readonly certificateEndsMs: number;
  readonly sessions: number;
  /** The used fraction of the limit on sessions. Closed sessions count until the cluster has freed them. */
  readonly sessionsUsedRatio: number;
  /** Number of watchers that have not yet received all events. */
  readonly watchersBehind: number;
  readonly warnings: readonly string[];
  /** Risks in a setup that works, such as memory use near the container's limit. */
  readonly advisories?: readonly Readonly<Record<'code' | 'problem' | 'effect' | 'advice', string>>[];
  /**
   * Totals per method since startup. `failed` counts only failures that the cluster caused. `ms` is the total latency
   * of the `timed` requests, which exclude streams and blocking calls.
   */
  readonly requests: readonly Readonly<{ name: string } & Record<'ended' | 'failed' | 'timed' | 'ms', number>>[];
  /** Request counts of the 20 busiest key prefixes in the last minute. With authentication enabled, only root sees them. */
  readonly folders: readonly { readonly folder: Uint8Array; readonly reads: number; readonly writes: number }[];
  /** Request counts of the 20 busiest clients in the last minute. With authentication enabled, only root sees them. */
  readonly clients?: readonly { readonly client: string; readonly requests: number }[];
  /**
   * The limited resources in use, such as `leases`, each with its largest owner. `limit` is 0 if only the memory limits
   * `count`. With authentication enabled, only root sees `owner`.
   */
  readonly resources?: readonly Readonly<
    Record<'resource' | 'owner', string> &
      Record<'count' | 'limit' | 'heapBytes' | 'memoryRatio' | 'ownerCount', number> & { isRefused: boolean }
  >[];
}

/** A member's view of one of its peers. Only a leader reports `matchIndex` and `takesSnapshot`. */
export interface PeerReport {
  readonly id: string;
  readonly name: string;
  readonly isLearner: boolean;
  readonly isConnected: boolean;
  /** Why there is no connection to the peer. May be empty. */
  readonly problem: string;
  /** How long an expected message from the peer has been missing. */
  readonly silenceMs: number;
  readonly roundTrips?: Timings | undefined;
  readonly matchIndex: number;
  /** Whether the leader is sending the peer a snapshot. */
  readonly takesSnapshot: boolean;
}

/** Percentiles of `count` durations. */
export type Timings = Readonly<Record<'count' | 'p50Ms' | 'p99Ms' | 'maxMs', number>>;

/** An entry of a member's event log. */
export interface ClusterEvent {
  /** Sequence number. It starts over when the member restarts. */
  readonly number: number;
  readonly wallTimeMs: number;
  /** A stable identifier, such as `leader-lost` or `alarm-raised`. Later releases may add kinds. */
  readonly kind: string;
  readonly text: string;
  /** The locks or users that the event concerns. With authentication enabled, only root sees them. */
  readonly names: string;
  /** The full name of a lost lock, if the user may read it. */
  readonly lock: Uint8Array;
  /** The metadata of the holder that lost `lock`, by default its client's name. */
  readonly client: string;
  /** The user whose request caused the event. With authentication enabled, only root sees it. */
  readonly user: string;
  /** The index of the log entry that caused the event, or 0 if there is none. It is the same on every member. */
  readonly logIndex: number;
  /** For `grant-stalled` and `items-failing`, the kind of object that `lock` names: `lock`, `queue`, `partition-set` or `work-set`. */
  readonly subject?: string | undefined;
  /** Names the stalled or failing parts of a set, such as `partition 7`. */
  readonly item?: string | undefined;
}

/** The last keepalive of a lease. `caller` is the address of the client that sent it, and may be empty. */
export interface LeaseRenewal {
  readonly lease: LeaseId;
  readonly ageMs: number;
  readonly caller: string;
}

/** The state of one member, as `admin.diagnosis.collect` returns it. */
export interface CollectedMember {
  readonly id: string;
  readonly name: string;
  /** Undefined if the member did not respond, or if its release cannot send a report to a peer. */
  readonly report: MemberReport | undefined;
  /** The member's newest events, oldest first. */
  readonly events: readonly ClusterEvent[];
  /** Why the member did not respond to the collecting member. Undefined if it responded. */
  readonly problem: string | undefined;
}

/** The data behind `quoratectl doctor`. These calls need no leader. On etcd they throw UNIMPLEMENTED. */
export class Diagnosis {
  readonly #rpc: AdminRpc;

  /** @internal Use `admin.diagnosis`. */
  constructor(rpc: AdminRpc) {
    this.#rpc = rpc;
  }

  /** Returns the Raft state, latencies and resource usage of the member at `options.endpoint`, or of any member. */
  async inspect(options?: AdminCallOptions): Promise<MemberReport> {
    const { response } = await this.#rpc.read(await diagnosisService(), 'look', {}, options);
    return toMemberReport(response);
  }

  /**
   * Returns the state of all members through one member, which is the first in the result. That member queries the
   * others over the peer port and waits up to 1.5 seconds for them, so their client URLs need not be reachable.
   * `events` is the number of events per member (default: 0, at most 500).
   */
  async collect(options: AdminCallOptions & { readonly events?: number } = {}): Promise<readonly CollectedMember[]> {
    checkOptions('admin.diagnosis.collect', options, { ...ADMIN_CALL_OPTIONS, events: true });
    const { events: eventsLimit = 0, ...call } = options;
    checkInteger('events', eventsLimit, 0, 500);
    const { response } = await this.#rpc.read(await diagnosisService(), 'collect', { eventsLimit }, call);
    return response.members.map(({ look, problem, ...member }) => ({
      ...plain(member),
      report: look && toMemberReport(look),
      problem: problem === '' ? undefined : problem,
    }));
  }

  /** Returns a member's newest `limit` events after event number `after`, oldest first. Default: all (up to 1,200). */
  async events(
    options: AdminCallOptions & { readonly after?: number; readonly limit?: number } = {},
  ): Promise<readonly ClusterEvent[]> {
    checkOptions('admin.diagnosis.events', options, {
      ...ADMIN_CALL_OPTIONS,
      after: true,
      limit: true,
    });
    const { after = 0, limit = 0, ...call } = options;
    checkInteger('after', after, 0);
    checkInteger('limit', limit, 0, UINT32_MAX);
    const request = { after: BigInt(after), limit };
    const { response } = await this.#rpc.read(await diagnosisService(), 'events', request, call);
    return plain(response.events);
  }

  /**
   * Returns the last keepalive of each of up to 1,000 leases, omitting leases that were not renewed under the current
   * leader. Returns undefined if the member is not the leader, because only the leader tracks keepalives.
   */
  async renewals(leases: readonly string[], options?: AdminCallOptions): Promise<readonly LeaseRenewal[] | undefined> {
    if (!Array.isArray(leases)) throw invalid('leases must be an array of lease IDs', leases);
    checkInteger('the number of leases', leases.length, 0, 1_000);
    const request = { leases: leases.map((id) => BigInt.asIntN(64, parseId('a lease ID', id))) };
    const { response } = await this.#rpc.read(await diagnosisService(), 'renewals', request, options);
    if (!response.isLeader) return undefined;
    return response.renewals.map((renewal) => ({ ...plain(renewal), lease: leaseIdFrom(renewal.lease) }));
  }
}

function toMemberReport(look: LookResponse): MemberReport {
  return { ...plain(look), role: ROLES[look.role as number] ?? 'unknown' };
}
