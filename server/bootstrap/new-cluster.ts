/**
 * Decides whether a member with an empty data directory may bootstrap a cluster. Every initial member must respond,
 * because a silent one may have data. In that case this member lost its disk, and must not vote under its old id after
 * forgetting its log and its vote.
 */
import { randomBytes } from 'node:crypto';
import { listenForPeers } from './listen-for-peers.js';
import type { InitialMember, ServerConfig } from '../config/config.js';
import { fetchDescriptionFrom, type PeerParts, withDescriptionServer } from './cluster-info.js';
import { type LaterResponses, LaterMembers } from './later-members.js';
import { systemClock } from '../lib/clock.js';
import { shareAddress } from '../lib/endpoint-url.js';
import type { MemberRecord } from '../state/model/result.js';
import type { Description } from '../storage/codec/description.js';
import type { EngineName } from '../storage/engine/engine.js';
import { areSameDisks, datedDisk, type BootstrapDisks, isDated } from '../storage/data-dir/bootstrap-disks.js';
import {
  type IdentityFile,
  isRestoreId,
  type MemberIdentity,
  readIdentity,
  writeIdentity,
} from '../storage/data-dir/identity.js';
import type { Certificates } from '../tls/certificates.js';
import { StartupWait, podAdvice } from './startup-wait.js';

/**
 * The outcome of one round of polling the initial members.
 * - `bootstrapped`: a peer has already bootstrapped the cluster, together with this member's current disk.
 * - `ready`: no member has bootstrapped it, and all are about to.
 * - `lost`: a running cluster (possibly a restored one) knows this member, but not with this disk.
 */
export type Verdict =
  | { readonly kind: 'bootstrapped' | 'ready'; readonly founders: BootstrapDisks }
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

const RETRY_MS = 100;
const OTHER_CLUSTER = 'belongs to another cluster';
const NOT_POLLED: LaterResponses = { descriptions: [], reasons: [] };

/** Decides from the initial members' responses whether to bootstrap. A pure function, so the simulator can run it. */
export function verdictOf(question: Question, answers: Responses): Verdict {
  const { clusterId, memberId, disk, others } = question;
  const founders = new Map([[memberId, disk]]);
  const reasons: string[] = [];
  let bootstrapped: BootstrapDisks | undefined;
  for (const other of others) {
    const answer = answers.get(other.name) ?? 'no answer';
    if (typeof answer === 'string') {
      reasons.push(`${other.name}: ${answer}`);
      continue;
    }
    const theirs = answer.founders.get(other.id);
    if (answer.members.length > 0) {
      if (answer.clusterId === clusterId && answer.founders.get(memberId) === disk) bootstrapped = answer.founders;
      // The peer knows this member under another disk ID, so this member has lost its data, whatever other peers
      // report.
      else if (knows(answer, question) || isOfSameSet(answer, other, question)) return { kind: 'lost' };
      else reasons.push(`${other.name}: ${OTHER_CLUSTER}`);
    } else if (answer.clusterId !== clusterId || theirs === undefined) {
      reasons.push(`${other.name}: ${whyNotBootstrapping(answer)}`);
    } else {
      founders.set(other.id, theirs);
    }
  }
  if (bootstrapped !== undefined) return { kind: 'bootstrapped', founders: bootstrapped };
  return reasons.length > 0 ? { kind: 'wait', reasons } : { kind: 'ready', founders };
}

/** Returns why a peer that has no members takes no part in this member's bootstrap. */
function whyNotBootstrapping({ founders }: Description): string {
  if (founders.size === 0) return 'is waiting to join a cluster, or is its only initial member';
  if ([...founders.values()].some(isRestoreId))
    return 'was restored from a backup, and has not started its cluster yet';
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

/** Tracks the responses while a starting member repeatedly polls the other initial members before bootstrapping. */
export class BootstrapRounds {
  readonly #question: Question;
  readonly #own: BootstrapDisks;
  #founders: BootstrapDisks;

  constructor(question: Question) {
    this.#question = question;
    this.#own = new Map([[question.memberId, question.disk]]);
    this.#founders = this.#own;
  }

  /**
   * The initial members' disk IDs as of the last poll. This member reports them to its peers, and bootstraps with them.
   */
  get founders(): BootstrapDisks {
    return this.#founders;
  }

  /**
   * Evaluates one round of polling the other initial members. Returns `ready` (to bootstrap) only after two consecutive
   * rounds report the same disk IDs. One round may mix responses from before and after a bootstrap; two equal rounds
   * prove that all members' disks were empty at the same moment.
   */
  evaluate(answers: Responses): Verdict {
    const verdict = verdictOf(this.#question, answers);
    const before = this.#founders;
    this.#founders = verdict.kind === 'ready' ? verdict.founders : this.#own;
    if (verdict.kind !== 'ready') return verdict;
    if (!areSameDisks(before, verdict.founders)) return { kind: 'wait', reasons: [] };
    const apart = this.#disagreeingPeers(verdict.founders, answers);
    return apart.length === 0
      ? verdict
      : { kind: 'wait', reasons: apart.map((name) => `${name}: has not reached all initial members`) };
  }

  /**
   * Returns the peers that have a timestamped disk id and have not reported the same set of disk ids as `founders`. The
   * cluster's first revision derives from those timestamps, so all initial members must use the same set. A peer that
   * has agreed cannot bootstrap with another set later, because that would need this member's agreement.
   */
  #disagreeingPeers(founders: BootstrapDisks, answers: Responses): readonly string[] {
    const apart = this.#question.others.filter(({ id, name }) => {
      const answer = answers.get(name);
      const isAgreed = typeof answer === 'object' && areSameDisks(answer.founders, founders);
      return isDated(founders.get(id) ?? '') && !isAgreed;
    });
    return apart.map(({ name }) => name);
  }
}

