/** Connects the diagnosis service to the parts of the member that it reports on. */
import { ownVersion } from '../../common/platform/package-root.ts';
import { hasRootPassword, type ServerConfig } from '../config/config.ts';
import { memoryAdvisories } from '../host/heap-limit.ts';
import type { Advisory } from '../lib/advisory.ts';
import { isLoopback, isSecure } from '../lib/endpoint-url.ts';
import { AUTH_DISABLED } from '../member/auth/initial-root.ts';
import { NodeDiagnosis, type NodeDiagnosisDeps } from '../member/diagnosis/node-diagnosis.ts';
import type { PortCertificates } from './certificates.ts';
import type { NodeParts, ProcessParts } from './parts.ts';
import type { Maintenance } from './maintenance.ts';
import { SMALL_REVISION_MAX } from '../storage/data-dir/bootstrap-disks.ts';

/** `isEnablingAuth` is true while the member rejects clients until it has set the initial root password. */
export function createDiagnosis(
  { certificates, heap, stats, page, diskCalls, clock, logger }: ProcessParts,
  { config, clusterId, store, engine, guard, transport, transportTap, node, member, ...disk }: NodeParts,
  { space, times }: Maintenance,
  isEnablingAuth: () => boolean,
  failedChecks: NodeDiagnosisDeps['failedChecks'],
): NodeDiagnosis {
  const nodeName = process.env['POD_NODE_NAME'];
  const diagnosis = new NodeDiagnosis({
    node,
    clusterId,
    store,
    transport: transportTap,
    heap,
    stats,
    clock,
    logger,
    electionMs: config.electionTimeoutMs,
    facts: { name: config.name, version: ownVersion(), runtime: process.version, engine, nodeName },
    quotaBytes: config.quotaBackendBytes,
    spaceReport: () => ({
      space: space.uses(),
      historyMs: times.historyMs,
      retentionMs: config.keptHistory.ms,
      pressureCompactions: Object.values(space.compaction?.counts ?? {}).reduce((sum, count) => sum + count, 0),
    }),
    disk: () => space.disk,
    diskCallMs: () => diskCalls.longestMs,
    certificateEndsMs: () => firstEndOf(certificates),
    watchersBehind: () => member.watchersBehind,
    lockWaiters: () => page.grants.lockWaiters,
    hotPrefixes: () => member.hotPrefixes,
    problemOf: (peer) => transport.problemOf(peer),
    failedChecks,
    restartProblem: disk.restartProblem,
    advisories: () => [
      ...certificates.advisories(),
      ...openPeerPortAdvisories(config, node.machine.auth.isEnabled),
      ...memoryAdvisories(),
      ...guard.advisories(),
    ],
    warnings: () => {
      const isEnabled = node.machine.auth.isEnabled || isEnablingAuth();
      const unused = hasRootPassword(config) && !isEnabled ? [AUTH_DISABLED] : [];
      return [
        ...securityWarnings(config, isEnabled),
        ...unused,
        ...[certificates.client, certificates.peer].flatMap((one) => one?.warnings ?? []),
        ...revisionWarnings(config, node.machine.revision),
        ...space.warnings(),
        ...guard.warnings(),
        ...disk.restartWarnings(),
      ];
    },
  });
  if (space.compaction !== undefined) space.compaction.onCompacted = (event) => diagnosis.historyCompacted(event);
  return diagnosis;
}

function revisionWarnings({ smallRevisions }: ServerConfig, revision: number): string[] {
  if (smallRevisions !== true || revision <= SMALL_REVISION_MAX) return [];
  return [
    'revisions have more than 14 digits: --small-revisions applies only to a restore, or to a bootstrap with it on all members',
  ];
}

/** Returns the earliest expiry time of this member's certificates, or 0 if it has none. */
function firstEndOf({ client, peer }: PortCertificates): number {
  const ends = [client, peer].flatMap((one) => one?.endsAt ?? []);
  return ends.length === 0 ? 0 : Math.min(...ends);
}

/** Returns a warning for each non-loopback client URL without TLS or authentication. Status responses include them. */
export function securityWarnings(
  {
    listenClientUrls,
    listenClientHttpUrls = [],
    clientTls,
  }: Pick<ServerConfig, 'listenClientUrls' | 'listenClientHttpUrls' | 'clientTls'>,
  hasUsers: boolean,
): readonly string[] {
  return [...listenClientUrls, ...listenClientHttpUrls]
    .filter((endpoint) => !isLoopback(endpoint))
    .flatMap((endpoint) => {
      const requiresCertificates = isSecure(endpoint) && clientTls.requiresCallerCert;
      return [
        ...(isSecure(endpoint)
          ? []
          : [`${endpoint.url} has no TLS: others on the network can read passwords and data`]),
        ...(hasUsers || requiresCertificates
          ? []
          : [`${endpoint.url} accepts unauthenticated clients: see etcdctl auth enable`]),
      ];
    });
}

/** Returns an advisory if TLS or users protect the client port, but other machines reach the peer port without TLS. */
export function openPeerPortAdvisories(
  { listenClientUrls, listenPeerUrls }: Pick<ServerConfig, 'listenClientUrls' | 'listenPeerUrls'>,
  hasUsers: boolean,
): readonly Advisory[] {
  const isProtected = hasUsers || listenClientUrls.some(isSecure);
  if (!isProtected || listenPeerUrls.every((endpoint) => isSecure(endpoint) || isLoopback(endpoint))) return [];
  return [
    {
      code: 'peer-port-without-tls',
      problem: 'the client port is protected, but the peer port has no TLS',
      effect: 'any program that reaches the peer port can act as a member, and read or change all data',
      advice: 'use https peer URLs with --peer-trusted-ca-file, or make sure that only members can reach the port',
    },
  ];
}
