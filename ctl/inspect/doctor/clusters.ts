/** Detects endpoints and member addresses that belong to different clusters. */
import type { ClusterView, EndpointCluster } from './cluster-view.js';
import type { Finding } from './finding.js';

/** Matches a member's refusal of a peer of another cluster. test/integration/mixed-endpoints.test.ts pins the text. */
const MISMATCH = /cluster id mismatch: [\da-f]+, this member's is ([\da-f]+)/;
/** Matches the warning of a member that a second cluster dials. test/integration/two-clusters.test.ts pins the text. */
export const SECOND_CLUSTER = /^two clusters accept writes: (\S+) runs the cluster ([\da-f]+)/;

export function clusterFindings({
  members,
  endpoints,
}: Pick<ClusterView, 'members' | 'endpoints'>): readonly Finding[] {
  const peers = members
    .flatMap(({ report }) => report?.peers ?? [])
    .flatMap(({ id, name, problem }): readonly EndpointCluster[] => {
      const clusterId = MISMATCH.exec(problem)?.[1]?.padStart(16, '0');
      return clusterId === undefined ? [] : [{ clusterId, address: `the peer URL of ${name || id}` }];
    });
  const callers = members
    .flatMap(({ report }) => report?.warnings ?? [])
    .flatMap((warning): readonly EndpointCluster[] => {
      const [, address, id = ''] = SECOND_CLUSTER.exec(warning) ?? [];
      return address === undefined ? [] : [{ clusterId: id.padStart(16, '0'), address }];
    });
  const clusters = new Map<string, Set<string>>();
  for (const { clusterId, address } of [...endpoints, ...peers, ...callers])
    clusters.set(clusterId, (clusters.get(clusterId) ?? new Set<string>()).add(address));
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
