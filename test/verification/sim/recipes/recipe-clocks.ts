/** Compares the time that the members send to clients with true time. */
import { WALL_START } from '../../../../testing/virtual/process.ts';
import { SKEW_MS } from '../plan/draw-member-clocks.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { Findings } from '../workload/findings.ts';
import type { WorkloadDeps } from '../world/workload-deps.ts';

const SAMPLE_MS = 10;
const ROUNDING_MS = 2;

export class ClockChecks {
  /** The most that a member's time was behind true time. A restarted member lags by the delay of one message. */
  lagMs = SKEW_MS;
  readonly #plan: Plan;
  readonly #deps: WorkloadDeps;
  readonly #findings: Findings;
  /** The last time of each member process. */
  readonly #times = new WeakMap<object, number>();
  #isStopped = false;

  constructor(plan: Plan, deps: WorkloadDeps, findings: Findings) {
    this.#plan = plan;
    this.#deps = deps;
    this.#findings = findings;
  }

  start(): void {
    if (this.#isStopped) return;
    this.#sample();
    this.#deps.clock.setTimer(() => this.start(), SAMPLE_MS);
  }

  stop(): void {
    this.#isStopped = true;
  }

  #sample(): void {
    const lagMsMax = SKEW_MS + ROUNDING_MS + 2 * this.#plan.electionMs;
    for (const { id, quorumClock } of this.#deps.targets()) {
      const { timeMs } = quorumClock.read();
      if (timeMs === 0) continue;
      const backMs = (this.#times.get(quorumClock) ?? 0) - timeMs;
      this.#times.set(quorumClock, timeMs);
      if (backMs > 0) this.#findings.add('recipe-time-back', `the time of m${id} went back by ${backMs} ms`);
      const lagMs = WALL_START + this.#deps.clock.now() - timeMs;
      if (lagMs >= -SKEW_MS - ROUNDING_MS && lagMs <= lagMsMax) this.lagMs = Math.max(this.lagMs, lagMs);
      else this.#findings.add('recipe-time-wrong', `the time of m${id} is off by ${-lagMs} ms`);
    }
  }
}
