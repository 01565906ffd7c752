/** Detects endpoints and member addresses that belong to different clusters. */
import { formatId } from '../../../common/format.ts';
import { parseFinding } from '../../../common/member-findings.ts';
import type { ClusterView, EndpointCluster } from './cluster-view.ts';
import type { Finding } from './finding.ts';

export function clusterFindings({
  members,
  endpoints,
}: Pick<ClusterView, 'members' | 'endpoints'>): readonly Finding[] {
  const peers = members
    .flatMap(({ report }) => report?.peers ?? [])
    .flatMap(({ id, name, problem }): readonly EndpointCluster[] => {
      const other = parseFinding('cluster-mismatch', problem);
      return other ? [{ clusterId: formatId(other.clusterId), address: `the peer URL of ${name || id}` }] : [];
    });
  const callers = members
    .flatMap(({ report }) => parseFinding('second-cluster', ...(report?.warnings ?? [])) ?? [])
    .map(({ clusterId, address }): EndpointCluster => ({ clusterId: formatId(clusterId), address }));
  const clusters = new Map<string, Set<string>>();
  for (const { clusterId, address } of [...endpoints, ...peers, ...callers])
    clusters.getOrInsert(clusterId, new Set()).add(address);
  if (clusters.size <= 1) return [];
  const headline = `the endpoints belong to ${clusters.size} different clusters`;
  const list = [...clusters].map(([id, addresses]) => `cluster ${id} at ${[...addresses].join(', ')}`);
  return [
    {
      level: 'critical',
      code: 'other-cluster',
      headline,
      what: `${headline}: ${list.join('; ')}`,
      effect:
        'if more than one has a quorum, their data diverges and a lock can have two holders; new SDK clients with these endpoints fail with MULTIPLE_CLUSTERS',
      advice:
        'if an endpoint is listed by mistake, remove it. Otherwise choose the cluster to keep, back up the others and stop their members. Then add those members to the kept cluster with empty data directories (`quoratectl members replace` or `members add`)',
    },
  ];
}
