/**
 * Pauses and kills processes at their own steps, and prefers the pairs of point and fault that earlier seeds have tried
 * least. A *guided* seed starts with only these faults, one at a time, because most bugs show only if the rest of the
 * system works meanwhile. The other seeds have random faults, and try the rare points to which those faults lead.
 * Once all common points are tried, half of those seeds start with coincidences.
 */
import type { Random } from '../../server/lib/random.ts';
import type { FaultTrigger } from '../api.ts';
import type { ClientEvent } from '../session-events.ts';
import type { Step } from '../steps/process-steps.ts';
import { between, chance, pick, streamOf } from '../virtual/draws.ts';
import { DEPLOY_KINDS, type PlannedFault, type Kind } from './faults.ts';
import { Coincidences, FirstReads } from './coincidences.ts';
import { type Coverage, costOf, isUntriedSite, type Pair } from './coverage.ts';
import type { ClientStep, FaultPlan, Injector } from './injector.ts';
import { type EventScope, randomPlan } from './random-plan.ts';
import { Takeover } from './takeover.ts';

export interface StepPlanOptions {
  readonly kinds: readonly Kind[];
  readonly eventScope: EventScope;
  readonly stepScope: EventScope;
  readonly coverage: Coverage;
}

/** The most faults at steps in one run: of any pairs, and if they are all new. */
const FAULTS_MAX = { any: 3, untried: 6 } as const;
/** No fault at a step starts after this much time of such faults, so that a scenario keeps within its time limit. */
const FAULTY_MS_MAX = 60_000;
/** The time in which a process finishes its interrupted work before the next fault. */
const SETTLE_MS = 500;
/** The same after a lost reply or a deploy, which include a reconnect. An earlier kill would hide how the process handles it. */
const RECONNECT_MS = 3_000;
/** A guided seed continues with random faults after this long without a fault. */
const GUIDED_MS = 5_000;
/** The share of failed calls after which their seed has no further fault. */
const LAST_FAULT_SHARE = 0.75;
/** A pair that this many runs have passed untried is reached only during other faults, which a guided seed waits for. */
const PASSED_RUNS = 30;
const POLL_MS = 100;
/** A killed instance restarts at once, or after its leases have expired. */
const RESTART_MS = [100, 1_000] as const;
/** Each repetition of a point suggests that the preferred points are not ahead, and admits pairs that cost this much more. */
const COST_PER_REPETITION = 0.125;
/** A fault waits for at most this many visits of its point. */
const VISITS_MAX = 12;

export function stepPlan(options: StepPlanOptions): FaultPlan {
  return (injector) => {
    const planner = new StepPlanner(injector, options);
    const { atEvent } = randomPlan(options.kinds, options.eventScope, () => planner.allowsRandomFaults)(injector);
    return {
      atEvent: (at, event) => planner.atEvent(at, event) ?? atEvent(at, event),
      atStep: (step) => planner.atStep(step),
    };
  };
}

class StepPlanner {
  readonly #injector: Injector;
  readonly #options: StepPlanOptions;
  readonly #random: Random;
  /** The first seed only finds the points, so it runs the same with or without other seeds. */
  readonly #mode: 'first' | 'guided' | 'random';
  /** The single calls of libraries wait until all common points are tried, so that those points need no more seeds. */
  readonly #triesSites: boolean;
  readonly #coincidences: Coincidences | undefined;
  readonly #firstReads = new FirstReads();
  /** How often each process has reached each point since the last fault. */
  readonly #repetitions = new Map<string, number>();
  /** How many more visits each pair lets pass in this run. */
  readonly #skips = new Map<Pair, number>();
  #lowestCost: number;
  #faults = 0;
  #faultyMs = 0;
  #busyUntil = 0;
  /** Receives the steps during a pause. */
  #duringPause: ((point: string) => void) | undefined;

