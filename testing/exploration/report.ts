/** Sums up the runs of one call of `explore`, and warns if they tested less than the test suggests. */
import type { ExploreReport, Fault, FaultKind } from '../api.js';
import type { Coverage } from './coverage.js';
import { describeStep } from './injector.js';
import { FAULT_KINDS, formatFault } from './replay.js';
import type { Run } from './run.js';

/** With fewer seeds that use locks, it is normal that none is lost. */
const LOCK_SEEDS_MIN = 30;

export const UNCONTROLLED = 'state from an earlier run, real time or real random numbers';

export class ReportBuilder {
  readonly #faults = Object.fromEntries(FAULT_KINDS.map((kind) => [kind, 0])) as Record<FaultKind, number>;
  #seeds = 0;
  #untestedSeeds = 0;
  #lockHandovers = 0;
  #locksLost = 0;
  #lockSeeds = 0;
  /** The first warning of each sort. */
  readonly #warnings = new Map<string, string>();

  /** Counts the passed run of a seed. */
  add(run: Run): void {
    this.#seeds += 1;
    if (!run.isTested) this.#untestedSeeds += 1;
    for (const { kind } of run.hits) this.#faults[kind] += 1;
    if (run.hasGrants) this.#lockSeeds += 1;
    this.#lockHandovers += run.lockHandovers;
    this.#locksLost += run.timeline.locksLost;
    for (const [sort, text] of run.warnings) this.#warn(sort, text);
  }

  /** Records that the scenario function did not handle an error of a client, so that the seed ran with fewer faults. */
  addUnhandled(seed: number, code: string): void {
    this.#warn(
      'unhandled',
      `in seed ${seed}, the scenario did not handle ${code}, so the seed ran again with fewer faults. Handle the ` +
        'error, or move the code into cluster.spawn, where the error fails the seed',
    );
  }

  /** Compares the first run of a seed with a repetition after all other seeds. */
  addRepetition(seed: number, first: Run, again: Run): void {
    if (again.failure === undefined && again.virtualMs === first.virtualMs && again.eventCount === first.eventCount)
      return;
    this.#warn(
      'repetition',
      `seed ${seed} ran differently a second time, so the scenario depends on ${UNCONTROLLED}. A queue or cache at ` +
        'module level can block all seeds after the first. Create it inside the instance',
    );
  }

  addMissed(seed: number, faults: readonly Fault[]): void {
    const subject = faults.length === 1 ? 'this fault' : 'these faults';
    this.#warn('missed', `in seed ${seed}, ${subject} of replay had no effect: ${faults.map(formatFault).join(', ')}`);
  }

  /** `kinds` are the kinds of random faults that the runs had. */
  finish(kinds: readonly FaultKind[], coverage?: Coverage): ExploreReport {
    const [untried] = coverage?.untried ?? [];
    if (coverage !== undefined && untried !== undefined) {
      const { tried, reached } = coverage.counts;
      this.#warn(
        'points',
        `the seeds tried only ${tried} of ${reached} fault points. For example, no ${untried.kind} hit a process that ` +
          `${describeStep(untried.step)}. Run more seeds`,
      );
    }
    if (kinds.includes('pauseClient') && this.#lockSeeds >= LOCK_SEEDS_MIN && this.#locksLost === 0) {
      this.#warn(
        'locks',
        `no lock was lost in ${this.#lockSeeds} seeds that used locks. Let the scenario run for longer than their TTL ` +
          'before it calls recover, or use a shorter TTL',
      );
    }
    if (kinds.length > 0 && this.#untestedSeeds * 2 > this.#seeds) {
      this.#warn(
        'untested',
        `${this.#untestedSeeds} of ${this.#seeds} seeds tested nothing, because no fault hit while a client was at ` +
          'work. Let the scenario wait for its instances, or run more seeds or kinds of faults',
      );
    }
    return {
      seeds: this.#seeds,
      untestedSeeds: this.#untestedSeeds,
      faults: this.#faults,
      lockHandovers: this.#lockHandovers,
      locksLost: this.#locksLost,
      ...(coverage !== undefined && { faultPoints: coverage.counts }),
      warnings: [...this.#warnings.values()],
    };
  }

  #warn(sort: string, text: string): void {
    if (!this.#warnings.has(sort)) this.#warnings.set(sort, text);
  }
}
