/** Paces the requests for one queue of outcomes. A failed request is neither logged nor repeated. */
import type { WorkOutcome } from '../../../proto/gen/quorate/v1/report.ts';
import { OUTCOMES_MAX } from '../../../common/work-outcomes.ts';
import type { AdminRpc } from '../../admin/rpc.ts';
import type { ClientState } from '../../calls/caller.ts';
import type { Clock } from '../../lib/clock.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { REPORT_SERVICE } from '../../wire/report-wire.ts';

export interface ReportSenderDeps {
  readonly rpc: Pick<AdminRpc, 'write'>;
  readonly clock: Pick<Clock, 'setTimer' | 'defer'>;
  readonly closed: AbortSignal;
  readonly state: () => ClientState;
}

export interface OutcomeQueue {
  readonly size: () => number;
  /** Removes and returns the outcomes of one request. */
  readonly take: () => WorkOutcome[];
}

/** The minimum time between two regular requests, and the timeout of a request. */
export const REPORT_INTERVAL_MS = 3_000;
/** The pause between the requests of a backlog, which stays below the rate at which a member forwards outcomes. */
export const BACKLOG_INTERVAL_MS = 1_000;
/** The most requests per interval that `sendSoon` adds to the regular one. */
export const EARLY_REQUESTS_MAX = 4;

export class ReportSender {
  readonly #deps: ReportSenderDeps;
  readonly #queue: OutcomeQueue;
  /** True while a regular request, or the pause after it, is in progress. */
  #isBusy = false;
  /** True during the pause after a failed request. */
  #hasFailed = false;
  #earlyRequestsLeft = EARLY_REQUESTS_MAX;

  constructor(deps: ReportSenderDeps, queue: OutcomeQueue) {
    this.#deps = deps;
    this.#queue = queue;
  }

  /** Sends the first outcomes in this tick, because a process often exits after an error. Later ones share a request. */
  schedule(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#deps.clock.defer(() => this.#sendRegular());
  }

  /** Like `schedule`, but a few times per interval it does not wait for the next regular request. */
  sendSoon(): void {
    if (!this.#isBusy || this.#earlyRequestsLeft === 0) return this.schedule();
    this.#earlyRequestsLeft -= 1;
    this.sendNow();
  }

  /** Sends a request at once, unless it is likely to fail. The outcomes then wait for a regular request. */
  sendNow(): void {
    if (this.#queue.size() === 0) return;
    if (this.#hasFailed || this.#deps.state() !== 'connected') this.schedule();
    else this.#request().catch(() => undefined);
  }

  #sendRegular(): void {
    const { state, closed } = this.#deps;
    this.#hasFailed = false;
    this.#earlyRequestsLeft = EARLY_REQUESTS_MAX;
    this.#isBusy = this.#queue.size() > 0 && !closed.aborted;
    if (!this.#isBusy) return;
    // During an outage, the request would only add to the attempts to reconnect.
    if (state() !== 'connected') return this.#pause(REPORT_INTERVAL_MS);
    const hasBacklog = this.#queue.size() > OUTCOMES_MAX;
    this.#request().then(
      () => this.#pause(hasBacklog ? BACKLOG_INTERVAL_MS : REPORT_INTERVAL_MS),
      () => {
        this.#hasFailed = true;
        this.#pause(REPORT_INTERVAL_MS);
      },
    );
  }

  #request(): Promise<unknown> {
    const outcomes = this.#queue.take();
    return this.#deps.rpc.write(REPORT_SERVICE, 'report', { outcomes }, { timeout: REPORT_INTERVAL_MS });
  }

  #pause(ms: number): void {
    const { clock, closed } = this.#deps;
    if (closed.aborted) return;
    const timer = clock.setTimer(() => {
      forget();
      this.#sendRegular();
    }, ms);
    const forget = onAbort(closed, () => timer.cancel());
  }
}
