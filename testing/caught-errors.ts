/** Collects the errors of the application's callbacks that the SDK has caught, and puts the jobs into the timeline. */
import { messageOf, propertyOf } from '../client/core/quorate-error.ts';
import type { CallbackObserver, CallbackRun } from '../client/lib/callback-observer.ts';
import type { CaughtError } from './api.ts';
import { signatureOf } from './application-frame.ts';
import type { InstanceWarnings } from './instance-warnings.ts';
import type { Timeline } from './timeline.ts';
import type { SimProcess } from './virtual/process.ts';

/** Errors from further places are not listed. */
const SIGNATURES_MAX = 100;
/** The jobs of further schedules, queues and partition sets do not decide whether a seed is tested. */
export const OWNERS_MAX = 100;
/** A run of a schedule starts within this time after it is due, unless a fault delays it. */
const CLAIM_MS = 1_000;

export interface FirstJob {
  readonly atMs: number;
  readonly hasStarted: boolean;
}

/** Keeps the first error from each place in the code, and counts the others. */
export class CaughtErrors {
  readonly #bySignature = new Map<string, CaughtError>();

  get list(): readonly CaughtError[] {
    return [...this.#bySignature.values()];
  }

  add(caught: CaughtError): void {
    const signature = signatureOf(caught.error);
    const known = this.#bySignature.get(signature);
    if (known !== undefined) this.#bySignature.set(signature, { ...known, count: known.count + caught.count });
    else if (this.#bySignature.size < SIGNATURES_MAX) this.#bySignature.set(signature, caught);
  }
}

interface CallbackLogDeps {
  readonly seed: number;
  readonly timeline: Timeline;
  readonly warnings: InstanceWarnings;
  readonly now: () => number;
}

/** The callbacks of all clients of one cluster. */
export class CallbackLog {
  readonly errors = new CaughtErrors();
  /** For each schedule, queue and partition set: when its first job started or was due, and whether one has started. */
  readonly firstJobs = new Map<string, FirstJob>();
  /** Receives each failed assertion that the SDK has caught. Set by `explore`. */
  onAssertion: ((error: unknown) => void) | undefined;
  readonly #deps: CallbackLogDeps;

  constructor(deps: CallbackLogDeps) {
    this.#deps = deps;
  }

  observerOf({
    name: client,
    label,
    process,
  }: {
    readonly name: string;
    readonly label: string;
    readonly process: SimProcess;
  }): CallbackObserver {
    const { seed, timeline, warnings, now } = this.#deps;
    const caught = (source: string, error: unknown): void => {
      if (process.isEnded) return;
      timeline.add(`${label} fails in ${source}: ${messageOf(error)}`);
      this.errors.add({ seed, client, source, error, count: 1 });
      if (isAssertion(error)) this.onAssertion?.(error);
      else warnings.caught(client, source, error);
    };
    return {
      caught,
      expects: (owner, ms) => {
        this.#noteJob(owner, { atMs: now() + ms + CLAIM_MS, hasStarted: false });
        return () => {
          const first = this.firstJobs.get(owner);
          if (first?.hasStarted === false && now() < first.atMs) this.firstJobs.delete(owner);
        };
      },
      run: async <Result>({ owner, item }: CallbackRun, callback: () => Result): Promise<Awaited<Result>> => {
        const source = `${item} of ${owner}`;
        this.#noteJob(owner, { atMs: now(), hasStarted: true });
        timeline.add(`${label} starts ${source}`, true);
        try {
          const result = await callback();
          if (!process.isEnded) timeline.add(`${label} finishes ${source}`, true);
          return result;
        } catch (error) {
          caught(source, error);
          throw error;
        }
      },
    };
  }

  #noteJob(owner: string, job: FirstJob): void {
    const known = this.firstJobs.get(owner);
    if (known === undefined && this.firstJobs.size >= OWNERS_MAX) return;
    const { atMs, hasStarted } = known ?? job;
    this.firstJobs.set(owner, { atMs: Math.min(atMs, job.atMs), hasStarted: hasStarted || job.hasStarted });
  }
}

/** Recognizes the errors of `node:assert`, Chai and Vitest by their name. Jest's errors have no name of their own. */
function isAssertion(error: unknown): boolean {
  return (
    String(propertyOf(error, 'name')).endsWith('AssertionError') || propertyOf(error, 'matcherResult') !== undefined
  );
}
