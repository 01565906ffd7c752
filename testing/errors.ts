/** The errors of `quorate/testing`. Invalid arguments are reported as `QuorateError` with INVALID_ARGUMENT instead. */

/**
 * A test cannot continue.
 * - `STALLED`: the test awaits something that only virtual time can deliver, or tracked I/O did not finish.
 * - `TIME_LIMIT`: a promise was still pending at the limit of virtual time.
 * - `NO_LEADER`: `cluster.leader` was read while the cluster had no leader.
 * - `CLOSED`: the cluster was used after `close`.
 */
export class TestClusterError extends Error {
  override readonly name = 'TestClusterError';

  constructor(
    readonly code: 'STALLED' | 'TIME_LIMIT' | 'NO_LEADER' | 'CLOSED',
    message: string,
  ) {
    super(message);
  }
}

/** A scenario of `explore` failed. The message shows the seed and the end of the timeline, and `cause` is the failure. */
export class ScenarioError extends Error {
  override readonly name = 'ScenarioError';
  readonly #timeline: readonly string[];

  /** @internal */
  constructor(
    readonly seed: number,
    timeline: { readonly lines: readonly string[]; summary(): string },
    cause: unknown,
  ) {
    const rerun = `To repeat this run, pass { seeds: [${seed}] } to explore.`;
    super(`Seed ${seed} failed: ${String(cause)}\n\n${timeline.summary()}\n\n${rerun}`, { cause });
    this.#timeline = timeline.lines;
  }

  /** The whole timeline of the failed run. See `TestCluster.timeline`. */
  get timeline(): readonly string[] {
    return this.#timeline;
  }
}
