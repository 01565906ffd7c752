/**
 * Decides whether a member with an empty data directory may bootstrap a cluster. Every initial member must respond,
 * because a silent one may have data. In that case this member lost its disk, and must not vote under its old id after
 * forgetting its log and its vote.
 */
import { hashToId } from '../../config/cluster-ids.ts';
import type { InitialMember } from '../../config/config.ts';
import { shareAddress } from '../../lib/endpoint-url.ts';
import type { MemberRecord } from '../../state/model/result.ts';
import type { Description } from '../../storage/codec/description.ts';
import { areSameDisks, type BootstrapDisks, seedsClusterId } from '../../storage/data-dir/bootstrap-disks.ts';
import { isRestoreId, type MemberIdentity } from '../../storage/data-dir/identity.ts';
import type { DataHolder } from './data-holders.ts';

/**
 * The outcome of one round of polling the initial members.
 * - `bootstrapped`: a peer has already bootstrapped the cluster, together with this member's current disk.
 * - `ready`: no member has bootstrapped it, and all are about to.
 * - `lost`: a running cluster (possibly a restored one) is this member's, but does not know this disk.
 */
export type Verdict =
  | { readonly kind: 'bootstrapped' | 'ready'; readonly bootstrapDisks: BootstrapDisks }
  | { readonly kind: 'lost' }
  | { readonly kind: 'wait'; readonly reasons: readonly string[] };

export interface Question extends MemberIdentity {
  readonly name: string;
  /** The peer URLs that this member advertises. */
  readonly peerUrls: readonly string[];
  readonly disk: string;
  readonly others: readonly InitialMember[];
  /** Whether this member is a pod of a StatefulSet (`--peer-service`). */
  readonly joinsByItself?: boolean;
}

/** The response of each initial member by name, or an error message if it did not respond. */
export type Responses = ReadonlyMap<string, Description | string>;

export const OTHER_CLUSTER = 'belongs to another cluster';
const RESTORED = 'was restored from a backup, and has not started its cluster yet';

/** The result of a search for the cluster's data beyond the initial members. */
export interface Survey {
  readonly holders: readonly DataHolder[];
  /** One error message for each peer that exists and may have data, but has not responded yet. */
  readonly pending: readonly string[];
}

export interface EmptyDisk {
  readonly kind: 'empty';
  readonly question: Question;
  /** The `reported` disk IDs of the previous round. Initially only this member's own. */
  readonly reported: BootstrapDisks;
  readonly responses: Responses;
  /**
   * Undefined if the search is incomplete. It must be older than `responses`, or it could find the cluster that the
   * other initial members have just bootstrapped with this member.
   */
  readonly survey: Survey | undefined;
}

/** `reported` has the initial members' disk IDs that this member reports to its peers until the next round. */
export type BootstrapDecision = Verdict & { readonly reported: BootstrapDisks };

/**
 * Evaluates one round of polling the other initial members. Returns `ready` (to bootstrap) only after two consecutive
 * rounds report the same disk IDs. One round may mix responses from before and after a bootstrap; two equal rounds
 * prove that all members' disks were empty at the same moment.
 */
export function decideBootstrap({ question, reported: before, responses, survey }: EmptyDisk): BootstrapDecision {
  const initial = verdictOf(question, responses);
  const verdict = initial.kind === 'ready' ? (obstacleIn(survey) ?? initial) : initial;
  // Peers bootstrap only after this member has reported all disk IDs, so its obstacle stops them too.
  if (verdict.kind !== 'ready') return { ...verdict, reported: new Map([[question.memberId, question.disk]]) };
  const reported = verdict.bootstrapDisks;
  if (!areSameDisks(before, reported)) return { kind: 'wait', reasons: [], reported };
  const apart = disagreeingPeers(question, reported, responses);
  if (apart.length === 0) return { ...verdict, reported };
  return { kind: 'wait', reasons: apart.map(({ name }) => `${name}: has not reached all initial members`), reported };
}

/** Returns the verdict if the survey forbids a bootstrap although all initial members are empty. */
function obstacleIn(survey: Survey | undefined): Verdict | undefined {
  if (survey === undefined) return { kind: 'wait', reasons: [] };
  const { holders, pending } = survey;
  if (holders.some(({ state }) => state === 'running')) return { kind: 'lost' };
  const held = holders.map(
    ({ peerUrls, state }) =>
      `${peerUrls.join()}: ${state === 'restored' ? RESTORED : "had this cluster's data, and no longer responds"}`,
  );
  const reasons = [...held, ...pending];
  return reasons.length > 0 ? { kind: 'wait', reasons } : undefined;
}

