import { nextSerial } from '../../core/error-origin.ts';
import type { Timer } from '../../lib/clock.ts';
import { carriedCauses } from '../supervision/error-causes.ts';
import type { CallbackReport } from '../reports/work-reports.ts';
import type { Grant } from '../locks/grant.ts';
import type { SupervisorDeps } from '../supervision/owned.ts';

/** Reports to the cluster how the callback of one term has ended. Only the first call counts. */
export class TermReport {
  readonly #deps: SupervisorDeps;
  readonly #grant: Grant;
  readonly #startedAt: number;
  readonly #serial = nextSerial();
  #isDecided = false;
  #hanging: Timer | undefined;

  constructor(deps: SupervisorDeps, grant: Grant) {
    this.#deps = deps;
    this.#grant = grant;
    this.#startedAt = deps.clock.now();
  }

  /** An error that an outage has caused is no failure of the work, and is not reported. */
  failed(error: unknown): void {
    if (carriedCauses(this.#deps, error, this.#grant.heldOn, this.#serial).includes('outage')) this.#isDecided = true;
    else this.#send({ kind: 'term-failed', error, durationMs: this.#deps.clock.now() - this.#startedAt });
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

  #send(outcome: Omit<CallbackReport, 'name' | 'token'>): void {
    if (this.#isDecided) return;
    this.#isDecided = true;
    this.#deps.reports?.add({ ...outcome, name: this.#grant.firstName, token: this.#grant.token });
  }
}
