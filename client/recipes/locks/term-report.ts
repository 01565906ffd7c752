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

  constructor(deps: RunnerDeps, grant: Grant, term: object) {
    reports.set(term, this);
    this.#deps = deps;
    this.#grant = grant;
    this.#startedAt = deps.clock.now();
  }

  failed(error: unknown): void {
    this.#send({ kind: 'term-failed', error, durationMs: this.#deps.clock.now() - this.#startedAt });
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
