/** Connects the diagnosis service to the parts of the member that it reports on. */
import { ownVersion } from '#common/platform/package-root.js';
import type { ServerConfig } from '../config/config.js';
import { isLoopback, isSecure } from '../lib/endpoint-url.js';
import { ROOT_PASSWORD_UNUSED } from '../member/auth/initial-root.js';
import { NodeDiagnosis, type NodeDiagnosisDeps } from '../member/diagnosis/node-diagnosis.js';
import type { KvMember } from '../member/kv-member.js';
import type { RevisionTimes } from '../member/maintenance/revision-times.js';
import type { SpaceAlarm } from '../member/maintenance/space-alarm.js';
import type { PortCertificates } from './certificates.js';
import type { GrpcPeerTransport } from '../rpc/peer/peer-transport.js';
import { SMALL_REVISION_MAX } from '../storage/data-dir/bootstrap-disks.js';

type Known = 'node' | 'store' | 'transport' | 'stats' | 'clock' | 'logger' | 'clusterId' | 'diskCallMs' | 'lockWaiters';

export interface DiagnosisSources extends Pick<NodeDiagnosisDeps, Known | 'heap'> {
  readonly config: ServerConfig;
  readonly engine: string;
  readonly member: KvMember;
  readonly space: SpaceAlarm;
  readonly times: RevisionTimes;
  readonly guard: { warnings(): readonly string[] };
  readonly links: GrpcPeerTransport;
  readonly certificates: PortCertificates;
  /** Whether the member rejects clients until it has enabled authentication with the initial root password. */
  readonly isEnablingAuth: () => boolean;
}

export function createDiagnosis(sources: DiagnosisSources): NodeDiagnosis {
  const { config, node, engine, member, space, times, links, certificates } = sources;
  const diagnosis = new NodeDiagnosis({
    ...sources,
    electionMs: config.electionTimeoutMs,
    facts: { name: config.name, version: ownVersion(), runtime: process.version, engine },
    quotaBytes: config.quotaBackendBytes,
    spaceReport: () => ({
      space: space.uses(),
      historyMs: times.historyMs,
      retentionMs: config.keptHistory.ms,
      pressureCompactions: Object.values(space.compaction?.counts ?? {}).reduce((sum, count) => sum + count, 0),
    }),
    disk: () => space.disk,
    certificateEndsMs: () => firstEndOf(certificates),
    watchersBehind: () => member.watchersBehind,
    hotPrefixes: () => member.hotPrefixes,
    problemOf: (peer) => links.problemOf(peer),
    warnings: () => {
      const isEnabled = node.machine.auth.isEnabled || sources.isEnablingAuth();
      const hasPassword = (config.initialRootPasswordFile ?? '') !== '' || config.readInitialRootPassword !== undefined;
      const unused = hasPassword && !isEnabled ? [ROOT_PASSWORD_UNUSED] : [];
      return [
        ...securityWarnings(config, isEnabled),
        ...unused,
        ...revisionWarnings(config, node.machine.revision),
        ...space.warnings(),
        ...sources.guard.warnings(),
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
