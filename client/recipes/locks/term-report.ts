import type { Timer } from '../../lib/clock.js';
import type { RunnerDeps } from '../runtime/runner.js';
import type { Outcome } from '../runtime/work-reports.js';
import type { Grant } from './grant.js';

const reports = new WeakMap<object, TermReport>();

/** Reports the error of a term whose callback catches it, and then returns. */
export function reportFailedTerm(term: object, error: unknown): void {
  reports.get(term)?.failed(error);
}

/** Reports to the cluster how the callback of one term has ended. Only the first call counts. */
export class TermReport {
  readonly #deps: RunnerDeps;
  readonly #grant: Grant;
  readonly #startedAt: number;
  #isSent = false;
  #hanging: Timer | undefined;

  constructor(deps: RunnerDeps, grant: Grant, term: object) {
    reports.set(term, this);
    this.#deps = deps;
    this.#grant = grant;
    this.#startedAt = deps.clock.now();
  }

  failed(error: unknown): void {
    this.#send({ kind: 'term-failed', error, durationMs: this.#deps.clock.now() - this.#startedAt });
  }

  /** The report is repeated until `ended`, because the callback keeps this client out of the election. */
  stalled(detail: string): void {
    const { firstName: name, token } = this.#grant;
    this.failed(detail);
    this.#hanging = this.#deps.reports?.repeat({ kind: 'term-hanging', name, token, error: detail });
  }

  ended(): void {
    this.#hanging?.cancel();
  }

  /** Ends a series of failures, of which this client may know nothing. */
  returned(): void {
    this.#send({ kind: 'term-returned' });
  }

  #send(outcome: Omit<Outcome, 'name' | 'token'>): void {
    if (this.#isSent) return;
    this.#isSent = true;
    this.#deps.reports?.add({ ...outcome, name: this.#grant.firstName, token: this.#grant.token });
  }
}
