/** One simulated cron process, from its connection to its end. */
import type { Client, CronRun, Schedule } from '../../../../client/index.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { longTail } from '../../../../testing/virtual/draws.ts';
import { WALL_START } from '../../../../testing/virtual/process.ts';
import type { HeldGrant, Holding, SdkProcess, WorkloadDeps } from '../world/workload-deps.ts';
import type { CronMix, CronRelease } from './cron-mix.ts';
import type { CronRecorder } from './cron-recorder.ts';
import { chance } from './draw.ts';
import type { Findings } from './findings.ts';
import type { Tally } from './tally.ts';

/** The dependencies that all cron processes of a run share. */
export interface CronArgs {
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly tally: Tally;
  readonly recorder: CronRecorder;
  readonly mix: CronMix;
}

/** Whether the process crashes at the start or at the end of a job. */
export type DeathAtWork = 'begins' | 'ends';

const QUIET_JOB_MS = 200;
/** How much longer a job takes after it has lost its lock, so that its process is back in time to retry the run. */
const CLEANUP_MS = 15_000;
/** The crash is delayed by up to this much, so that it can fall before or after the requests sent at that point. */
const DEATH_MS_MAX = 10;

export class CronProcess {
  readonly client: Client;
  readonly process: SdkProcess;
  readonly #args: CronArgs;
  readonly #random: Random;
  readonly #quieted = new AbortController();
  /** The runs whose job has not returned. */
  readonly #executing = new Set<string>();
  #isClosing = false;
  #schedules: readonly Schedule[] = [];
  #death: { readonly at: DeathAtWork; readonly die: () => void } | undefined;

  constructor(args: CronArgs, client: Client, process: SdkProcess, random: Random) {
    this.#args = args;
    this.client = client;
    this.process = process;
    this.#random = random;
    process.onResumed(() => args.deps.held.resumed(process.name));
  }

  /** Registers all schedules with the settings of the application's first (0) or second (1) release. */
  async open(release: 0 | 1): Promise<void> {
    const { mix, findings, tally } = this.#args;
    try {
      this.#schedules = await Promise.all(
        mix.schedules.map(({ name, releases }) => {
          const { options } = releases[release];
          return this.client.cron(name, options, (run) => this.#run(name, releases[release], run));
        }),
      );
      tally.add('cron schedules opened', mix.schedules.length);
    } catch (error) {
      findings.add('cron', `${this.process.name} cannot open its schedules: ${String(error)}`);
    }
  }

  /** True once every schedule has loaded its next run time. */
  get isKnowing(): boolean {
    return this.#schedules.length > 0 && this.#schedules.every(({ next }) => next !== undefined);
  }

  /** Makes jobs finish early. A paused process sees this when it resumes. */
  quiet(): void {
    this.process.clock.defer(() => this.#quieted.abort());
  }

  /** Arms a crash at the start or end of the next job, and resolves when the crash is due. */
  diesAtWork(at: DeathAtWork): Promise<void> {
    return new Promise((resolve) => {
      this.#death = { at, die: resolve };
    });
  }

  close(): Promise<void> {
    this.#isClosing = true;
    return this.client.close();
  }

  end(): void {
    const { deps, recorder } = this.#args;
    recorder.ends(this.process.name, WALL_START + deps.clock.now());
    deps.held.processEnded(this.process.name);
    this.process.end();
  }

  async #run(schedule: string, { jobMsMax, failedPercent }: CronRelease, run: CronRun): Promise<void> {
    const { deps, tally, recorder, findings } = this.#args;
    const { name: by } = this.process;
    const { token, attempt, scheduledAt } = run;
    const holding = this.#holdingOf(schedule, run);
    const at = WALL_START + deps.clock.now();
    const what = `${schedule} of ${scheduledAt.toISOString()}`;
    if (this.#isClosing) findings.add('cron', `${by} starts ${what} after it began to close`);
    if (this.#executing.has(what)) findings.add('cron-overlap', `${by} retries ${what} beside its own attempt`);
    this.#executing.add(what);
    deps.trace(`${by} runs ${what}, attempt ${attempt}, token ${token}`);
    tally.add('cron runs');
    if (attempt > 1) tally.add('cron runs again');
    const running = recorder.starts(
      { schedule, slot: scheduledAt.getTime(), attempt, token, by, at },
      holding,
      deps.held,
    );
    deps.held.track(holding);
    this.#mayDie('begins');
    await this.#work(longTail(this.#random, 0, jobMsMax));
    if (run.state === 'lost') await this.#work(CLEANUP_MS);
    deps.held.check(holding);
    this.#mayDie('ends');
    holding.isBusy = false;
    deps.held.untrack(holding);
    recorder.over(running);
    this.#executing.delete(what);
    if (!chance(this.#random, failedPercent)) return;
    tally.add('cron runs failed');
    throw new Error('no luck');
  }

  #holdingOf(schedule: string, run: CronRun): Holding {
    const { process } = this;
    const { attempt, names } = this.#args.deps.held.grantOf(run.token) ?? { attempt: '', names: [schedule] };
    const grant: HeldGrant = {
      attempt,
      token: run.token,
      get state() {
        return run.state;
      },
      get remainingMs() {
        return run.remainingMs;
      },
      get signal() {
        return run.signal;
      },
      assertHeld: () => run.assertHeld(),
    };
    return {
      who: `${process.name} ${schedule}`,
      process: process.name,
      names,
      grant,
      isPaused: () => process.isPaused(),
      isAsleep: () => process.isAsleep(),
      isBusy: true,
    };
  }

  /** Simulates a job of `ms` on the process's clock. It never resolves if the process ends first. */
  #work(ms: number): Promise<void> {
    const { clock } = this.process;
    const { signal } = this.#quieted;
    return new Promise((resolve) => {
      const over = (): void => {
        signal.removeEventListener('abort', over);
        resolve();
      };
      clock.setTimer(over, signal.aborted ? Math.min(ms, QUIET_JOB_MS) : ms);
      signal.addEventListener('abort', over);
    });
  }

  /** Triggers an armed crash on the simulation's clock, so that no pending work in the process completes. */
  #mayDie(at: DeathAtWork): void {
    if (this.#death?.at !== at) return;
    const { die } = this.#death;
    this.#death = undefined;
    this.#args.tally.add('cron processes that died at work');
    this.#args.deps.clock.setTimer(die, longTail(this.#random, 0, DEATH_MS_MAX));
  }
}
