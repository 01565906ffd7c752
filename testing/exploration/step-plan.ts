/**
 * Pauses and kills processes at their own steps, and prefers the pairs of point and fault that earlier seeds have tried
 * least. A *guided* seed starts with only these faults, one at a time, because most bugs show only if the rest of the
 * system works meanwhile. The other seeds have random faults, and try the rare points to which those faults lead.
 */
import type { Random } from '../../server/lib/random.js';
import type { FaultKind } from '../api.js';
import { between, chance, pick, streamOf } from '../virtual/draws.js';
import { type Coverage, costOf, type Pair } from './coverage.js';
import type { ClientStep, FaultPlan, Injector } from './injector.js';
import { type EventScope, randomPlan } from './random-plan.js';
import { Takeover } from './takeover.js';

export interface StepPlanOptions {
  readonly kinds: readonly FaultKind[];
  readonly eventScope: EventScope;
  readonly stepScope: EventScope;
  readonly coverage: Coverage;
}

/** The most faults at steps in one run: of any pairs, and if they are all new. */
const FAULTS_MAX = { any: 2, untried: 6 } as const;
/** No fault at a step starts after this much time of such faults, so that a scenario keeps within its time limit. */
const FAULTY_MS_MAX = 60_000;
/** The time in which a process finishes its interrupted work before the next fault. */
const SETTLE_MS = 500;
/** A guided seed continues with random faults after this long without a fault. */
const GUIDED_MS = 5_000;
const POLL_MS = 100;
/** A killed instance restarts at once, or after its leases have expired. */
const RESTART_MS = [100, 1_000] as const;
/** Each repetition of a point suggests that the preferred points are not ahead, and admits pairs that cost this much more. */
const COST_PER_REPETITION = 0.125;

export function stepPlan(options: StepPlanOptions): FaultPlan {
  return (injector) => {
    const planner = new StepPlanner(injector, options);
    const { atEvent } = randomPlan(options.kinds, options.eventScope, () => planner.allowsRandomFaults)(injector);
    return { atEvent, atStep: (step) => planner.atStep(step) };
  };
}

class StepPlanner {
  readonly #injector: Injector;
  readonly #options: StepPlanOptions;
  readonly #random: Random;
  /** The first seed only finds the points, so it runs the same with or without other seeds. */
  readonly #mode: 'first' | 'guided' | 'random';
  /** How often each process has reached each point since the last fault. */
  readonly #repetitions = new Map<string, number>();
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
    const isGuided = coverage.untried.length > 0 ? seed % 4 !== 1 : seed % 3 === 0;
    this.#mode = coverage.isEmpty ? 'first' : isGuided ? 'guided' : 'random';
    coverage.startRun();
    this.#lowestCost = coverage.lowestCost();
  }

  get allowsRandomFaults(): boolean {
    return this.#injector.cluster.now >= this.#busyUntil + (this.#mode === 'guided' ? GUIDED_MS : 0);
  }

  atStep(step: ClientStep): void {
    const { cluster } = this.#injector;
    const { kinds, stepScope, coverage } = this.#options;
    const isInstance = cluster.instances.has(step.client);
    this.#duringPause?.(step.point);
    if (stepScope === 'instances' && !isInstance) return;
    const possible = kinds.filter((kind) => kind === 'pauseClient' || (kind === 'killClient' && isInstance));
    const pairs = coverage.reach(step, possible, cluster.events.isHolder(step.client));
    if (this.#mode === 'first' || cluster.now < this.#busyUntil || this.#faultyMs >= FAULTY_MS_MAX) return;
    const key = `${step.client} ${step.point}`;
    const repetitions = this.#repetitions.get(key) ?? 0;
    if (pairs.length > 0) this.#repetitions.set(key, repetitions + 1);
    const due = pairs.filter((pair) => this.#isDue(pair, repetitions));
    if (due.length > 0) this.#inject(pick(this.#random, due), step);
  }

  #isDue(pair: Pair, repetitions: number): boolean {
    const isUntried = pair.tries === 0;
    if (this.#faults >= (isUntried ? FAULTS_MAX.untried : FAULTS_MAX.any)) return false;
    if (this.#mode === 'random') return isUntried && this.#options.coverage.isRare(pair);
    if (costOf(pair) > this.#lowestCost + repetitions * COST_PER_REPETITION) return false;
    // A further try may wait for a later visit of the point, when the application is in another state.
    return pair.tries < 1 || chance(this.#random, 0.6);
  }

  #inject(pair: Pair, step: ClientStep): void {
    const injector = this.#injector;
    const isRepeated = pair.tries >= 1;
    // A later fault counts less, because the other instances may have finished, so that none takes over.
    pair.tries += this.#faults === 0 ? 1 : 0.5;
    this.#faults += 1;
    this.#lowestCost = this.#options.coverage.lowestCost();
    this.#repetitions.clear();
    if (pair.kind === 'pauseClient') return this.#pause(step, isRepeated && chance(this.#random, 0.5));
    const downMs = isRepeated && chance(this.#random, 0.5) ? injector.leaseTtlMs : 0;
    const duration = Math.round(between(this.#random, ...RESTART_MS)) + downMs;
    injector.injectAtStep('killClient', step, duration);
    this.#faultyMs += injector.leaseTtlMs;
    this.#busyUntil = injector.cluster.now + duration;
  }

  /** If `overlaps`, the pause ends in the middle of the takeover, so that both processes work at the same time. */
  #pause(step: ClientStep, overlaps: boolean): void {
    const injector = this.#injector;
    const { cluster } = injector;
    const takeover = new Takeover(injector, step.client, step.point);
    const resume = injector.pauseAtStep(step);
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
