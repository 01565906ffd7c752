/** Wires all client-facing gRPC services to the member, and stops them at shutdown. */
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import { ClusterDefinition } from '@quorate/proto/etcd/cluster.js';
import { ElectionDefinition } from '@quorate/proto/etcd/election.js';
import { KVDefinition } from '@quorate/proto/etcd/kv.js';
import { LeaseDefinition } from '@quorate/proto/etcd/lease.js';
import { LockDefinition } from '@quorate/proto/etcd/lock.js';
import { MaintenanceDefinition } from '@quorate/proto/etcd/maintenance.js';
import { WatchDefinition } from '@quorate/proto/etcd/watch.js';
import { CoordinationDefinition } from '@quorate/proto/quorate/v1/coordination.js';
import { DiagnosisDefinition } from '@quorate/proto/quorate/v1/diagnosis.js';
import { KeyspaceDefinition } from '@quorate/proto/quorate/v1/keyspace.js';
import { SessionDefinition } from '@quorate/proto/quorate/v1/session.js';
import type { Clock } from '../lib/clock.js';
import type { HeapAccount } from '../lib/heap-account.js';
import type { Logger } from '../lib/logger.js';
import { CallStats } from '../stats/call-stats.js';
import type { Random } from '../lib/random.js';
import type { AuthMember } from '../member/auth/auth-member.js';
import type { Diagnosis } from '../member/diagnosis/diagnosis.js';
import type { GrantMember } from '../member/grant-member.js';
import type { KeyspaceMember } from '../member/keyspace-member.js';
import type { LeaseMember } from '../member/lease-member.js';
import type { Member, WatchSource } from '../member/member.js';
import type { SessionMember } from '../member/session-member.js';
import { type MethodRegistry, StreamCalls } from './call/registry.js';
import { accessRuleOf } from './access-rules.js';
import { serveAuth } from './admin/auth-service.js';
import { serveBackups } from './admin/backup-service.js';
import { serveCluster } from './admin/cluster-service.js';
import { serveCoordination } from './coordination/coordination-service.js';
import { serveElections } from './coordination/election-service.js';
import { type ReportExchange, serveDiagnosis } from './admin/diagnosis-service.js';
import { serveKeyspace } from './admin/keyspace-service.js';
import { type OutcomeSink, serveWork, type WorkSource } from './admin/work-service.js';
import { serveKv } from './kv/kv-service.js';
import { serveRangeStream } from './kv/range-stream.js';
import { LeaderLoss } from './call/leader-loss.js';
import { Heartbeats } from './call/heartbeats.js';
import { serveLeases } from './lease/lease-service.js';
import { serveLocks } from './coordination/lock-service.js';
import { LongCalls } from './call/long-calls.js';
import { serveMaintenance } from './admin/maintenance-service.js';
import type { RequestLimiter } from './call/request-limiter.js';
import type { SessionSource } from './session/session-port.js';
import { MemberSessions, serveSessions } from './session/session-service.js';
import { StreamGuard } from './call/stream-guard.js';
import { UnaryCalls } from './call/unary-calls.js';
import { serveWatches, type WatchCalls } from './watch/watch-service.js';
import { senderLabel } from '../lib/owners.js';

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
