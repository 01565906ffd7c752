/**
 * Decides the first start after a restore or an import. Any of the named members may have restored the backup, but only
 * one may found the cluster. Each votes for the running restored member whose name sorts first, and later joins it.
 */
import type { Description } from '../../storage/codec/description.ts';
import {
  type FounderVote,
  isRestoreId,
  type NamedPeer,
  type PendingRestore,
  RESTORE_ID_PREFIX,
} from '../../storage/data-dir/identity.ts';
import { canServe, type DescribedPeer, inOtherClusters, isMajority, isSameMember } from './other-clusters.ts';

/** A member reports this in place of its restore ID while it joins the new cluster, or loads the data as its founder. */
export const FOUNDED = `${RESTORE_ID_PREFIX}joining`;

/** A named member that returned no description. */
export interface AbsentPeer extends NamedPeer {
  /** The result of a TCP connection attempt. `silent` covers timeouts, unreachable hosts and failed DNS lookups. */
  readonly connection: 'accepted' | 'refused' | 'silent';
  /** Whether that result has lasted a few seconds, so that the peer is not merely starting. */
  readonly isLasting: boolean;
  readonly error: string;
}

export interface RestoredDisk {
  readonly kind: 'restored';
  readonly restore: PendingRestore;
  /** The ID that the cluster gets if this member founds it. */
  readonly clusterId: bigint;
  /** Whether this member has begun to join a founder, which voids its own data. */
  readonly isJoining: boolean;
  /** The members that the flags of this start name. */
  readonly initialCluster: readonly NamedPeer[];
  readonly initialClusterState: 'new' | 'existing';
  readonly described: readonly DescribedPeer[];
  readonly absent: readonly AbsentPeer[];
}

/** A `vote` must be durable before peers can see it. An undefined vote withdraws the stored one. */
export type RestoreDecision =
  | { readonly kind: 'found' }
  | { readonly kind: 'refuse'; readonly reason: string }
  | { readonly kind: 'vote'; readonly vote: FounderVote | undefined }
  | { readonly kind: 'join'; readonly peerUrls: readonly string[] }
  | { readonly kind: 'wait'; readonly reasons: readonly string[] };

export function decideRestore(disk: RestoredDisk): RestoreDecision {
  const { restore, described, isJoining } = disk;
  const contradiction = restore.isImport ? contradictionOf(disk) : undefined;
  if (contradiction !== undefined) return { kind: 'refuse', reason: contradiction };
  const joinable = described.filter(({ description }) => obstacleToJoining(description, restore) === undefined);
  if (joinable.length > 0) return { kind: 'join', peerUrls: joinable.flatMap(({ peerUrls }) => peerUrls) };
  if (isJoining) return { kind: 'wait', reasons: ['the member that founded the cluster is not running'] };
  if (restore.vote !== undefined) return keepOrWithdraw(restore.vote, described);
  const [first] = described
    .filter(({ name, description }) => name < restore.name && isCandidate(description, restore))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  if (first !== undefined) return { kind: 'vote', vote: { name: first.name, clusterId: first.description.clusterId } };
  const reasons = obstaclesToFounding(disk);
  return reasons.length === 0 ? { kind: 'found' } : { kind: 'wait', reasons };
}

/** Returns undefined if the described member runs a cluster from the same backup that still expects this member. */
export function obstacleToJoining(description: Description, restore: PendingRestore): string | undefined {
  if (description.members.length === 0) return 'has no data yet';
  if (restoreIdOf(description) !== restore.restoreId)
    return 'belongs to another cluster, or did not found it from the same backup with the same --bump-revision and member names';
  // A cluster from an earlier restore of the same backup has the same restore ID. Only its member list differs.
  const own = description.members.filter((member) => isSameMember(member, restore));
  if (own.every(({ name, isRemoved }) => isRemoved === true || name === '')) return undefined;
  return 'runs a cluster from an earlier restore, in which this member has run: replace this member with an empty data directory, or stop and restore all members';
}

/** etcd's flags often name members that have been replaced since, so only a missing majority is a contradiction. */
function contradictionOf({ restore, initialCluster, initialClusterState }: RestoredDisk): string | undefined {
  // These flags list the members at the time when this one joined. All of them may have been replaced since.
  if (initialClusterState === 'existing' && restore.others.length > 0) return undefined;
  const imported = [restore, ...restore.others];
  const common = initialCluster.filter((listed) => imported.some((member) => isSameMember(member, listed)));
  if (initialCluster.length === 1 || isMajority(common.length, initialCluster.length)) return undefined;
  const [was, is] = [imported, initialCluster].map((members) => JSON.stringify(members.map(({ name }) => name).sort()));
  return `the data was imported for the members ${was}, but the flags of this start name ${is}, which could form a second cluster. Empty the data directory and import again with this --initial-cluster, or start with the members of the import`;
}

