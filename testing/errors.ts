/** The errors of `quorate/testing`. Invalid arguments are reported as `QuorateError` with INVALID_ARGUMENT instead. */
import type { Fault } from './api.ts';

/**
 * A test cannot continue.
 * - `STALLED`: the test awaits something that only virtual time can deliver, or tracked I/O did not finish.
 * - `TIME_LIMIT`: a promise was still pending at the limit of virtual time.
 * - `NO_LEADER`: `cluster.leader` was read while the cluster had no leader.
 * - `CLOSED`: the cluster was used after `close`.
 * - `KILLED`: a process was killed before the function that `process.run` gave it had finished.
 * - `UNTESTED`: `explore` was to inject faults, but no seed tested anything.
 */
export class TestClusterError extends Error {
  override readonly name = 'TestClusterError';
  readonly code: 'STALLED' | 'TIME_LIMIT' | 'NO_LEADER' | 'CLOSED' | 'KILLED' | 'UNTESTED';

  constructor(code: TestClusterError['code'], message: string) {
    super(message);
    this.code = code;
  }
}

interface FailedRun {
  readonly seed: number;
  readonly faults: readonly Fault[];
  readonly timeline: { readonly lines: readonly string[]; summary(): string };
  readonly cause: unknown;
  readonly preface: string;
  readonly advice: string;
}

/**
 * A scenario of `explore` failed. The message shows the seed, the end of the timeline after shrinking, and how to repeat
 * the run. `cause` is the failure.
 */
export class ScenarioError extends Error {
  override readonly name = 'ScenarioError';
  readonly seed: number;
  readonly #faults: readonly Fault[];
  readonly #timeline: readonly string[];

  /** @internal */
  constructor({ seed, faults, timeline, cause, preface, advice }: FailedRun) {
    super(`${preface}Seed ${seed} failed: ${String(cause)}\n\n${timeline.summary()}\n\n${advice}`, { cause });
    this.seed = seed;
    this.#faults = faults;
    this.#timeline = timeline.lines;
  }

  /** The faults of the failed run, for the option `replay`. */
  get faults(): readonly Fault[] {
    return this.#faults;
  }

  /** The whole timeline of the failed run. See `TestCluster.timeline`. */
  get timeline(): readonly string[] {
    return this.#timeline;
  }
}