export interface BootstrapParts extends PeerParts {
  readonly config: ServerConfig;
  readonly engine: EngineName;
  readonly identityFile: IdentityFile;
}

/**
 * The outcome of bootstrapping. `lost`: the cluster exists, but this member has lost its data. `callers` then lists the
 * URLs of peers that connected to this member but are not in its configuration.
 */
export type Agreement =
  | { readonly kind: 'bootstrapped'; readonly founders: BootstrapDisks }
  | { readonly kind: 'lost'; readonly callers: readonly string[] };

const LOST: Agreement = { kind: 'lost', callers: [] };

/** Polls the other initial members until all agree to bootstrap or one reports an existing cluster. Never times out. */
export async function agreeOnBootstrap(parts: BootstrapParts): Promise<Agreement> {
  const { config, engine, identityFile, certificates, logger, signal } = parts;
  const { clusterId, memberId, name, initialCluster, initialAdvertisePeerUrls, joinsByItself } = config;
  const others = initialCluster.filter(({ id }) => id !== memberId);
  const stored = await readIdentity(identityFile);
  // An earlier start agreed with all initial members to bootstrap, but stopped before it created the store.
  if (stored !== undefined && initialCluster.every(({ id }) => stored.founders.has(id)))
    return { kind: 'bootstrapped', founders: stored.founders };
  if (others.length === 0) {
    const callers = await listenForPeers(parts);
    if (callers !== undefined) return { kind: 'lost', callers };
    if (!joinsByItself) return { kind: 'bootstrapped', founders: new Map() };
  }
  const disk = stored?.founders.get(memberId) ?? newDiskId(joinsByItself);
  const note = (founders: BootstrapDisks): Promise<void> =>
    writeIdentity(identityFile, { clusterId, memberId, engine, phase: 'founding', founders, isAlone: false });
  // Persist the disk ID before peers can fetch it: they may at once bootstrap a cluster that records the ID.
  await note(new Map([[memberId, disk]]));
  const peerUrls = initialAdvertisePeerUrls.map(({ url }) => url);
  const question: Question = { clusterId, memberId, name, peerUrls, disk, others, joinsByItself };
  const rounds = new BootstrapRounds(question);
  const later = new LaterMembers(config.laterPeerUrls, certificates);
  const describe = (): Description => ({ clusterId, members: [], founders: rounds.founders });
  return withDescriptionServer(config.listenPeerUrls, parts, describe, async () => {
    const wait = new StartupWait(RETRY_MS, signal);
    for (;;) {
      const verdict = rounds.evaluate(await pollPeers(others, certificates));
      if (verdict.kind === 'lost') return LOST;
      const { descriptions, reasons } = verdict.kind === 'ready' ? await later.poll() : NOT_POLLED;
      if (descriptions.some((answer) => answer.members.length > 0 && knows(answer, question))) return LOST;
      if (verdict.kind !== 'wait' && reasons.length === 0) {
        await note(verdict.founders);
        return { kind: 'bootstrapped', founders: verdict.founders };
      }
      const missing = verdict.kind === 'wait' ? verdict.reasons : reasons;
      const facts = { reasons: missing, ...joinAdvice(missing), ...podAdvice(joinsByItself, missing) };
      const log = (): void => logger.info('waiting for the other initial members', facts);
      await wait.pause(missing.length > 0 ? log : undefined);
    }
  });
}

/** Returns a log hint if a peer belongs to another cluster: the operator may have forgotten to run `member add`. */
function joinAdvice(reasons: readonly string[]): { readonly advice?: string } {
  return reasons.some((reason) => reason.endsWith(OTHER_CLUSTER))
    ? { advice: 'if this member is to join that cluster, add it: `etcdctl member add`' }
    : {};
}

/**
 * Returns a disk ID: a random ID of this data directory. With `joinsByItself` (no operator adds the member), the ID
 * includes the current time. If all such members lose their disks, they bootstrap a new cluster unnoticed. That cluster
 * uses the time to start its revisions and fencing tokens above those of the lost cluster.
 */
function newDiskId(joinsByItself: boolean): string {
  const name = randomBytes(8).toString('hex');
  return joinsByItself ? datedDisk(name, systemClock.wallTime()) : name;
}

async function pollPeers(others: readonly InitialMember[], certificates: Certificates | undefined): Promise<Responses> {
  const responses = others.map(
    async ({ name, peerUrls }) => [name, await fetchDescriptionFrom(peerUrls, certificates)] as const,
  );
  return new Map(await Promise.all(responses));
}
