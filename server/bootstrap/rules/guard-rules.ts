/** Decides whether a cluster that started without a majority of its members may keep serving. */
import { successionOf } from '../../../common/cluster-lineage.ts';
import { shareAddress } from '../../lib/endpoint-url.ts';
import type { MemberInfo } from '../../state/model/result.ts';
import type { ClusterConflict, ClusterGuard } from '../../storage/data-dir/identity.ts';
import { canServe, type DescribedPeer, inOtherClusters, isMajority, isSameMember } from './other-clusters.ts';

export interface GuardedMember {
  readonly kind: 'guarded';
  /** Undefined once the cluster is confirmed. */
  readonly guard: ClusterGuard | undefined;
  readonly clusterId: bigint;
  /** The member ID that this member's flags derive, which it had as an initial member of an earlier cluster. */
  readonly initialId: bigint;
  /** The peer URLs that this member advertises. */
  readonly peerUrls: readonly string[];
  /** The current members of this member's cluster. */
  readonly members: readonly MemberInfo[];
  /** Whether `--confirm-cluster` names this cluster. */
  readonly isConfirmed: boolean;
  /** The peers that responded among those that the guard names. */
  readonly named: readonly DescribedPeer[];
  /** Further peers, which have dialed this member with another cluster ID. */
  readonly callers: readonly DescribedPeer[];
}

/** `confirm` removes the guard permanently. A member without a guard never stops: it can only `report` a conflict. */
export type GuardDecision =
  { readonly kind: 'serve' | 'confirm' } | { readonly kind: 'stop' | 'report'; readonly conflict: ClusterConflict };

export function decideGuard(member: GuardedMember): GuardDecision {
  const { guard, clusterId, isConfirmed } = member;
  if (guard?.conflict !== undefined && !isConfirmed) return { kind: 'stop', conflict: guard.conflict };
  if (guard !== undefined && guard.conflict === undefined && hasGrown(guard, member)) return { kind: 'confirm' };
  // The members that `--force-new-cluster` has removed stop by themselves.
  const others = inOtherClusters(relatedPeers(member), clusterId).filter(
    ({ description }) => successionOf(clusterId, description.clusterId) !== 'forced',
  );
  // A restore replaces a cluster on purpose, so stale members are expected. After a bootstrap, any member of an earlier
  // cluster proves that this member has lost its disk.
  const toleratesStale = guard?.origin !== 'bootstrap' || isConfirmed;
  const rival = others.find(({ description }) => !toleratesStale || canServe(description, others));
  if (rival === undefined) return { kind: guard !== undefined && isConfirmed ? 'confirm' : 'serve' };
  const conflict = { clusterId: rival.description.clusterId, peerUrls: rival.peerUrls };
  return { kind: guard === undefined ? 'report' : 'stop', conflict };
}

/**
 * Returns the peers whose clusters may share clients with this one. If the operator has replaced or given up the named
 * members, their addresses may have passed to an unrelated cluster.
 */
function relatedPeers(member: GuardedMember): readonly DescribedPeer[] {
  const { guard, members, isConfirmed, named, callers } = member;
  const awaited = guard?.members ?? [];
  const hasMovedOn = isConfirmed || isMajority(startedOf(members).length, awaited.length);
  const isRelated = (peer: DescribedPeer): boolean =>
    hadMember(peer, member) ||
    isMajority(awaited.filter(({ peerUrls }) => listedAt(peer, peerUrls).length > 0).length, awaited.length);
  return [...named.filter((peer) => !hasMovedOn || isRelated(peer)), ...callers.filter(isRelated)];
}

function startedOf(members: readonly MemberInfo[]): readonly MemberInfo[] {
  return members.filter(({ name }) => name !== '');
}

/** Returns whether a majority of the named members has joined or, if none were named, any second member. */
function hasGrown(guard: ClusterGuard, { members }: GuardedMember): boolean {
  const started = startedOf(members);
  if (guard.members.length === 0) return started.length > 1;
  const joined = guard.members.filter((named) => started.some((member) => isSameMember(member, named)));
  return isMajority(Math.min(joined.length, started.length), guard.members.length);
}

/** Returns the members that the peer's cluster has at one of `urls`. */
export function listedAt({ description }: DescribedPeer, urls: readonly string[]): readonly MemberInfo[] {
  return description.members.filter(({ peerUrls, isRemoved }) => isRemoved !== true && shareAddress(peerUrls, urls));
}

/**
 * Returns whether the peer's cluster expects a member at this address, and has had one there before. It is false for an
 * address that `member add` was given by mistake.
 */
function hadMember(peer: DescribedPeer, { peerUrls, initialId }: GuardedMember): boolean {
  const wasInitial = peer.description.members.some(({ id }) => id === initialId);
  return listedAt(peer, peerUrls).some(({ name }) => name !== '' || wasInitial);
}
