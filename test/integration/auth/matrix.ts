/**
 * The authorization matrix of users, requests and keys. It sends each case to every member of an in-memory cluster and
 * compares the verdicts with the model. A run is fully determined by its seed.
 */
import { streamOf } from '../../../testing/virtual/draws.js';
import type { Verdict } from './answer.js';
import type { Holdings } from './call-rules.js';
import { ask, type Asked, type Case, drawCase, drawWrite, findingOf, groupsOf } from './cases.js';
import { type Actor, drawCast } from './cast.js';
import { placeHoldings } from './holdings.js';
import { Rights } from './rights.js';
import { SessionLine } from './session-line.js';
import { Stage } from './stage.js';
import type { Line } from './subjects.js';

export interface MatrixResult {
  /** How often the model expected each verdict. */
  readonly verdicts: ReadonlyMap<Verdict, number>;
  /** The request kinds for which members returned UNIMPLEMENTED. */
  readonly notServed: ReadonlySet<string>;
}

type Lines = ReadonlyMap<Actor, readonly Line[]>;

/** The number of cases per cluster. Each cluster has its own users and roles. */
const CASES_A_CLUSTER = 2_000;
/** The number of cases whose leases and attempts are set up together. */
const CASES_A_WAVE = 250;
/** A call with no response after this much virtual time counts as authorized and blocked, for example on a lock. */
const TIMEOUT_MS = 30;
/** The number of additional cases per cluster that are sent to a lagging member. */
const LATE_CASES = 100;
/** The timeout of the lagging member's cases, whose lost messages are resent only after an election timeout. */
const LATE_TIMEOUT_MS = 2_000;

export class Matrix {
  readonly #seed: number;
  readonly #report: (mismatch: string) => void;
  readonly #verdicts = new Map<Verdict, number>();
  readonly #notServed = new Set<string>();

  /** `report` is called for each response that differs from the model. */
  constructor(seed: number, report: (mismatch: string) => void) {
    this.#seed = seed;
    this.#report = report;
  }

  async run(cases: number): Promise<MatrixResult> {
    for (let from = 0; from < cases; from += CASES_A_CLUSTER) {
      await this.#runCluster(from, Math.min(cases, from + CASES_A_CLUSTER));
    }
    return { verdicts: this.#verdicts, notServed: this.#notServed };
  }

  async #runCluster(from: number, to: number): Promise<void> {
    const random = streamOf(this.#seed, `cluster ${from}`);
    const cast = drawCast(random);
    const stage = new Stage(3, { checkInvariants: false });
    await stage.set(cast);
    const lines = new Map(cast.actors.map((actor) => [actor, linesOf(stage, actor)]));
    for (let number = from; number < to; number += CASES_A_WAVE) {
      const length = Math.min(CASES_A_WAVE, to - number);
      await this.#runWave(
        stage,
        lines,
        Array.from({ length }, (_, place) => drawCase(random, cast, number + place)),
      );
    }
    const late = Array.from({ length: LATE_CASES }, (_, place) => drawWrite(random, cast, to + place));
    await this.#runLate(stage, lines, late);
  }

  async #runWave(stage: Stage, lines: Lines, wave: readonly Case[]): Promise<void> {
    const held = await placeHoldings(stage.until, rootOf(lines), wave);
    for (const group of groupsOf(wave)) {
      const asked = group.flatMap((one) => (lines.get(one.actor) ?? []).map((line) => ask(one, line)));
      await answered(stage, asked, TIMEOUT_MS);
      for (const each of asked) this.#check(each, held);
    }
  }

  /**
   * Sends writes to a member that has not yet applied the revocation of all roles. They must be denied at apply time.
   */
  async #runLate(stage: Stage, lines: Lines, wave: readonly Case[]): Promise<void> {
    const held = await placeHoldings(stage.until, rootOf(lines), wave);
    const leader = (await stage.nodes.untilLeader()).node.id;
    const behind = stage.nodes.ids.find((id) => id !== leader) ?? 0n;
    stage.nodes.cutOneWay(leader, behind);
    await stage.revokeRoles(wave.map(({ actor }) => actor));
    const asked = wave.flatMap((one) => {
      const line = lines.get(one.actor)?.find(({ member }) => member === behind);
      return line === undefined ? [] : [ask(one, line)];
    });
    await stage.clock.advance(TIMEOUT_MS);
    stage.nodes.heal();
    await answered(stage, asked, LATE_TIMEOUT_MS);
    for (const each of asked) this.#check(each, held, withoutRoles(each.one.actor));
  }

  #check(asked: Asked, held: Holdings, actor?: Actor): void {
    const { expected, isServed, mismatch } = findingOf(asked, held, actor);
    this.#verdicts.set(expected, (this.#verdicts.get(expected) ?? 0) + 1);
    if (!isServed) this.#notServed.add(asked.one.subject.name);
    if (mismatch !== undefined) this.#report(mismatch);
  }
}

function linesOf(stage: Stage, { name }: Actor): readonly Line[] {
  const token = stage.tokens.get(name);
  return stage.nodes.ids.map((member) => {
    const connection = stage.connectionTo(member);
    return { member, connection, token, session: new SessionLine(connection, token) };
  });
}

function rootOf(lines: Lines): SessionLine {
  const root = [...lines].find(([{ name }]) => name === 'root')?.[1][0];
  if (root === undefined) throw new Error('a cast without root');
  return root.session;
}

const withoutRoles = (actor: Actor): Actor => ({ ...actor, roles: [], rights: new Rights(false, []) });

async function answered(stage: Stage, asked: readonly Asked[], timeoutMs: number): Promise<void> {
  const isWaiting = ({ pending }: Asked): boolean => pending.answer === undefined;
  for (let waited = 0; waited < timeoutMs && asked.some(isWaiting); waited += 1) await stage.clock.advance(1);
  for (const each of asked) if (isWaiting(each)) each.pending.cancel();
}
