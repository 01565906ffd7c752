/** Builds the member's services from the configuration and starts the client port. */
import { randomInt } from 'node:crypto';
import { hostname } from 'node:os';
import type { ServerConfig } from '../config/config.ts';
import { ClientHttp } from '../http/client-http.ts';
import { isWildcard } from '../lib/endpoint-url.ts';
import { OriginCheck } from '../http/origin-check.ts';
import { receiveOverheadBytes } from '../rpc/client-services.ts';
import { DEFAULT_CLUSTER_TOKEN } from '../config/config-options.ts';
import type { TokenSharing } from '../member/auth/token-sharing.ts';
import type { NodeDiagnosis } from '../member/diagnosis/node-diagnosis.ts';
import type { ReportedWork } from '../member/work/reported-work.ts';
import type { WorkMonitor } from '../member/work/work-monitor.ts';
import { createMemberServices } from '../member/member-services.ts';
import { consoleOpener, type ConsoleSources, performTask } from './console-access.ts';
import { consoleLogin } from './console-login.ts';
import type { NodeParts, ProcessParts } from './parts.ts';
import { outcomesFromWire } from '../rpc/admin/work-outcomes.ts';
import type { StartGate } from '../rpc/call/start-gate.ts';
import { type ClientServer, startClientServer } from '../rpc/client-server.ts';
import { WatchCalls } from '../rpc/watch/watch-service.ts';
import { nodeSecrets } from '../secrets/node-secrets.ts';

interface ClientPortParts {
  readonly diagnosis: NodeDiagnosis;
  readonly work: WorkMonitor;
  readonly outcomes: ReportedWork;
  readonly gate: StartGate | undefined;
  readonly tokenSharing: TokenSharing;
}

export function openClientPort(
  { certificates, probes, heap, stats, page, tokens, clock, logger }: ProcessParts,
  { config, clusterId, transport, random, node, member }: NodeParts,
  { diagnosis, work, outcomes, gate, tokenSharing }: ClientPortParts,
): Promise<ClientServer> {
  const { electionTimeoutMs: electionMs, console: mode } = config;
  const { leases, sessions, grants, auth } = createMemberServices({
    node,
    kv: member,
    clusterId,
    electionMs,
    secrets: nodeSecrets,
    tokens,
    onLoginWait: (ms) => stats.loginWaits.add(ms),
    clock,
    // Lease IDs use a secure generator. The seeded `random` has only 32 bits of state, so members' IDs would collide.
    random: { below: (bound) => randomInt(bound) },
    logger,
  });
  const watchCalls = new WatchCalls();
  const sources: ConsoleSources = {
    name: config.name,
    clusterName: clusterNameOf(config, clusterId),
    node,
    member,
    auth,
    sessions,
    diagnosis,
    grantStats: page.grants,
    watchCalls,
    peerReports: transport.reports,
    gate,
    clock,
    logger,
  };
  // The consoles of other members need this even if this member serves none.
  transport.reports.acceptTasks(async (task) => {
    outcomes.fromPeer(outcomesFromWire(task.outcomes));
    return { ...(await performTask(sources, task)), ...tokenSharing.receive(task) };
  });
  const login = consoleLogin(sources, tokens, tokenSharing);
  return startClientServer({
    member,
    watches: member,
    keyspace: member.keyspace,
    leases,
    sessions,
    grants,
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
    gate,
    grpcServer: config.grpcServer,
    certificates: certificates.client,
    plainHttp: ({ internal, ...services }) =>
      new ClientHttp({
        routes: probes.routes,
        originCheck: originCheckOf(config),
        messageBytesMax: config.maxRequestBytes + receiveOverheadBytes,
        webConsole: mode === 'off' ? undefined : { mode, clusterId, ...login, open: consoleOpener(sources, internal) },
        ...services,
        heap,
        clock,
        logger,
      }),
    maxRequestBytes: config.maxRequestBytes,
    maxTxnOps: config.maxTxnOps,
    enableReflection: config.enableReflection,
    watchProgressIntervalMs: config.watchProgressIntervalMs,
    diagnosis,
    work,
    outcomes,
    peerReports: transport.reports,
    quotaBytes: config.quotaBackendBytes,
    stats: stats.calls,
    backlog: () => {
      const { proposals, reads } = node.queues();
      return proposals + reads;
    },
    clients: node.clients,
    traffic: stats.traffic,
    onHandshakeWait: (ms) => stats.handshakeWaits.add(ms),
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

function originCheckOf(config: ServerConfig): OriginCheck {
  const { advertiseClientUrls, corsOrigins, hostWhitelist, listenClientUrls } = config;
  const named = [
    ...listenClientUrls,
    ...(config.listenClientHttpUrls ?? []),
    ...advertiseClientUrls,
    ...(config.shortClientUrls ?? []),
  ].flatMap(({ host, path }) => (path === undefined ? [host] : []));
  return new OriginCheck({ origins: corsOrigins, hosts: [...hostWhitelist, ...named, hostname()] });
}

/** Returns the cluster token if the operator has chosen one, or else the name of the StatefulSet, or the cluster's ID. */
function clusterNameOf({ initialClusterToken, joinsByItself, name }: ServerConfig, clusterId: bigint): string {
  if (initialClusterToken !== DEFAULT_CLUSTER_TOKEN) return initialClusterToken;
  if (!joinsByItself) return `cluster ${clusterId.toString(16)}`;
  return [process.env['POD_NAMESPACE'], name.replace(/-\d+$/, '')].filter(Boolean).join('/');
}
