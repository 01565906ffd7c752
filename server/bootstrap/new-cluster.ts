/**
 * Whether a member with an empty disk may found a cluster. Only what the others say counts, never their silence: one of them may have
 * data, and then this disk was lost, and its member must not vote under its old id with what it has forgotten.
 */
import { randomBytes } from 'node:crypto';
import { callersOf } from './listen-for-peers.js';
import type { InitialMember, ServerConfig } from '../config/config.js';
import { descriptionAt, whileDescribing } from './cluster-info.js';
import { type LaterAnswers, LaterMembers } from './later-members.js';
import { systemClock } from '../lib/clock.js';
import type { MemberRecord } from '../state/model/result.js';
import type { Description } from '../storage/codec/description.js';
import type { EngineName } from '../storage/engine/engine.js';
import { areSameFounders, datedDisk, type Founders, isDated } from '../storage/data-dir/bootstrap-disks.js';
import { type IdentityFile, type MemberIdentity, readIdentity, writeIdentity } from '../storage/data-dir/identity.js';
import type { Certificates } from '../tls/certificates.js';
import { type Patience, PatientWait, podAdvice } from './startup-wait.js';

/**
 * `found`: a member that has founded the cluster knows this disk. `ready`: nobody has founded it, and all are about to. `lost`: the cluster
 * is there, and knows this member with another disk; or another one is there, restored from a backup for example, and knows this member.
 */
export type Verdict =
  | { readonly kind: 'found' | 'ready'; readonly founders: Founders }
  | { readonly kind: 'lost' }
  | { readonly kind: 'wait'; readonly reasons: readonly string[] };

export interface Question extends MemberIdentity {
  readonly name: string;
  /** Of this member. */
  readonly peerUrls: readonly string[];
  readonly disk: string;
  readonly others: readonly InitialMember[];
}

/** What a founding member of that name has answered; a text says why there is no answer. */
export type Answers = ReadonlyMap<string, Description | string>;

const RETRY_MS = 100;
const OTHER_CLUSTER = 'belongs to another cluster';
const NOT_ASKED: LaterAnswers = { heard: [], reasons: [] };

/** Pure: the answers of one moment come in. */
export function verdictOf(question: Question, answers: Answers): Verdict {
  const { clusterId, memberId, disk, others } = question;
  const founders = new Map([[memberId, disk]]);
  const reasons: string[] = [];
  let founded: Founders | undefined;
  for (const other of others) {
    const answer = answers.get(other.name) ?? 'no answer';
    if (typeof answer === 'string') {
      reasons.push(`${other.name}: ${answer}`);
      continue;
    }
    const theirs = answer.founders.get(other.id);
    if (answer.members.length > 0) {
      if (answer.clusterId === clusterId && answer.founders.get(memberId) === disk) founded = answer.founders;
      // One that does not know the disk counts more than one that does.
      else if (knows(answer, question)) return { kind: 'lost' };
      else reasons.push(`${other.name}: ${OTHER_CLUSTER}`);
    } else if (answer.clusterId !== clusterId || theirs === undefined) {
      reasons.push(`${other.name}: is about to found another cluster, with other members or another token`);
    } else {
      founders.set(other.id, theirs);
    }
  }
  if (founded !== undefined) return { kind: 'found', founders: founded };
  return reasons.length > 0 ? { kind: 'wait', reasons } : { kind: 'ready', founders };
}

/** A cluster with other ids may be ours as well. It knows a member that was let in and has not started by its address alone. */
function knows(answer: Description, { clusterId, memberId, name, peerUrls }: Question): boolean {
  const isThis = (member: MemberRecord): boolean =>
    member.name === name || member.id === memberId || member.peerUrls.some((url) => peerUrls.includes(url));
  return answer.clusterId === clusterId || answer.members.some(isThis);
}

/** What one start of a founding member concludes from round after round of answers. */
export class FoundingRounds {
  readonly #question: Question;
  readonly #own: Founders;
  #founders: Founders;

  constructor(question: Question) {
    this.#question = question;
    this.#own = new Map([[question.memberId, question.disk]]);
    this.#founders = this.#own;
  }

  /** With whom this member would found the cluster, as the last round has told. The others must hear it. */
  get founders(): Founders {
    return this.#founders;
  }

