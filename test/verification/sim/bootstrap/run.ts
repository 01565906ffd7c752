/**
 * A small separate simulator for cluster bootstrap. In an order drawn from the seed, members start, query each other,
 * crash and lose their disks. The decisions come from the real bootstrap code; disks and responses are simulated.
 */
import {
  bootstrappedId,
  type Question,
  type Responses,
  type Verdict,
} from '../../../../server/bootstrap/rules/bootstrap-rules.ts';
import { decide } from '../../../../server/bootstrap/rules/decide.ts';
import { noPeerHasData } from '../../../../server/bootstrap/rules/join-rules.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import type { Description } from '../../../../server/storage/codec/description.ts';
import {
  datedDisk,
  firstNumberOf,
  type BootstrapDisks,
  isDated,
  SEED_MARK,
} from '../../../../server/storage/data-dir/bootstrap-disks.ts';
import { chance, pick, streamOf } from '../../../../testing/virtual/draws.ts';

/** The bootstrap decision logic of one member. Tests substitute broken versions. */
export interface Rounds {
  /** The initial members' disks that this member reports to its peers. */
  readonly bootstrapDisks: BootstrapDisks;
  evaluate(answers: Responses): Verdict;
}

export function realRounds(question: Question): Rounds {
  let reported: BootstrapDisks = new Map([[question.memberId, question.disk]]);
  return {
    get bootstrapDisks() {
      return reported;
    },
    evaluate(responses) {
      const decision = decide({ kind: 'empty', question, reported, responses, survey: { holders: [], pending: [] } });
      ({ reported } = decision);
      return decision;
    },
  };
}

export interface BootstrapOptions {
  readonly roundsOf?: ((question: Question) => Rounds) | undefined;
  /** Receives a line of text for each event. */
  readonly trace?: (line: string) => void;
}

export interface BootstrapResult {
  readonly violation: string | undefined;
  readonly disksLost: number;
  /** How many of the `members` ended up voting in the new cluster. */
  readonly voting: number;
  readonly members: number;
}

interface Disk {
  readonly name: string;
  /** The agreed disks of the initial members, persisted before the member votes. */
  decided: BootstrapDisks | undefined;
  /** The step at which the member started to vote with this disk. */
  votesFrom: number | undefined;
  lostAt: number | undefined;
}

interface SimMember {
  readonly id: NodeId;
  /** Whether its disk IDs lack the seed mark and the creation time, as a stored disk ID may. */
  readonly hasPlainDiskIds: boolean;
  readonly disks: Disk[];
  /** Undefined while the member is down. */
  incarnation: Incarnation | undefined;
}

interface Incarnation {
  readonly rounds: Rounds;
  answers: Map<string, Description | string>;
  /** The step until which the member waits for a slow response. It keeps responding to its peers meanwhile. */
  waitsUntil: number;
  isLost: boolean;
}

const CLUSTER_ID = 1n;
const FAULTY_STEPS = 200;
/** The wall-clock time of step 0. Each step takes 1 ms. */
const FIRST_STEP_MS = Date.UTC(2027, 0);
/** The longest delay of a response, in steps. */
const SLOW_STEPS_MAX = 60;
/** Fault-free query rounds at the end of a run, enough for every member to reach a decision. */
const QUIET_ROUNDS = 12;

export function runBootstrap(seed: number, options: BootstrapOptions = {}): BootstrapResult {
  return new BootstrapRun(seed, options).run();
}

class BootstrapRun {
  readonly #random: Random;
  readonly #options: BootstrapOptions;
  readonly #members: readonly SimMember[];
  /** Whether the members of the current release are pods, whose disk IDs have a creation time. */
  readonly #arePods: boolean;
  #slow: number;
  readonly #crash: number;
  readonly #loss: number;
  #step = 0;
  #disksLost = 0;
  #violation: string | undefined;

