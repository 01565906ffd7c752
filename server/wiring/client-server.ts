/** Builds the member's services from the configuration and starts the client port. */
import { randomInt } from 'node:crypto';
import { hostname } from 'node:os';
import type { ServerConfig } from '../config/config.js';
import { ClientHttp, type ClientHttpDeps } from '../http/client-http.js';
import { isWildcard } from '../lib/endpoint-url.js';
import type { HeapAccount } from '../lib/heap-account.js';
import { OriginCheck } from '../http/origin-check.js';
import type { ProbeServer } from '../http/probe-server.js';
import { receiveOverheadBytes } from '../rpc/client-services.js';
import { DEFAULT_CLUSTER_TOKEN } from '../config/config-options.js';
import type { Stats } from '../stats/stats.js';
import { NodeAuthMember } from '../member/auth/auth-member.js';
import type { NodeDiagnosis } from '../member/diagnosis/node-diagnosis.js';
import { NodeGrantMember } from '../member/grant-member.js';
import type { KvMember } from '../member/kv-member.js';
import { NodeLeaseMember } from '../member/lease-member.js';
import { NodeSessionMember } from '../member/session-member.js';
import type { TokenScheme } from '../member/auth/tokens.js';
import type { WorkMonitor } from '../member/work/work-monitor.js';
import type { GrantStats } from '../metrics/grant-stats.js';
import type { NodeDeps } from '../node/node-deps.js';
import type { RaftNode } from '../node/raft-node.js';
import type { PortCertificates } from './certificates.js';
import { consoleOpener, performTask } from './console-access.js';
import type { StartGate } from '../rpc/call/start-gate.js';
import { type ClientServer, type PlainHttp, startClientServer } from '../rpc/client-server.js';
import type { PeerReports } from '../rpc/peer/peer-reports.js';
import { WatchCalls } from '../rpc/watch/watch-service.js';
import { nodeSecrets } from '../secrets/node-secrets.js';

export interface ClientPortDeps extends Pick<NodeDeps, 'clock' | 'random' | 'logger'> {
  readonly heap: HeapAccount;
  readonly node: RaftNode;
  readonly clusterId: bigint;
  readonly member: KvMember;
  readonly diagnosis: NodeDiagnosis;
  readonly work: WorkMonitor;
  readonly peerReports: PeerReports;
  readonly stats: Stats;
  readonly grantStats: GrantStats;
  readonly tokens: TokenScheme;
  readonly certificates: PortCertificates;
  readonly probes: ProbeServer;
  readonly gate: StartGate | undefined;
}

export function openClientPort(deps: ClientPortDeps, config: ServerConfig): Promise<ClientServer> {
  const { node, clusterId, member, stats, clock, random, logger, heap } = deps;
  const { electionTimeoutMs: electionMs } = config;
  // Lease IDs use a secure generator. The seeded `random` has only 32 bits of state, so members' IDs would collide.
  const ids = { below: (bound: number) => randomInt(bound) };
  const leases = new NodeLeaseMember({ node, clock, random: ids, clusterId, electionMs });
  const auth = new NodeAuthMember({ node, clock, clusterId, secrets: nodeSecrets, tokens: deps.tokens, logger });
  const watchCalls = new WatchCalls();
  const sources = { ...deps, name: config.name, clusterName: clusterNameOf(config, clusterId), auth, watchCalls };
  // The consoles of other members need this even if this member serves none.
  deps.peerReports.acceptTasks((task) => performTask(sources, task));
  const { console: mode = 'auto' } = config;
  return startClientServer({
    member,
    watches: member,
    keyspace: member.keyspace,
    leases,
    sessions: new NodeSessionMember({ node, clock, clusterId, kv: member, leases }),
    grants: new NodeGrantMember({ node, clock, clusterId }),
    auth,
    watchCalls,
    heap,
    electionMs,
    clock,
    random,
    logger,
    listen: config.listenClientUrls,
    listenHttp: config.listenClientHttpUrls,
    streamsMax: config.maxConcurrentStreams,
    gate: deps.gate,
    grpcServer: config.grpcServer,
    certificates: deps.certificates.client,
    plainHttp: (inProcess) => {
      const webConsole = mode === 'off' ? undefined : { mode, clusterId, open: consoleOpener(sources, inProcess) };
      return plainHttpOf(config, { routes: deps.probes.routes, inProcess, leases, clock, heap, logger, webConsole });
    },
    maxRequestBytes: config.maxRequestBytes,
    maxTxnOps: config.maxTxnOps,
    enableReflection: config.enableReflection,
    watchProgressIntervalMs: config.watchProgressIntervalMs,
    diagnosis: deps.diagnosis,
    work: deps.work,
    peerReports: deps.peerReports,
    quotaBytes: config.quotaBackendBytes,
    stats: stats.calls,
    backlog: () => {
      const { proposals, reads } = node.queues();
      return proposals + reads;
    },
    traffic: stats.traffic,
  });
}

/** Returns a URL at which a browser on this machine finds the web console, or undefined if there is none. */
export function consoleUrlOf(config: ServerConfig, { addresses }: ClientServer): string | undefined {
  const endpoint = addresses.find(({ path }) => path === undefined);
  if (config.console === 'off' || endpoint === undefined) return undefined;
  const url = new URL('/console/', endpoint.url);
  if (isWildcard(endpoint)) url.hostname = '127.0.0.1';
  return url.href;
}

function plainHttpOf(config: ServerConfig, deps: Omit<ClientHttpDeps, 'originCheck' | 'messageBytesMax'>): PlainHttp {
  const { advertiseClientUrls, corsOrigins, hostWhitelist, listenClientUrls, maxRequestBytes } = config;
  const named = [
    ...listenClientUrls,
    ...(config.listenClientHttpUrls ?? []),
    ...advertiseClientUrls,
    ...(config.shortClientUrls ?? []),
  ].flatMap(({ host, path }) => (path === undefined ? [host] : []));
  const originCheck = new OriginCheck({ origins: corsOrigins, hosts: [...hostWhitelist, ...named, hostname()] });
  return new ClientHttp({ ...deps, originCheck, messageBytesMax: maxRequestBytes + receiveOverheadBytes });
}

/** Returns the cluster token if the operator has chosen one, or else the name of the StatefulSet, or the cluster's ID. */
function clusterNameOf({ initialClusterToken, joinsByItself, name }: ServerConfig, clusterId: bigint): string {
  if (initialClusterToken !== DEFAULT_CLUSTER_TOKEN) return initialClusterToken;
  if (!joinsByItself) return `cluster ${clusterId.toString(16)}`;
  return [process.env['POD_NAMESPACE'], name.replace(/-\d+$/, '')].filter(Boolean).join('/');
}