  /**
   * Ready after the same answers twice. Between the two rounds all were there at once, with these disks, and nobody had founded the
   * cluster: the answers of one round may be from before and after that.
   */
  hear(answers: Answers): Verdict {
    const verdict = verdictOf(this.#question, answers);
    const before = this.#founders;
    this.#founders = verdict.kind === 'ready' ? verdict.founders : this.#own;
    if (verdict.kind !== 'ready') return verdict;
    if (!areSameFounders(before, verdict.founders)) return { kind: 'wait', reasons: [] };
    const apart = this.#apartFrom(verdict.founders, answers);
    return apart.length === 0
      ? verdict
      : { kind: 'wait', reasons: apart.map((name) => `${name}: has not heard of all`) };
  }

  /**
   * Who has not said the same of all. What the cluster begins with follows from dated disks, so their members must agree. Nobody who has
   * agreed founds it with others: for that it would have to hear the same from this one.
   */
  #apartFrom(founders: Founders, answers: Answers): readonly string[] {
    const apart = this.#question.others.filter(({ id, name }) => {
      const answer = answers.get(name);
      const isAgreed = typeof answer === 'object' && areSameFounders(answer.founders, founders);
      return isDated(founders.get(id) ?? '') && !isAgreed;
    });
    return apart.map(({ name }) => name);
  }
}

export interface FoundingParts extends Patience {
  readonly config: ServerConfig;
  readonly engine: EngineName;
  readonly identityFile: IdentityFile;
  readonly certificates: Certificates | undefined;
}

/** `lost`: the cluster is there without this disk. `callers`: peer URLs of members that have called, where no option names them. */
export type Agreement =
  | { readonly kind: 'found'; readonly founders: Founders }
  | { readonly kind: 'lost'; readonly callers: readonly string[] };

const LOST: Agreement = { kind: 'lost', callers: [] };

/** Waits for as long as a founding member does not answer. */
export async function agreeOnFounders(parts: FoundingParts): Promise<Agreement> {
  const { config, engine, identityFile, certificates, logger, signal } = parts;
  const { clusterId, memberId, name, initialCluster, initialAdvertisePeerUrls, joinsByItself } = config;
  const others = initialCluster.filter(({ id }) => id !== memberId);
  const stored = await readIdentity(identityFile);
  // The decision of an earlier start, which ended before it could act on it.
  if (stored !== undefined && initialCluster.every(({ id }) => stored.founders.has(id)))
    return { kind: 'found', founders: stored.founders };
  if (others.length === 0) {
    const callers = await callersOf(parts);
    if (callers !== undefined) return { kind: 'lost', callers };
    if (!joinsByItself) return { kind: 'found', founders: new Map() };
  }
  const disk = stored?.founders.get(memberId) ?? nameDisk(joinsByItself);
  const note = (founders: Founders): Promise<void> =>
    writeIdentity(identityFile, { clusterId, memberId, engine, phase: 'founding', founders, isAlone: false });
  // Others may rely on it as soon as they have heard of it.
  await note(new Map([[memberId, disk]]));
  const peerUrls = initialAdvertisePeerUrls.map(({ url }) => url);
  const question: Question = { clusterId, memberId, name, peerUrls, disk, others };
  const rounds = new FoundingRounds(question);
  const later = new LaterMembers(config.laterPeerUrls, certificates);
  const describe = (): Description => ({ clusterId, members: [], founders: rounds.founders });
  return whileDescribing(config.listenPeerUrls, parts, describe, async () => {
    const wait = new PatientWait(RETRY_MS, signal);
    for (;;) {
      const verdict = rounds.hear(await answersOf(others, certificates));
      if (verdict.kind === 'lost') return LOST;
      const { heard, reasons } = verdict.kind === 'ready' ? await later.ask() : NOT_ASKED;
      if (heard.some((answer) => answer.members.length > 0 && knows(answer, question))) return LOST;
      if (verdict.kind !== 'wait' && reasons.length === 0) {
        await note(verdict.founders);
        return { kind: 'found', founders: verdict.founders };
      }
      const missing = verdict.kind === 'wait' ? verdict.reasons : reasons;
      const facts = { reasons: missing, ...joinAdvice(missing), ...podAdvice(joinsByItself, missing) };
      const say = (): void => logger.info('waiting for the other founding members', facts);
      await wait.pause(missing.length > 0 ? say : undefined);
    }
  });
}

/** Whoever wants it to join may have forgotten the option that says so, and to add it. */
function joinAdvice(reasons: readonly string[]): { readonly advice?: string } {
  return reasons.some((reason) => reason.endsWith(OTHER_CLUSTER))
    ? { advice: 'if this member is to join that cluster, add it: `etcdctl member add`' }
    : {};
}

/** Members that come back by themselves after all disks were lost found a cluster anew without anybody knowing. */
function nameDisk(comesBackByItself: boolean): string {
  const name = randomBytes(8).toString('hex');
  return comesBackByItself ? datedDisk(name, systemClock.wallTime()) : name;
}

async function answersOf(others: readonly InitialMember[], certificates: Certificates | undefined): Promise<Answers> {
  const asked = others.map(async ({ name, peerUrls }) => [name, await descriptionAt(peerUrls, certificates)] as const);
  return new Map(await Promise.all(asked));
}