  constructor(seed: number, options: BootstrapOptions) {
    this.#options = options;
    this.#random = streamOf(seed, 'founding');
    this.#arePods = chance(streamOf(seed, 'pods'), 0.5);
    const size = 2 + this.#random.below(4);
    const plainShare = pick(this.#random, [0, 0.3, 1]);
    this.#members = Array.from({ length: size }, (_, place) => ({
      id: BigInt(place + 1),
      hasPlainDiskIds: chance(this.#random, plainShare),
      disks: [],
      incarnation: undefined,
    }));
    this.#slow = pick(this.#random, [0, 0.1, 0.3]);
    this.#crash = pick(this.#random, [0, 0.02, 0.1]);
    this.#loss = pick(this.#random, [0, 0.01, 0.05, 0.1]);
  }

  run(): BootstrapResult {
    for (; this.#step < FAULTY_STEPS && this.#violation === undefined; this.#step += 1) {
      const member = pick(this.#random, this.#members);
      if (member.incarnation !== undefined && chance(this.#random, this.#crash)) this.#end(member, 'dies');
      else if (member.disks.length > 0 && chance(this.#random, this.#loss)) this.#loseDisk(member);
      else this.#advance(member);
    }
    this.#slow = 0;
    this.#step += SLOW_STEPS_MAX;
    const steps = QUIET_ROUNDS * this.#members.length;
    for (let round = 0; round < steps && this.#violation === undefined; round += 1) {
      for (const member of this.#members) this.#advance(member);
      this.#step += 1;
    }
    const voting = this.#members.filter((member) => diskOf(member).votesFrom !== undefined).length;
    const isLost = (member: SimMember): boolean => voting > 0 && member.incarnation?.isLost === true;
    const waiting = this.#members.filter((member) => diskOf(member).votesFrom === undefined && !isLost(member));
    if (waiting.length > 0) this.#violation ??= `m${waiting[0]?.id} is still waiting although all peers respond`;
    if (this.#disksLost === 0 && voting < this.#members.length)
      this.#violation ??= 'not all members joined the cluster';
    return { violation: this.#violation, disksLost: this.#disksLost, voting, members: this.#members.length };
  }

  /** Performs the member's next action: start, query one peer, decide or vote. */
  #advance(member: SimMember): void {
    if (member.incarnation === undefined) {
      this.#start(member);
      return;
    }
    const { incarnation } = member;
    const disk = diskOf(member);
    if (disk.votesFrom !== undefined || this.#step < incarnation.waitsUntil) return;
    if (disk.decided !== undefined) {
      this.#vote(member, disk);
      return;
    }
    const next = this.#members.find((other) => other !== member && !incarnation.answers.has(`m${other.id}`));
    if (next !== undefined) {
      incarnation.answers.set(`m${next.id}`, describe(next, this.#members));
      if (chance(this.#random, this.#slow)) incarnation.waitsUntil = this.#step + this.#random.below(SLOW_STEPS_MAX);
      return;
    }
    const { answers } = incarnation;
    incarnation.answers = new Map();
    if (incarnation.isLost) {
      const responses = [...answers.values()].filter((answer) => typeof answer === 'object');
      if (noPeerHasData(responses)) this.#start(member);
      return;
    }
    const verdict = incarnation.rounds.evaluate(answers);
    if (verdict.kind === 'wait') return;
    this.#trace(`m${member.id} concludes: ${verdict.kind}`);
    if (verdict.kind === 'lost') incarnation.isLost = true;
    else disk.decided = verdict.bootstrapDisks;
  }

  #start(member: SimMember): void {
    const { id, disks } = member;
    if (disks.length === 0 || disks.at(-1)?.lostAt !== undefined) {
      const plain = `d${id}.${disks.length + 1}`;
      const current = SEED_MARK + (this.#arePods ? datedDisk(plain, FIRST_STEP_MS + this.#step) : plain);
      const name = member.hasPlainDiskIds ? plain : current;
      disks.push({ name, decided: undefined, votesFrom: undefined, lostAt: undefined });
    }
    const { name: disk } = diskOf(member);
    const others = this.#members
      .filter((other) => other !== member)
      .map((other) => ({ id: other.id, name: `m${other.id}`, peerUrls: [], clientUrls: [] }));
    const question = { clusterId: CLUSTER_ID, memberId: id, name: `m${id}`, peerUrls: [], disk, others };
    const rounds = this.#options.roundsOf?.(question) ?? realRounds(question);
    member.incarnation = { rounds, answers: new Map(), waitsUntil: 0, isLost: false };
    this.#trace(`m${id} starts with disk ${disk}`);
  }

  /**
   * Lets the member vote, and checks that this is safe. It is unsafe if the member voted with a disk that is now lost,
   * and a peer that was voting at that time still has its disk: the member would have forgotten its promises to that
   * peer.
   */
  #vote(member: SimMember, disk: Disk): void {
    disk.votesFrom = this.#step;
    this.#trace(`m${member.id} votes`);
    this.#checkNumbers(member, disk);
    for (const { name, votesFrom, lostAt } of member.disks) {
      if (votesFrom === undefined || lostAt === undefined) continue;
      const witness = this.#members.find((other) => {
        const theirs = other === member ? undefined : other.disks.at(-1);
        return theirs?.votesFrom !== undefined && theirs.lostAt === undefined && theirs.votesFrom <= lostAt;
      });
      if (witness === undefined) continue;
      this.#violation = `m${member.id} votes with ${disk.name}, and m${witness.id} may have seen it vote with ${name}`;
    }
  }

  /** Checks that all voters have one cluster ID and first revision, above any that a lost disk may have reached. */
  #checkNumbers(member: SimMember, disk: Disk): void {
    const first = numberOf(disk);
    const voting = this.#members
      .flatMap(({ disks }) => disks)
      .filter(({ votesFrom, lostAt }) => votesFrom !== undefined && lostAt === undefined);
    if (new Set(voting.map(clusterIdOf)).size > 1) this.#violation = `m${member.id} has another cluster ID than a peer`;
    for (const { id, disks } of this.#members) {
      for (const other of disks) {
        if (other.votesFrom === undefined || numberOf(other) === first) continue;
        const who = `m${member.id} begins at ${first}, m${id}`;
        if (other.lostAt === undefined) this.#violation = `${who} at ${numberOf(other)}`;
        const isCounted = [disk, other].every(({ decided }) => [...(decided ?? [])].every(([, name]) => isDated(name)));
        if (!isCounted || other.lostAt === undefined) continue;
        const reached = firstNumberOf(new Map([[id, datedDisk('', FIRST_STEP_MS + other.lostAt)]]));
        if (first <= reached) this.#violation = `${who} may have come to ${reached} on ${other.name}`;
      }
    }
  }

  #loseDisk(member: SimMember): void {
    const disk = diskOf(member);
    if (disk.lostAt !== undefined) return;
    this.#end(member, 'loses its disk');
    disk.lostAt = this.#step;
    this.#disksLost += 1;
  }

  #end(member: SimMember, why: string): void {
    member.incarnation = undefined;
    this.#trace(`m${member.id} ${why}`);
  }

  #trace(line: string): void {
    this.#options.trace?.(`${this.#step} ${line}`);
  }
}

function numberOf({ decided }: Disk): number {
  return firstNumberOf(decided ?? new Map());
}

function clusterIdOf({ decided }: Disk): bigint {
  return bootstrappedId(CLUSTER_ID, decided ?? new Map());
}

function diskOf({ disks }: SimMember): Disk {
  const disk = disks.at(-1);
  if (disk === undefined) throw new Error('the member was never started');
  return disk;
}

/** Returns the member's current response to a bootstrap query. It does not respond while it opens its store. */
function describe(member: SimMember, all: readonly SimMember[]): Description | string {
  if (member.incarnation === undefined) return 'no answer';
  const { decided, votesFrom } = diskOf(member);
  const members = all.map(({ id }) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [] }));
  if (votesFrom !== undefined)
    return { clusterId: clusterIdOf(diskOf(member)), members, bootstrapDisks: decided ?? new Map() };
  if (decided !== undefined || member.incarnation.isLost) return 'no answer';
  const { bootstrapDisks } = member.incarnation.rounds;
  return { clusterId: CLUSTER_ID, members: [], bootstrapDisks };
}
