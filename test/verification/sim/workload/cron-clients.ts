/** Runs the cron processes of a simulation and checks their results. */
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import type { FinalHistory } from '../../checkers/final-history.ts';
import type { Operation } from '../../checkers/operation.ts';
import { longTail, streamOf } from '../../../../testing/virtual/draws.ts';
import { WALL_START } from '../../../../testing/virtual/process.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { WorkloadDeps } from '../world/workload-deps.ts';
import { CronClient } from './cron-client.ts';
import { drawCronMix } from './cron-mix.ts';
import { CronRecorder } from './cron-recorder.ts';
import { chance, pick } from './draw.ts';
import type { Findings } from './findings.ts';
import type { Tally } from './tally.ts';

/** One synthetic key that replaces all cron keys in the key-value history, because their values are not unique. */
const ONE_KEY = '\0cron';
/** The base of the synthetic client IDs for cron writes, which are taken from the log. */
const FOUND_CLIENT = 4_000_000;

/**
 * The time allowed for claiming a due slot. Processes wait under a second for the last runner to go first, and may have
 * to time out a dead connection before that.
 */
const TAKEN_UP_MS = 5_000;
/** A watch on a partitioned member stays open until the member has had no leader for three election timeouts. */
const CUT_OFF_ELECTIONS = 5;
const ASKED_MS_MAX = 10_000;

export interface CronClientsArgs {
  readonly plan: Plan;
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly tally: Tally;
}

export class CronClients {
  readonly #args: CronClientsArgs;
  readonly #recorder = new CronRecorder();
  readonly #clients: readonly CronClient[];
  readonly #calmMs: number;
  readonly #takenUpMs: number;
  readonly #schedules: readonly string[];
  /** A separate random stream, so that manual triggers do not change the other draws of a seed. */
  readonly #triggerRandom: Random;
  #hasEnded = false;

  constructor(args: CronClientsArgs) {
    const { plan, deps, findings, tally } = args;
    this.#args = args;
    // A separate random stream, so that this workload does not change the draws of the other clients.
    const random = streamOf(plan.seed, 'cron workload');
    const mix = drawCronMix(random, plan.faultyMs);
    this.#calmMs = mix.calmMs;
    this.#schedules = mix.schedules.map(({ name }) => name);
    this.#triggerRandom = streamOf(plan.seed, 'cron runs by hand');
    this.#takenUpMs = Math.max(TAKEN_UP_MS, CUT_OFF_ELECTIONS * plan.electionMs + 1_000);
    const shared = { deps, findings, tally, recorder: this.#recorder, mix };
    this.#clients = Array.from(
      { length: plan.cronClients },
      () => new CronClient(shared, seededRandom(random.below(0x1_0000_0000))),
    );
  }

  start(): void {
    for (const client of this.#clients) client.start();
    if (this.#clients.length > 0 && chance(this.#triggerRandom, 60)) this.#triggerLater();
  }

  quiet(): void {
    for (const client of this.#clients) client.quiet();
  }

  /** Triggers manual runs at random intervals until the simulation ends. */
  #triggerLater(): void {
    this.#args.deps.clock.setTimer(
      () => {
        if (this.#hasEnded) return;
        pick(this.#triggerRandom, this.#clients).trigger(pick(this.#triggerRandom, this.#schedules));
        this.#triggerLater();
      },
      longTail(this.#triggerRandom, 100, ASKED_MS_MAX),
    );
  }

  /** Runs the fault-free phase, in which every due slot must be claimed. */
  async checkLiveness(): Promise<void> {
    const [first, ...others] = this.#clients;
    if (first === undefined) return;
    const { clock } = this.#args.deps;
    await Promise.all([first.renew(true), ...others.map((client) => client.renew(false))]);
    const from = WALL_START + clock.now();
    await new Promise<void>((resolve) => clock.setTimer(resolve, this.#calmMs));
    this.#hasEnded = true;
    this.#recorder.calm = { from, until: WALL_START + clock.now(), takenUpMs: this.#takenUpMs };
    await Promise.all(this.#clients.map((client) => client.end()));
  }

  /** Returns the cron writes up to `revision`, each as a put of the synthetic key. */
  writes(revision: number): readonly Operation[] {
    const endMs = this.#args.deps.clock.now();
    return this.#revisions(revision).map((made) => ({
      client: FOUND_CLIENT + made,
      member: 'the log',
      call: { kind: 'put', key: ONE_KEY, value: valueAt(made) },
      outcome: { kind: 'ok', revision: made, answer: { kind: 'put' } },
      // The interval spans the whole run, because other writes may have been committed at the same instant.
      startMs: 0,
      endMs,
    }));
  }

  /** Adds the synthetic key to the final store contents. */
  withOneKey(history: FinalHistory): FinalHistory {
    const made = this.#revisions(history.revision);
    const [createRevision] = made;
    const modRevision = made.at(-1);
    if (createRevision === undefined || modRevision === undefined) return history;
    const one = { key: ONE_KEY, value: valueAt(modRevision), createRevision, modRevision, version: made.length };
    return { ...history, current: [one, ...history.current] };
  }

  /** Runs the cron checks. All processes and their leases must have ended. */
  judge(): void {
    const { plan, deps, findings, tally } = this.#args;
    if (plan.cronClients === 0) return;
    const { held, sdk, sessionRecords } = deps;
    // If other SDK workloads are present, they have already added these shared counters.
    const isAlone = plan.sessionClients + plan.sdkGrantClients === 0;
    const counts = isAlone ? { ...sessionRecords.counts, ...sdk.counts, ...held.counts } : {};
    for (const [name, count] of Object.entries(counts)) tally.add(name, count);
    this.#recorder.judge(plan, deps, findings);
  }

  #revisions(until: number): readonly number[] {
    return [...this.#args.deps.cron.revisions].filter((revision) => revision <= until);
  }
}

function valueAt(revision: number): string {
  return `of revision ${revision}`;
}