/** An unreachable candidate may have founded the cluster with this vote, so only its own response frees the vote. */
function keepOrWithdraw(vote: FounderVote, described: readonly DescribedPeer[]): RestoreDecision {
  const candidate = described.find(({ name }) => name === vote.name)?.description;
  if (candidate === undefined)
    return { kind: 'wait', reasons: [`${vote.name}: was chosen to found the cluster, and does not respond`] };
  const hasGivenUp = candidate.clusterId !== vote.clusterId || hasVoted(candidate);
  if (hasGivenUp) return { kind: 'vote', vote: undefined };
  return { kind: 'wait', reasons: [`${vote.name}: was restored too, and has not founded the cluster yet`] };
}

function obstaclesToFounding(disk: RestoredDisk): readonly string[] {
  const { restore, clusterId, described, absent } = disk;
  const total = restore.others.length + 1;
  const voters = described.filter(({ description }) => description.vote === clusterId);
  const empty = described.filter(({ description }) => isEmpty(description));
  const agreeing = 1 + voters.length + empty.length;
  const isAgreed = isMajority(agreeing, total);
  const others = inOtherClusters(described, clusterId);
  const clusters = others
    .filter(({ description }) => canServe(description, others))
    .map(({ name, description }) => `${name}: ${obstacleToJoining(description, restore)}`);
  // Each member has one vote, so no second founder has a majority of votes. An empty member agrees with every founder.
  if (restore.waitsFor === 'majority' && isMajority(1 + voters.length, total)) return clusters;
  const undecided = described.filter((peer) => ![...voters, ...empty, ...others].includes(peer));
  const reasons = [
    ...clusters,
    ...undecided.flatMap((peer) => restoredObstacle(peer, restore, isAgreed) ?? []),
    ...absent.flatMap((peer) => absentObstacle(peer, restore, isAgreed) ?? []),
  ];
  if (restore.waitsFor === 'majority' && !isAgreed)
    reasons.push(`--wait-for-majority: only ${agreeing} of ${total} members run with this backup or with no data`);
  else if (restore.waitsFor === 'majority' && absent.some(({ name }) => name < restore.name))
    reasons.push('to start without the members that do not respond, restore the backup on the empty members too');
  return reasons;
}

function restoredObstacle(peer: DescribedPeer, restore: PendingRestore, isAgreed: boolean): string | undefined {
  const { name, description } = peer;
  const id = restoreIdOf(description);
  if (id === FOUNDED) return `${name}: has begun to join or to found a restored cluster`;
  if (id === restore.restoreId) return `${name}: was restored too, and has not chosen this member as the founder`;
  if (name > restore.name && (isAgreed || restore.waitsFor !== 'majority')) return undefined;
  return `${name}: was restored from another backup, or with another --bump-revision or other member names`;
}

function absentObstacle(peer: AbsentPeer, restore: PendingRestore, isAgreed: boolean): string | undefined {
  const { name, connection, isLasting, error } = peer;
  if (name > restore.name && isAgreed) return undefined;
  if (isLasting && countsAsStopped(peer, restore)) return undefined;
  if (connection === 'accepted')
    return `${name}: accepts connections, but may be etcd or a proxy, or have other TLS settings: ${error}`;
  return `${name}: ${error}`;
}

function countsAsStopped({ name, connection }: AbsentPeer, restore: PendingRestore): boolean {
  if (restore.waitsFor !== 'earlier') return restore.waitsFor === 'none';
  // A silent member may be running behind a network partition. If its name sorts first, it founds the cluster there.
  return connection === 'refused' || (connection === 'silent' && name > restore.name);
}

function restoreIdOf({ bootstrapDisks }: Description): string | undefined {
  return [...bootstrapDisks.values()].find(isRestoreId);
}

function isEmpty(description: Description): boolean {
  return description.members.length === 0 && restoreIdOf(description) === undefined;
}

function hasVoted({ vote = 0n }: Description): boolean {
  return vote !== 0n;
}

function isCandidate(description: Description, { restoreId }: PendingRestore): boolean {
  return description.members.length === 0 && restoreIdOf(description) === restoreId && !hasVoted(description);
}
