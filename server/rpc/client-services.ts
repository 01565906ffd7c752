/** Wires all client-facing gRPC services to the member, and stops them at shutdown. */
import { AuthDefinition } from '../../proto/gen/etcd/auth.ts';
import { ClusterDefinition } from '../../proto/gen/etcd/cluster.ts';
import { ElectionDefinition } from '../../proto/gen/etcd/election.ts';
import { KVDefinition } from '../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../proto/gen/etcd/lock.ts';
import { MaintenanceDefinition } from '../../proto/gen/etcd/maintenance.ts';
import { WatchDefinition } from '../../proto/gen/etcd/watch.ts';
import { CoordinationDefinition } from '../../proto/gen/quorate/v1/coordination.ts';
import { DiagnosisDefinition } from '../../proto/gen/quorate/v1/diagnosis.ts';
import { KeyspaceDefinition } from '../../proto/gen/quorate/v1/keyspace.ts';
import { SessionDefinition } from '../../proto/gen/quorate/v1/session.ts';
import type { Clock } from '../lib/clock.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import type { Logger } from '../lib/logger.ts';
import { CallStats } from '../stats/call-stats.ts';
import type { Random } from '../lib/random.ts';
import type { AuthMember } from '../member/auth/auth-member.ts';
import type { Diagnosis } from '../member/diagnosis/diagnosis.ts';
import type { GrantMember } from '../member/grant-member.ts';
import type { KeyspaceMember } from '../member/keyspace-member.ts';
import type { LeaseMember } from '../member/lease-member.ts';
import type { Member, WatchSource } from '../member/member.ts';
import type { SessionMember } from '../member/session-member.ts';
import { type MethodRegistry, StreamCalls } from './call/registry.ts';
import { accessRuleOf } from './access-rules.ts';
import { serveAuth } from './admin/auth-service.ts';
import { serveBackups } from './admin/backup-service.ts';
import { serveCluster } from './admin/cluster-service.ts';
import { serveCoordination } from './coordination/coordination-service.ts';
import { serveElections } from './coordination/election-service.ts';
import { type ReportExchange, serveDiagnosis } from './admin/diagnosis-service.ts';
import { serveKeyspace } from './admin/keyspace-service.ts';
import { type OutcomeSink, serveWork, type WorkSource } from './admin/work-service.ts';
import { serveKv } from './kv/kv-service.ts';
import { serveRangeStream } from './kv/range-stream.ts';
import { LeaderLoss } from './call/leader-loss.ts';
import { Heartbeats } from './call/heartbeats.ts';
import { serveLeases } from './lease/lease-service.ts';
import { serveLocks } from './coordination/lock-service.ts';
import { LongCalls } from './call/long-calls.ts';
import { serveMaintenance } from './admin/maintenance-service.ts';
import type { RequestLimiter } from './call/request-limiter.ts';
import type { SessionSource } from './session/session-port.ts';
import { MemberSessions, serveSessions } from './session/session-service.ts';
import { StreamGuard } from './call/stream-guard.ts';
import { UnaryCalls } from './call/unary-calls.ts';
import { serveWatches, type WatchCalls } from './watch/watch-service.ts';
import { senderLabel } from '../lib/owners.ts';

export interface ClientServicesOptions {
  readonly member: Member;
  readonly leases: LeaseMember;
  readonly watches: WatchSource;
  readonly sessions: SessionMember;
  readonly grants: GrantMember;
  readonly auth: AuthMember;
  /** Default: the Keyspace service is not served. */
  readonly keyspace?: KeyspaceMember | undefined;
  /** Limits the memory of requests and connections. Default: the budget of a large heap. */
  readonly heap?: HeapAccount;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The maximum size of a write request. The transport accepts messages that are `receiveOverheadBytes` larger. */
  readonly maxRequestBytes: number;
  readonly maxTxnOps: number;
  readonly electionMs: number;
  readonly diagnosis: Diagnosis;
  /** Finds stuck work. Default: none is reported. */
  readonly work?: WorkSource;
  /** Receives the outcomes that clients report. Default: they are discarded. */
  readonly outcomes?: OutcomeSink;
  /** Exchanges diagnosis reports with the peers. Default: every peer is reported as not connected. */
  readonly peerReports?: ReportExchange;
  /** The storage quota for keys and their history. Default: 0, which means no quota. */
  readonly quotaBytes?: number;
  /** The interval of progress notifications for idle watchers that requested them. */
  readonly watchProgressIntervalMs: number;
  /** Receives the open watch streams. Default: they are not listed. */
  readonly watchCalls?: WatchCalls;
  /** Collects the call metrics. Default: they are discarded. */
  readonly stats?: CallStats;
}

