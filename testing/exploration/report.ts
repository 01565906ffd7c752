/** Sums up the runs of one call of `explore`, and warns if they tested less than the test suggests. */
import type { ExploreReport } from '../api.ts';
import { CaughtErrors, OWNERS_MAX } from '../caught-errors.ts';
import { TestClusterError } from '../errors.ts';
import type { Coverage } from './coverage.ts';
import { DEPLOY_KINDS, FAULT_KINDS, type Kind, OUTAGE_KINDS, type PlannedFault } from './faults.ts';
import { describeStep } from './injector.ts';
import { formatFault } from './replay.ts';
import type { Run } from './run.ts';

/** With fewer seeds that use locks, it is normal that none is lost. */
const LOCK_SEEDS_MIN = 30;
const KIND_TEXTS: Partial<Record<Kind, string>> = { stopClient: 'deploy', failCall: 'failed call' };
const WARNINGS_MAX = 50;

export const UNCONTROLLED = 'state from an earlier run, real time or real random numbers';

export class ReportBuilder {
  readonly #faults = Object.fromEntries(
    [...FAULT_KINDS, ...DEPLOY_KINDS, ...OUTAGE_KINDS, 'failCall'].map((kind) => [kind, 0]),
  ) as Record<Kind, number>;
  #seeds = 0;
  /** The seeds in which a fault hit: their duration, and the schedules, queues and partition sets that ran a job. */
  readonly #hit: { readonly virtualMs: number; readonly owners: readonly string[] }[] = [];
  /** The earliest time in any seed at which a job of each of those started or was due. */
  readonly #firstStarts = new Map<string, number>();
  readonly #caught = new CaughtErrors();
  #lockHandovers = 0;
  #locksLost = 0;
  #hasExpiredLock = false;
  #lockSeeds = 0;
  #hasOutlastedOutage = false;
  /** The first warning of each sort. */
  readonly #warnings = new Map<string, string>();

  /** Counts the passed run of a seed. */
  add(run: Run): void {
    this.#seeds += 1;
    const owners = [...run.firstJobs].filter(([, { hasStarted }]) => hasStarted).map(([owner]) => owner);
    if (run.isTested) this.#hit.push({ virtualMs: run.virtualMs, owners });
    for (const [owner, { atMs }] of run.firstJobs) {
      if (this.#firstStarts.has(owner) || this.#firstStarts.size < OWNERS_MAX)
        this.#firstStarts.set(owner, Math.min(atMs, this.#firstStarts.get(owner) ?? atMs));
    }
    for (const caught of run.caughtErrors) this.#caught.add(caught);
    for (const { kind } of run.hits) this.#faults[kind] += 1;
    if (run.hasGrants) this.#lockSeeds += 1;
    this.#hasOutlastedOutage ||= run.hasOutlastedOutage;
    this.#lockHandovers += run.lockHandovers;
    this.#locksLost += run.timeline.locksLost;
    this.#hasExpiredLock ||= run.timeline.locksExpired > 0;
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

  addMissed(seed: number, faults: readonly PlannedFault[]): void {
    const subject = faults.length === 1 ? 'this fault' : 'these faults';
    this.#warn('missed', `in seed ${seed}, ${subject} of replay had no effect: ${faults.map(formatFault).join(', ')}`);
  }

  /** `kinds` are the kinds of random faults that the runs had. Throws UNTESTED if they had some, but tested nothing. */
  finish(kinds: readonly Kind[], coverage?: Coverage): ExploreReport {
    const [untried] = coverage?.untried ?? [];
    if (coverage !== undefined && untried !== undefined) {
      const { tried, reached } = coverage.counts;
      this.#warn(
        'points',
        `the seeds tried only ${tried} of ${reached} fault points. For example, no ${KIND_TEXTS[untried.kind] ?? untried.kind} hit a process that ` +
          `${describeStep(untried.step)}. Run more seeds`,
      );
    }
    if (coverage?.hasUnknownCalls === true) {
      this.#warn(
        'places',
        "some tracked calls have no place in the application's code, so a fault may not have hit each of them. Wrap the " +
          'object that the application calls, such as a query builder, instead of the pool below it',
      );
    }
    const { stopClient, replaceClient, failCall: failedCalls, crashCluster, isolateCluster, ...faults } = this.#faults;
    const outages = crashCluster + isolateCluster;
    if (kinds.includes('crashCluster') && !this.#hasOutlastedOutage) {
      this.#warn(
        'outages',
        'no seed ran until the end of an outage. Run more seeds, or let the scenario run for two TTLs and a minute before it calls recover',
      );
    }
    const deploys = stopClient + replaceClient;
    if (kinds.includes('stopClient') && deploys === 0)
      this.#warn('deploys', 'no instance was deployed. A deploy needs an instance with a listener for SIGTERM');
    if (kinds.includes('failCall') && failedCalls === 0) {
      const cause = coverage?.hasCalls === true ? 'there were too few seeds' : 'no instance made a tracked call';
      this.#warn('failCall', `no call failed, because ${coverage === undefined ? 'stepFaults is off' : cause}`);
    }
    const untestedSeeds = this.#untestedSeeds();
    const hasOutlastedLock = this.#locksLost > 0 || this.#hasExpiredLock;
    if (kinds.includes('pauseClient') && this.#lockSeeds >= LOCK_SEEDS_MIN && !hasOutlastedLock) {
      this.#warn(
        'locks',
        `no lock was lost in ${this.#lockSeeds} seeds that used locks. Let the scenario run for longer than their TTL ` +
          'before it calls recover, or use a shorter TTL',
      );
    }
    if (kinds.length > 0 && untestedSeeds * 2 > this.#seeds) {
      const text =
        `${untestedSeeds} of ${this.#seeds} seeds tested nothing, because no fault hit while a client was at ` +
        'work, or the faults kept a job from starting. Let the scenario wait for its instances, or run more seeds or kinds of faults';
      if (untestedSeeds === this.#seeds) {
        const warnings = [...this.#warnings.values()].map((warning) => `Warning: ${warning}.`);
        const message = [`${text}. For a test without faults, pass { faults: [] }.`, ...warnings].join('\n\n');
        throw new TestClusterError('UNTESTED', message);
      }
      this.#warn('untested', text);
    }
    return {
      seeds: this.#seeds,
      untestedSeeds,
      faults,
      ...(kinds.includes('stopClient') && { deploys }),
      ...(kinds.includes('failCall') && { failedCalls }),
      ...(kinds.includes('crashCluster') && { outages }),
      lockHandovers: this.#lockHandovers,
      locksLost: this.#locksLost,
      ...(coverage !== undefined && { faultPoints: coverage.counts }),
      caughtErrors: this.#caught.list,
      warnings: [...this.#warnings.values()],
    };
  }

  /** A seed has not tested a job that it never started, although it lasted until that job could have started. */
  #untestedSeeds(): number {
    const starts = [...this.#firstStarts];
    const tested = this.#hit.filter(({ virtualMs, owners }) =>
      starts.every(([owner, ms]) => owners.includes(owner) || virtualMs <= ms),
    );
    return this.#seeds - tested.length;
  }

  #warn(sort: string, text: string): void {
    if (!this.#warnings.has(sort) && this.#warnings.size < WARNINGS_MAX) this.#warnings.set(sort, text);
  }
}