/**
 * Returns the ID of the cluster that bootstraps on these disks. Disk IDs are random, so it differs from every earlier
 * cluster's. Without disk IDs, or with a stored one that lacks the seed mark, it is `configuredId`, from the flags.
 */
export function bootstrappedId(configuredId: bigint, bootstrapDisks: BootstrapDisks): bigint {
  if (!seedsClusterId(bootstrapDisks)) return configuredId;
  return hashToId(Buffer.from([configuredId, ...[...bootstrapDisks.values()].sort()].join('\n')));
}

/**
 * Returns the peers that have not reported the same disk IDs as `bootstrapDisks`.
 * The cluster's ID and first revision depend on the set, so all initial members must use the same. A peer that
 * has agreed cannot bootstrap with another set later, because that would need this member's agreement.
 */
function disagreeingPeers(
  { others }: Question,
  bootstrapDisks: BootstrapDisks,
  answers: Responses,
): readonly InitialMember[] {
  return others.filter(({ name }) => {
    const answer = answers.get(name);
    return typeof answer !== 'object' || !areSameDisks(answer.bootstrapDisks, bootstrapDisks);
  });
}

/** Evaluates the responses of a single round. */
export function verdictOf(question: Question, answers: Responses): Verdict {
  const { clusterId, memberId, disk, others } = question;
  const bootstrapDisks = new Map([[memberId, disk]]);
  const reasons: string[] = [];
  let bootstrapped: BootstrapDisks | undefined;
  for (const other of others) {
    const answer = answers.get(other.name) ?? 'no answer';
    if (typeof answer === 'string') {
      reasons.push(`${other.name}: ${answer}`);
      continue;
    }
    const theirs = answer.bootstrapDisks.get(other.id);
    if (answer.members.length > 0) {
      const hasSameFlags = answer.clusterId === bootstrappedId(clusterId, answer.bootstrapDisks);
      if (hasSameFlags && answer.bootstrapDisks.get(memberId) === disk) bootstrapped = answer.bootstrapDisks;
      // The peer knows this member under another disk ID, so this member has lost its data, whatever other peers
      // report.
      else if (knows(answer, question) || isOfSameSet(answer, other, question)) return { kind: 'lost' };
      else reasons.push(`${other.name}: ${OTHER_CLUSTER}`);
    } else if (answer.clusterId !== clusterId || theirs === undefined) {
      reasons.push(`${other.name}: ${whyNotBootstrapping(answer)}`);
    } else {
      bootstrapDisks.set(other.id, theirs);
    }
  }
  if (bootstrapped !== undefined) return { kind: 'bootstrapped', bootstrapDisks: bootstrapped };
  return reasons.length > 0 ? { kind: 'wait', reasons } : { kind: 'ready', bootstrapDisks };
}

/** Returns why a peer that has no members takes no part in this member's bootstrap. */
function whyNotBootstrapping({ bootstrapDisks }: Description): string {
  if (bootstrapDisks.size === 0) return 'is waiting to join a cluster, or is its only initial member';
  if ([...bootstrapDisks.values()].some(isRestoreId)) return RESTORED;
  return 'is about to bootstrap another cluster, with other members or another token';
}

/**
 * Returns whether a peer's Describe response has this member's cluster ID, or lists this member by ID, name or peer
 * address. A restored cluster has new IDs, and an unstarted member has only a URL.
 */
function knows(answer: Description, { clusterId, memberId, name, peerUrls }: Question): boolean {
  const isThis = (member: MemberRecord): boolean =>
    member.name === name || member.id === memberId || shareAddress(member.peerUrls, peerUrls);
  return answer.clusterId === clusterId || answer.members.some(isThis);
}

/**
 * Returns whether the responding cluster includes `other`, a pod of this member's StatefulSet. The pods form one
 * cluster, even if it does not list this member. IDs cannot decide that: they derive from the URL scheme, the port and
 * the token, which may differ from those at the bootstrap or restore.
 */
function isOfSameSet(answer: Description, other: InitialMember, { joinsByItself }: Question): boolean {
  return joinsByItself === true && answer.members.some(({ name }) => name === other.name);
}
