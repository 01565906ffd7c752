/**
 * An acquire request that is sent right behind the request for its lease, which saves a round trip. The session applies
 * both in order. The response is used only after the lease has arrived, and otherwise the request is withdrawn.
 */
import type { CallOptions } from '../../calls/caller.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { type AcquireResponse, grantRelease } from '../../wire/grant-wire.ts';
import type { Request } from '../../wire/request.ts';
import { ATTEMPT_MS, isUnavailableOrBusy, withRetries } from '../runtime/retry.ts';
import type { RunningTasks } from '../supervision/running-tasks.ts';
import type { ReleaseDeps } from './release.ts';

interface EarlyDeps extends ReleaseDeps {
  readonly tasks: RunningTasks;
}

export class EarlyAcquire<Attempt extends { readonly id: string; readonly deadlineAt: number }> {
  readonly #deps: EarlyDeps;
  readonly #canceling = new AbortController();
  readonly #response: Promise<AcquireResponse>;
  #isReceived = false;
  readonly attempt: Attempt;

  constructor(deps: EarlyDeps, attempt: Attempt, request: Request<AcquireResponse>) {
    this.attempt = attempt;
    this.#deps = deps;
    const timeout = Math.min(attempt.deadlineAt - deps.clock.now(), ATTEMPT_MS);
    this.#response = deps.caller.call(request, { signal: this.#canceling.signal, timeout });
    this.#response.catch(() => undefined);
  }

  get isWithdrawn(): boolean {
    return this.#canceling.signal.aborted;
  }

  /** Returns the response on the first call, and undefined for a retry, which must send the request again. */
  receive({ signal }: CallOptions): Promise<AcquireResponse> | undefined {
    if (this.#isReceived) return undefined;
    this.#isReceived = true;
    return this.#response.finally(onAbort(signal, () => this.#canceling.abort(signal?.reason)));
  }

  /** Removes the request from the cluster, through an outage of any length. Idempotent. Rejects if that is refused. */
  async withdraw(): Promise<void> {
    this.#canceling.abort('withdrawn');
    try {
      await this.#response;
    } catch (error) {
      if (isQuorateError(error) && error.outcome === 'notApplied') return;
    }
    // A withdrawal that an outage has held up must not delay a later `close`, after which the lease ends anyway.
    const { stopSignal } = this.#deps.tasks;
    const signal = stopSignal.aborted ? undefined : stopSignal;
    await withRetries(this.#deps, { signal, retryIf: isUnavailableOrBusy }, (options) =>
      this.#deps.caller.call(grantRelease(this.attempt.id, ''), options),
    );
  }
}
