/** The processes of a run that run schedules together, and the judgement of what they did. */
import { type Random, seededRandom } from '../../../server/lib/random.js';
import type { FinalHistory } from '../../checkers/final-history.js';
import type { Operation } from '../../checkers/operation.js';
import { longTail, streamOf } from '../plan/draws.js';
import { WALL_START } from '../world/member-clock.js';
import type { Plan } from '../plan/plan-types.js';
import type { WorkloadPorts } from '../world/workload-ports.js';
import { CronClient } from './cron-client.js';
import { drawCronMix } from './cron-mix.js';
import { CronTold } from './cron-told.js';
import { chance, pick } from './draw.js';
import type { Findings } from './findings.js';
import type { Tally } from './tally.js';

/** Stands for all keys of schedules where histories are judged: their values are not unique. */
const ONE_KEY = '\0cron';
/** Nobody was told of these writes by themselves. */
const FOUND_CLIENT = 4_000_000;

/** Whoever ran last goes first, and the others after less than a second; a dead connection may have to be given up before. */
const TAKEN_UP_MS = 5_000;
/** A watch at a member that is cut off goes on until that one has had no leader for three election timeouts. */
const CUT_OFF_ELECTIONS = 5;
const ASKED_MS_MAX = 10_000;

export interface CronClientsParts {
  readonly plan: Plan;
  readonly ports: WorkloadPorts;
  readonly findings: Findings;
  readonly tally: Tally;
}

export class CronClients {
  readonly #parts: CronClientsParts;
  readonly #told = new CronTold();
  readonly #clients: readonly CronClient[];
  readonly #calmMs: number;
  readonly #takenUpMs: number;
  readonly #schedules: readonly string[];
  /** Of its own, too: runs that nobody asks for stay as they were. */
  readonly #asking: Random;
  #hasEnded = false;

  constructor(parts: CronClientsParts) {
    const { plan, ports, findings, tally } = parts;
    this.#parts = parts;
    // Of a stream of its own: what the other clients do does not depend on it.
    const random = streamOf(plan.seed, 'cron workload');
    const mix = drawCronMix(random, plan.faultyMs);
    this.#calmMs = mix.calmMs;
    this.#schedules = mix.schedules.map(({ name }) => name);
    this.#asking = streamOf(plan.seed, 'cron runs by hand');
    this.#takenUpMs = Math.max(TAKEN_UP_MS, CUT_OFF_ELECTIONS * plan.electionMs + 1_000);
    const shared = { ports, findings, tally, told: this.#told, mix };
    this.#clients = Array.from(
      { length: plan.cronClients },
      () => new CronClient(shared, seededRandom(random.below(0x1_0000_0000))),
    );
  }

  start(): void {
    for (const client of this.#clients) client.start();
    if (this.#clients.length > 0 && chance(this.#asking, 60)) this.#askLater();
  }

  quiet(): void {
    for (const client of this.#clients) client.quiet();
  }

  /** Now and then, until the end. */
  #askLater(): void {
    this.#parts.ports.clock.setTimer(
      () => {
        if (this.#hasEnded) return;
        pick(this.#asking, this.#clients).ask(pick(this.#asking, this.#schedules));
        this.#askLater();
      },
      longTail(this.#asking, 100, ASKED_MS_MAX),
    );
  }

  /** For a while all is well: what is due must be done. */
  async prove(): Promise<void> {
    const [first, ...others] = this.#clients;
    if (first === undefined) return;
    const { clock } = this.#parts.ports;
    await Promise.all([first.renew(true), ...others.map((client) => client.renew(false))]);
    const from = WALL_START + clock.now();
    await new Promise<void>((resolve) => clock.setTimer(resolve, this.#calmMs));
    this.#hasEnded = true;
    this.#told.calm = { from, until: WALL_START + clock.now(), takenUpMs: this.#takenUpMs };
    await Promise.all(this.#clients.map((client) => client.end()));
  }

  /** Every write of theirs as one of a key that nobody else knows, up to a revision. */
  writes(revision: number): readonly Operation[] {
    const endMs = this.#parts.ports.clock.now();
    return this.#revisions(revision).map((made) => ({
      client: FOUND_CLIENT + made,
      member: 'the log',
      call: { kind: 'put', key: ONE_KEY, value: valueAt(made) },
      outcome: { kind: 'ok', revision: made, answer: { kind: 'put' } },
      // At whatever moment: others may be known to have been written in the same one.
      startMs: 0,
      endMs,
    }));
  }

  /** What is there in the end, with that key. */
  withOneKey(history: FinalHistory): FinalHistory {
    const made = this.#revisions(history.revision);
    const [createRevision] = made;
    const modRevision = made.at(-1);
    if (createRevision === undefined || modRevision === undefined) return history;
    const one = { key: ONE_KEY, value: valueAt(modRevision), createRevision, modRevision, version: made.length };
    return { ...history, current: [one, ...history.current] };
  }

  /** When all have ended, and their leases. */
  judge(): void {
    const { plan, ports, findings, tally } = this.#parts;
    if (plan.cronClients === 0) return;
    const { held, sdk, sessionRecords } = ports;
    // Whoever else uses them has told them already.
    const isAlone = plan.sessionClients + plan.sdkGrantClients === 0;
    const counts = isAlone ? { ...sessionRecords.counts, ...sdk.counts, ...held.counts } : {};
    for (const [name, count] of Object.entries(counts)) tally.add(name, count);
    this.#told.judge(plan, ports, findings);
  }

  #revisions(until: number): readonly number[] {
    return [...this.#parts.ports.cron.revisions].filter((revision) => revision <= until);
  }
}

function valueAt(revision: number): string {
  return `of revision ${revision}`;
}
