/** The rule that keeps a client with its cluster. */
import { successionOf } from '../../common/cluster-lineage.ts';

/** The response of the member at `address` to a probe. */
export interface Sighting {
  readonly address: string;
  /** Undefined if the member does not reveal its cluster, as one without a leader may be unable to check a login. */
  readonly clusterId: bigint | undefined;
  readonly hasLeader: boolean;
}

/** The cluster that a client uses. */
export interface OwnCluster {
  readonly clusterId: bigint;
  /** The client's configured endpoints. */
  readonly endpoints: readonly string[];
  /** The addresses at which the client reaches the current members. */
  readonly memberAddresses: readonly string[];
}

/** Returns the clusters that have a leader. A first connection fails if there are several. */
export function servingClusters(sightings: readonly Sighting[]): readonly bigint[] {
  return [...new Set(sightings.flatMap(({ clusterId, hasLeader }) => (hasLeader ? (clusterId ?? []) : [])))];
}

/**
 * Returns the cluster that a connected client must use: its own, unless no member of it responds and exactly one other
 * cluster has replaced it. `sightings` has one entry for each address that responds.
 */
export function nextCluster(own: OwnCluster, sightings: readonly Sighting[]): bigint {
  const mayBeOwn = ({ address, clusterId }: Sighting): boolean =>
    clusterId === undefined ? own.memberAddresses.includes(address) : clusterId === own.clusterId;
  if (sightings.some(mayBeOwn)) return own.clusterId;
  const [successor, rival] = servingClusters(sightings).filter((id) => hasReplaced(own, id, sightings));
  return successor !== undefined && rival === undefined ? successor : own.clusterId;
}

function hasReplaced(own: OwnCluster, clusterId: bigint, sightings: readonly Sighting[]): boolean {
  if (successionOf(clusterId, own.clusterId) !== undefined) return true;
  // The members that a forced recovery has removed have old data, wherever they serve.
  if (successionOf(own.clusterId, clusterId) === 'forced') return false;
  const members = sightings.filter((sighting) => sighting.clusterId === clusterId);
  if (own.endpoints.length === 1 && members.some(({ address }) => address === own.endpoints[0])) return true;
  // With only a minority of its addresses taken, the client's cluster may still have a quorum behind a partition.
  return 2 * members.filter(({ address }) => own.memberAddresses.includes(address)).length > own.memberAddresses.length;
}
