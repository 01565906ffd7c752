/** Derives from the peers' descriptions which other clusters exist, and whether they can serve. */
import { shareAddress } from '../../lib/endpoint-url.ts';
import type { Description } from '../../storage/codec/description.ts';
import type { NamedPeer } from '../../storage/data-dir/identity.ts';

export interface DescribedPeer extends NamedPeer {
  readonly description: Description;
}

export function isMajority(count: number, total: number): boolean {
  return count > total / 2;
}

/** Compares members of different clusters, whose member IDs are unrelated. */
export function isSameMember(a: NamedPeer, b: NamedPeer): boolean {
  return (a.name !== '' && a.name === b.name) || shareAddress(a.peerUrls, b.peerUrls);
}

/** Returns the peers that have data of a cluster other than `clusterId`. */
export function inOtherClusters(peers: readonly DescribedPeer[], clusterId: bigint): readonly DescribedPeer[] {
  return peers.filter(({ description }) => description.members.length > 0 && description.clusterId !== clusterId);
}

/** Returns whether the described cluster has a leader, or enough running members among `peers` to elect one. */
export function canServe({ clusterId, members, hasLeader }: Description, peers: readonly DescribedPeer[]): boolean {
  if (hasLeader === true) return true;
  const listed = members.filter(({ name, isRemoved }) => isRemoved !== true && name !== '');
  // A starting member may list only itself until it has applied its log. If it is really alone, it soon has a leader.
  if (listed.length === 1 && hasLeader === false) return false;
  const running = peers.filter(({ description }) => description.clusterId === clusterId);
  return isMajority(
    listed.filter((member) => running.some((peer) => isSameMember(peer, member))).length,
    listed.length,
  );
}
