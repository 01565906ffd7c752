/** Records the running callbacks of an outage drill, and checks which of them may pass `assertHeld`. */
import { type Grant, isQuorateError } from '../../../../client/index.ts';
import type { Report } from '../checks/check-report.ts';
import type { OutageScenario } from '../plan/draw-outages.ts';

export interface Holder {
  readonly name: string;
  readonly isRunning: boolean;
  /** When the holder's own fault began, if it has had one. */
  readonly faultAtMs: number | undefined;
}

/** One callback under a lock or a leadership. */
export interface Hold {
  readonly holder: Holder;
  readonly name: string;
  readonly hasGrace: boolean;
  readonly lock: Pick<Grant, 'token' | 'signal' | 'assertHeld' | 'whenHeld'>;
  /** The callback returns at this time. */
  untilMs: number;
}

/** Returns false for a paused holder, because the call could run the SDK's listeners during the pause. */
export function passes({ holder, lock }: Hold): boolean {
  if (!holder.isRunning) return false;
  try {
    lock.assertHeld();
    return true;
  } catch (error) {
    if (isQuorateError(error, 'GRANT_LOST') || isQuorateError(error, 'LEASE_AT_RISK')) return false;
    throw error;
  }
}

export function describeHold({ holder, name, lock, hasGrace }: Hold): string {
  return `${holder.name} (${name}, token ${lock.token}, ${hasGrace ? 'with' : 'without'} outageGrace)`;
}

export class Holds {
  readonly all = new Set<Hold>();
  readonly #steals = new Map<string, { readonly token: number; readonly atMs: number }>();
  readonly #scenario: OutageScenario;
  readonly #nowMs: () => number;
  readonly #report: Report;

  constructor(scenario: OutageScenario, nowMs: () => number, report: Report) {
    this.#scenario = scenario;
    this.#nowMs = nowMs;
    this.#report = report;
  }

  /** Returns the callbacks of this name that pass `assertHeld`. */
  passing(name: string): readonly Hold[] {
    return [...this.all].filter((hold) => hold.name === name && passes(hold));
  }

  recordSteal(name: string, token: number): void {
    this.#steals.set(name, { token, atMs: this.#nowMs() });
  }

  check(name: string): void {
    const passing = this.passing(name);
    const { token = 0, atMs = 0 } = this.#steals.get(name) ?? {};
    // The manual allows a holder to miss a steal, but only until the TTL of its last renewal has passed.
    for (const hold of passing)
      if (hold.lock.token < token && this.#nowMs() > (hold.holder.faultAtMs ?? atMs) + this.#scenario.ttl)
        this.#report('stolen', `${describeHold(hold)} passes assertHeld after a steal and its TTL`);
    const rivals = passing.filter(({ lock }) => lock.token >= token);
    if (rivals.length > 1) this.#report('exclusion', `${rivals.map(describeHold).join(' and ')} pass assertHeld`);
  }
}