  constructor(injector: Injector, options: StepPlanOptions) {
    const { coverage } = options;
    const { seed } = injector.cluster;
    this.#injector = injector;
    this.#options = options;
    this.#random = streamOf(seed, 'step faults');
    this.#triesSites = coverage.untried.length === 0;
    const isGuided = this.#triesSites ? seed % 2 === 0 : seed % 4 !== 1;
    this.#mode = coverage.isEmpty ? 'first' : isGuided || !coverage.hasEvents ? 'guided' : 'random';
    const canCoincide = options.eventScope !== 'none' && (coverage.hasGrants || coverage.firstReads.size > 0);
    const hasCoincidences = canCoincide && this.#mode === 'random' && seed % 4 === 3;
    this.#coincidences = hasCoincidences ? new Coincidences(injector, options.kinds, coverage) : undefined;
    coverage.startRun();
    this.#lowestCost = coverage.lowestCost();
  }

  get allowsRandomFaults(): boolean {
    if (this.#coincidences?.allowsRandomFaults === false) return false;
    return this.#injector.cluster.now >= this.#busyUntil + (this.#mode === 'guided' ? GUIDED_MS : 0);
  }

  atStep(step: ClientStep): void {
    const injector = this.#injector;
    const isInstance = injector.cluster.instances.has(step.client);
    this.#duringPause?.(step.point);
    if (this.#options.stepScope === 'instances' && !isInstance) return;
    if (injector.cluster.now >= this.#busyUntil) this.#coincidences?.atStep(step);
    const kinds = isInstance
      ? (['pauseClient', 'killClient', 'stopClient', 'failCall'] as const)
      : (['pauseClient'] as const);
    const pair =
      this.#choose(step.client, step, kinds) ??
      (step.kind === 'call' ? undefined : this.#chooseReplacement(step.client));
    if (pair?.kind === 'pauseClient') this.#pause(step, this.#isVaried(pair));
    else if (pair !== undefined) injector.injectAtStep(pair.kind, step, this.#drawDuration(pair, step.client));
  }

  /** Guided seeds have few random faults, so they also cover the replies to each sort of write. */
  atEvent(at: FaultTrigger, details: ClientEvent): readonly PlannedFault[] | undefined {
    const { client, event, subject, isWritten } = details;
    const read = this.#firstReads.nameOf(this.#injector, details);
    if (read !== undefined) this.#options.coverage.addFirstRead(read);
    this.#options.coverage.hasEvents = true;
    this.#options.coverage.hasGrants ||= event === 'grant';
    const coinciding = this.#injector.cluster.now >= this.#busyUntil && this.#coincidences?.atEvent(at, details, read);
    if (coinciding) return coinciding;
    const isCovered = this.#options.eventScope !== 'none' && this.#injector.cluster.instances.has(client);
    if (!isCovered || event !== 'reply' || isWritten !== true) return undefined;
    const step = { kind: event, place: { id: subject, text: subject } };
    const pair =
      this.#choose(client, step, ['dropReply', 'killClient', 'stopClient']) ?? this.#chooseReplacement(client);
    return pair && [{ kind: pair.kind, targets: [client], duration: this.#drawDuration(pair, client), at }];
  }

  /** The SIGTERM of a replacement comes later, so the step does not matter, and each instance is one point. */
  #chooseReplacement(client: string): Pair | undefined {
    if (!this.#options.kinds.includes('replaceClient')) return undefined;
    return this.#choose(client, { kind: 'reply', place: { id: `instance ${client}`, text: client } }, [
      'replaceClient',
    ]);
  }

  /** Records a step, and returns the pair to try at it, if any. */
  #choose(client: string, step: Step, possible: readonly Kind[]): Pair | undefined {
    const { cluster } = this.#injector;
    const { coverage } = this.#options;
    const isPossible = (kind: Kind): boolean =>
      !DEPLOY_KINDS.includes(kind) || this.#injector.isApplicable(kind, client);
    const kinds = possible.filter((kind) => this.#options.kinds.includes(kind) && isPossible(kind));
    const pairs = coverage.reach(step, kinds, cluster.events.isHolder(client));
    if (this.#mode === 'first' || cluster.now < this.#busyUntil || this.#faultyMs >= FAULTY_MS_MAX) return undefined;
    if (this.#coincidences?.allowsRandomFaults === false) return undefined;
    const key = `${client} ${pairs[0]?.point}`;
    const repetitions = this.#repetitions.get(key) ?? 0;
    this.#repetitions.set(key, repetitions + 1);
    const due = pairs.filter((pair) => this.#isDue(pair, step, repetitions));
    if (due.length === 0 || !coverage.canInterrupt(step)) return undefined;
    const pair = pick(this.#random, due);
    // A later fault counts less, because the other instances may have finished, so that none takes over. A reply counts
    // less because it stands for several places, and a failed call because its effect depends on the visit.
    const weight = (this.#faults === 0 && step.kind !== 'reply' ? 1 : 0.5) * (pair.kind === 'failCall' ? 0.5 : 1);
    // No process can take over from the only instance, so its kills are repeated more often than its pauses.
    coverage.addTry(pair, step, pair.kind === 'pauseClient' && cluster.instances.size === 1 ? weight * 3 : weight);
    this.#faults += 1;
    this.#lowestCost = coverage.lowestCost();
    this.#repetitions.clear();
    return pair;
  }

  #isDue(pair: Pair, step: Step, repetitions: number): boolean {
    if (this.#triesSites && isUntriedSite(pair, step)) return this.#faults < FAULTS_MAX.untried;
    const isUntried = pair.tries === 0;
    // A repeated fault would often end a library's work before its later calls.
    if (!isUntried && this.#triesSites && this.#options.coverage.isFindingSites) return false;
    if (this.#faults >= (isUntried ? FAULTS_MAX.untried : FAULTS_MAX.any)) return false;
    if (this.#mode === 'random') return isUntried && (this.#options.coverage.isRare(pair) || pair.runs >= PASSED_RUNS);
    const skips = this.#skips.get(pair) ?? this.#drawSkips(pair);
    this.#skips.set(pair, skips - 1);
    return skips <= 0 && costOf(pair) <= this.#lowestCost + repetitions * COST_PER_REPETITION;
  }

  /** A first pause takes the first visit, when the others still have work. Other faults try later states too. */
  #drawSkips({ kind, tries, visits, runs }: Pair): number {
    if (kind === 'pauseClient' && tries < 1) return 0;
    const usual = Math.min(VISITS_MAX, Math.floor(visits / runs));
    // A later call often repairs the failure of an earlier one.
    return kind === 'failCall' && chance(this.#random, 0.5) ? usual - 1 : this.#random.below(usual);
  }

  /** Half of the further tries of a pair have another duration than the first. */
  #isVaried({ tries }: Pair): boolean {
    return tries > 1 && chance(this.#random, 0.5);
  }

  /** Draws the duration of a fault other than a pause, and keeps further faults out of that time. */
  #drawDuration(pair: Pair, client: string): number {
    const { cluster, leaseTtlMs } = this.#injector;
    if (pair.kind === 'failCall') {
      // A later restart would often repair the state that the failed call has left.
      this.#busyUntil = chance(this.#random, LAST_FAULT_SHARE) ? Infinity : cluster.now + SETTLE_MS;
      return 0;
    }
    const isLong = pair.kind === 'dropReply' || this.#isVaried(pair);
    const duration = Math.round(between(this.#random, ...RESTART_MS)) + (isLong ? leaseTtlMs : 0);
    this.#faultyMs += isLong || cluster.events.isHolder(client) ? leaseTtlMs : duration;
    this.#busyUntil = cluster.now + duration + (pair.kind === 'killClient' ? 0 : RECONNECT_MS);
    return duration;
  }

  /** If `overlaps`, the pause ends in the middle of the takeover, so that both processes work at the same time. */
  #pause(step: ClientStep, overlaps: boolean): void {
    const injector = this.#injector;
    const { cluster } = injector;
    const takeover = new Takeover(injector, step.client, step.point);
    const resume = injector.leaveOpen(injector.injectAtStep('pauseClient', step, Infinity));
    let isOver = false;
    const end = (): void => {
      isOver = true;
      this.#duringPause = undefined;
      this.#faultyMs += resume();
      this.#busyUntil = cluster.now + SETTLE_MS;
    };
    const poll = (): void => {
      if (isOver) return;
      if (takeover.isDone) end();
      else injector.at(cluster.now + POLL_MS, poll);
    };
    this.#busyUntil = Infinity;
    this.#duringPause = (point) => {
      takeover.stepTaken(point);
      if (overlaps && takeover.hasBegun && chance(this.#random, 0.5)) end();
    };
    poll();
  }
}
