/** Decides under which identity a member with an empty data directory joins an existing cluster. */
import type { MemberRecord } from '../../state/model/result.ts';
import type { Description } from '../../storage/codec/description.ts';
import type { ClusterGuard, MemberIdentity } from '../../storage/data-dir/identity.ts';

export interface Joined {
  readonly identity: MemberIdentity;
  readonly members: readonly MemberRecord[];
  /** Set if the cluster is provisional: all of its members must stop if another cluster appears. */
  readonly guard: ClusterGuard | undefined;
}

export interface JoiningMember {
  readonly kind: 'joining';
  /** The peer URLs that this member advertises. */
  readonly peerUrls: readonly string[];
  /** The description from which this member may take its identity. */
  readonly offer: Description | undefined;
  /** The descriptions of all peers that responded in this round. */
  readonly descriptions: readonly Description[];
  /** Whether the flags name no other member, and whether they have `--initial-cluster-state=new`. */
  readonly isOnlyInitialMember: boolean;
  readonly mayBootstrap: boolean;
}

export type JoinDecision =
  { readonly kind: 'joined'; readonly joined: Joined } | { readonly kind: 'bootstrap' | 'wait' };

export function decideJoin(member: JoiningMember): JoinDecision {
  const { peerUrls, offer, descriptions, isOnlyInitialMember, mayBootstrap } = member;
  const joined = offer && joinedAs(peerUrls, offer);
  if (joined !== undefined) return { kind: 'joined', joined };
  // With no peer to poll, keep waiting instead of concluding that no cluster exists. Otherwise a cluster's only
  // initial member would bootstrap a second cluster beside the members that joined it later.
  const isAlone = isOnlyInitialMember && descriptions.length === 0;
  return { kind: mayBootstrap && !isAlone && noPeerHasData(descriptions) ? 'bootstrap' : 'wait' };
}

/**
 * Returns whether no responding peer has data. A member that lost its data waits to be added again by a peer that has
 * data. If the peers have since lost theirs too, all must go back to bootstrapping, or they would wait forever.
 */
export function noPeerHasData(descriptions: readonly Description[]): boolean {
  return descriptions.every(({ members }) => members.length === 0);
}

/**
 * Returns the members that were added but never started. A member with a name has run before, and reusing its id with
 * an empty disk could make it vote twice.
 */
export function unstartedMembers({ members }: Description): readonly MemberRecord[] {
  return members.filter(({ name, isRemoved }) => isRemoved !== true && name === '');
}

/** Returns the identity of the unstarted member that has one of the peer URLs in `own`, if there is one. */
export function joinedAs(own: readonly string[], description: Description): Joined | undefined {
  const { clusterId, members, awaitedMembers = [] } = description;
  const me = unstartedMembers(description).find(({ peerUrls }) => peerUrls.some((url) => own.includes(url)));
  const guard = awaitedMembers.length === 0 ? undefined : ({ origin: 'restore', members: awaitedMembers } as const);
  return me === undefined ? undefined : { identity: { clusterId, memberId: me.id }, members, guard };
}
