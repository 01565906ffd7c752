/** Decides whether a cluster that started without a majority of its members may keep serving. */
import { shareAddress } from '../../lib/endpoint-url.js';
import type { MemberInfo } from '../../state/model/result.js';
import type { ClusterConflict, ClusterGuard } from '../../storage/data-dir/identity.js';
import { canServe, type DescribedPeer, inOtherClusters, isMajority, isSameMember } from './other-clusters.js';

export interface GuardedMember {
  readonly kind: 'guarded';
  readonly guard: ClusterGuard;
  readonly clusterId: bigint;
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

/** `confirm` removes the guard for good. */
export type GuardDecision =
  | { readonly kind: 'serve' | 'confirm' }
  | { readonly kind: 'stop'; readonly conflict: ClusterConflict };

export function decideGuard(member: GuardedMember): GuardDecision {
  const { guard, clusterId, peerUrls, isConfirmed, named, callers } = member;
  if (guard.conflict !== undefined && !isConfirmed) return { kind: 'stop', conflict: guard.conflict };
  if (guard.conflict === undefined && hasGrown(member)) return { kind: 'confirm' };
  const others = inOtherClusters([...named, ...callers.filter((caller) => hadMemberAt(caller, peerUrls))], clusterId);
  // A restore replaces a cluster on purpose, so stale members are expected. After a bootstrap, any member of an earlier
  // cluster proves that this member has lost its disk.
  const toleratesStale = guard.origin === 'restore' || isConfirmed;
  const rival = others.find(({ description }) => !toleratesStale || canServe(description, others));
  if (rival === undefined) return { kind: isConfirmed ? 'confirm' : 'serve' };
  return { kind: 'stop', conflict: { clusterId: rival.description.clusterId, peerUrls: rival.peerUrls } };
}

/** Returns whether a majority of the named members has joined or, if none were named, any second member. */
function hasGrown({ guard, members }: GuardedMember): boolean {
  const started = members.filter(({ name }) => name !== '');
  if (guard.members.length === 0) return started.length > 1;
  const joined = guard.members.filter((named) => started.some((member) => isSameMember(member, named)));
  return isMajority(Math.min(joined.length, started.length), guard.members.length);
}

/** Returns false if the caller only dialed a wrong address, such as one that `member add` was given by mistake. */
export function hadMemberAt({ description }: DescribedPeer, urls: readonly string[]): boolean {
  return description.members.some(
    ({ name, peerUrls, isRemoved }) => isRemoved !== true && name !== '' && shareAddress(peerUrls, urls),
  );
}