export interface ClientServices {
  readonly sessions: SessionSource;
  readonly heartbeats: Heartbeats;
  readonly leaderLoss: LeaderLoss;
  /** Fails new requests and long-running calls with STOPPED. Resolves when all other requests have finished. */
  stop(): Promise<void>;
}

/**
 * The transport accepts this much above `maxRequestBytes`, as in etcd, so that a slightly oversized request gets etcd's
 * "request is too large" error instead of gRPC's.
 */
export const receiveOverheadBytes = 512 * 1024;

export const servedServices = [
  KVDefinition,
  WatchDefinition,
  LeaseDefinition,
  LockDefinition,
  ElectionDefinition,
  ClusterDefinition,
  MaintenanceDefinition,
  AuthDefinition,
  SessionDefinition,
  CoordinationDefinition,
  DiagnosisDefinition,
  KeyspaceDefinition,
];

/** Registers every method of the client API, whichever transport will carry its calls. */
export function registerClientServices(
  methods: MethodRegistry,
  limiter: RequestLimiter,
  options: ClientServicesOptions,
): ClientServices {
  const { member, leases, watches, grants, auth, diagnosis, clock, random, logger } = options;
  const { stats = new CallStats(), quotaBytes = 0 } = options;
  const heartbeats = new Heartbeats({ member, memberId: options.sessions.memberId, clock });
  const longCalls = new LongCalls();
  const leaderLoss = new LeaderLoss(member, clock, options.electionMs);
  const guard = new StreamGuard({ member, longCalls, leaderLoss, auth });
  const streams = new StreamCalls(methods, stats, limiter.heap, heartbeats, (stream) =>
    senderLabel(auth.nameOf(guard.callerOf(stream)), stream.credentials),
  );
  const deps = { streams, guard, limiter, auth, clock, logger, stats };
  const calls = new UnaryCalls({ ...deps, methods, longCalls, member, ruleOf: accessRuleOf });
  serveKv(calls, member, options);
  serveRangeStream({ ...deps, member });
  if (options.keyspace !== undefined) serveKeyspace(calls, options.keyspace);
  serveLeases(calls, leases, deps);
  const recipe = { kv: member, watches, leases };
  serveLocks(calls, recipe, options);
  serveElections(calls, { ...deps, ...recipe, header: (revision) => watches.header(revision) }, options);
  serveCoordination(calls, { ...deps, grants }, options);
  serveCluster(calls, member.admin);
  serveMaintenance(calls, member.admin, { ...deps, warnings: () => diagnosis.warnings(), quotaBytes });
  serveBackups({ ...deps, member: member.admin });
  serveAuth(calls, auth);
  serveDiagnosis(calls, diagnosis, options.peerReports);
  serveWork(calls, options.work, options.outcomes);
  const fragmentBytes = options.maxRequestBytes + receiveOverheadBytes;
  serveWatches({
    ...deps,
    source: watches,
    random,
    progressIntervalMs: options.watchProgressIntervalMs,
    fragmentBytes,
    watchCalls: options.watchCalls,
  });
  const sessions = new MemberSessions({ ...options, limiter, longCalls, limits: options, stats });
  serveSessions(streams, sessions, auth);
  return {
    sessions,
    heartbeats,
    leaderLoss,
    stop() {
      const idle = limiter.close();
      longCalls.stop();
      heartbeats.stop();
      leaderLoss.stop();
      return idle;
    },
  };
}
