/** Decides which cluster a client may use, given the clusters that have a quorum at its endpoints. */

export type ClusterChoice =
  /** No cluster has a quorum, so the client keeps waiting for the cluster that it used last. */
  | { readonly kind: 'none' }
  | { readonly kind: 'one'; readonly clusterId: bigint }
  | { readonly kind: 'several'; readonly detail: string };

/** `live` maps each endpoint whose member has a quorum to its cluster ID. */
export function chooseCluster(live: ReadonlyMap<string, bigint>): ClusterChoice {
  const addresses = [...live.keys()].toSorted();
  const ids = [...new Set(addresses.flatMap((address) => live.get(address) ?? []))];
  const [clusterId] = ids;
  if (clusterId === undefined) return { kind: 'none' };
  if (ids.length === 1) return { kind: 'one', clusterId };
  const clusters = ids.map((id) => {
    const own = addresses.filter((address) => live.get(address) === id);
    return `cluster ${id.toString(16).padStart(16, '0')} at ${own.join(', ')}`;
  });
  const advice = 'Stop the wrong cluster, or remove its endpoints';
  return { kind: 'several', detail: `the endpoints belong to different clusters: ${clusters.join('; ')}. ${advice}` };
}
