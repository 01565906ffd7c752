/** The Caller of `createClient`. It holds calls until the first connection is open, and then forwards them in order. */
import { deadlineAfter } from '../core/numbers.ts';
import { QuorateError, unsupportedByEtcd } from '../core/quorate-error.ts';
import type { Timer } from '../lib/clock.ts';
import { onAbort } from '../lib/on-abort.ts';
import type { Request } from '../wire/request.ts';
import type { CallerOptions, CallOptions, ClientCaller, ClientState, Writes } from './caller.ts';
import type { ConnectionManager } from './failover/connection-manager.ts';
import { WAITING_MAX } from './pending-calls.ts';
import { canceled, waitAtMost } from './waiting.ts';

type DeferredOptions = Pick<CallerOptions, 'clock' | 'timeoutMs' | 'rotation' | 'stats'> & {
  readonly connections: Pick<ConnectionManager, 'needBy'>;
};

/** A call that waits for the first connection. Both methods end the wait. */
interface HeldCall {
  readonly request: Request<unknown>;
  /** Resolves when the call has settled. Never rejects. */
  send(caller: ClientCaller): Promise<void>;
  reject(error: QuorateError): void;
}

export class DeferredCaller implements ClientCaller, Writes {
  /** Includes the held writes. One that fails was never sent, so the other parts of `Writes` can ignore it. */
  begun = 0;
  readonly #options: DeferredOptions;
  readonly #held = new Set<HeldCall>();
  /** Resolves when the first attempt to connect has failed, or the held calls are sent. */
  readonly #attempted = Promise.withResolvers<void>();
  #caller: ClientCaller | undefined;
  #isExactlyOnce = true;
  /** Why the latest attempt to connect failed. */
  #failure: QuorateError | undefined;
  #isRefused = false;
  #isClosing = false;
  #isClosed = false;

  constructor(options: DeferredOptions) {
    this.#options = options;
  }

  get state(): ClientState {
    return this.#caller === undefined ? 'connecting' : (this.#caller.state ?? 'connected');
  }

  get lastFailure(): string | undefined {
    if (this.#caller !== undefined) return this.#caller.lastFailure;
    const reason = this.#isRefused ? this.#failure?.message : this.#failure?.detail;
    return `the client has not connected yet: ${reason || this.#options.rotation.failureSummary}`;
  }

  /** True until the cluster turns out to be etcd. */
  get isExactlyOnce(): boolean {
    return this.#isExactlyOnce;
  }

  get writes(): Writes {
    return this;
  }

  get unknownOutcomes(): number {
    return this.#caller?.writes.unknownOutcomes ?? 0;
  }

  settled(): Promise<void> | undefined {
    return this.#caller?.writes.settled();
  }

  call<Result>(request: Request<Result>, options: CallOptions): Promise<Result> {
    if (request.isWrite) this.begun += 1;
    if (this.#caller !== undefined) return this.#caller.call(request, options);
    const refusal = this.#admissionError(options.signal);
    return refusal === undefined ? this.#hold(request, options) : Promise.reject(refusal);
  }

  /** Records a failed attempt to connect. After a refusal, such as a wrong password, calls fail instead of waiting. */
  failed(error: QuorateError, isRefusal: boolean): void {
    this.#failure = error;
    this.#isRefused = isRefusal;
    this.#attempted.resolve();
    if (isRefusal) for (const call of this.#held) call.reject(copyOf(error));
  }

  /** Sends the held calls and all later calls through `caller`. On Quorate, the held calls are sent synchronously. */
  async open(caller: ClientCaller, isExactlyOnce: boolean): Promise<void> {
    if (this.#isClosed) return caller.close(0);
    this.#caller = caller;
    this.#isExactlyOnce = isExactlyOnce;
    for (const call of this.#held) {
      const { extension, kind } = call.request;
      if (isExactlyOnce) void call.send(caller);
      else if (extension !== undefined) call.reject(unsupportedByEtcd(extension));
      // etcd does not order concurrent calls, and a write with a `ttl` follows the grant of its lease.
      else if (kind === 'leaseGrant') await call.send(caller);
      else void call.send(caller);
    }
    this.#attempted.resolve();
  }

  /** Held calls wait only for the first attempt to connect, so that an unreachable cluster does not delay a shutdown. */
  async close(timeoutMs: number): Promise<void> {
    const { clock } = this.#options;
    const deadlineAt = clock.now() + timeoutMs;
    this.#isClosing = true;
    if (this.#held.size > 0) await waitAtMost(clock, timeoutMs, this.#attempted.promise);
    this.#isClosed = true;
    const detail = 'the client was closed before the call was sent';
    for (const call of this.#held) call.reject(new QuorateError('CLOSED', { detail }));
    await this.#caller?.close(Math.max(0, deadlineAt - clock.now()));
  }

  count(): void {
    if (this.#caller === undefined) this.#options.stats.waiting = this.#held.size;
    else this.#caller.count();
  }

  #admissionError(signal: AbortSignal | undefined): QuorateError | undefined {
    if (this.#isClosing) return new QuorateError('CLOSED');
    if (signal?.aborted === true) return canceled(signal);
    if (this.#isRefused && this.#failure !== undefined) return copyOf(this.#failure);
    if (this.#held.size < WAITING_MAX) return undefined;
    return new QuorateError('TOO_MANY_WAITING', { detail: `at most ${WAITING_MAX} calls can be pending` });
  }

  #hold<Result>(request: Request<Result>, { signal, timeout = this.#options.timeoutMs }: CallOptions): Promise<Result> {
    const { clock } = this.#options;
    return new Promise((resolve, reject) => {
      const deadlineAt = deadlineAfter(clock.now(), timeout);
      const forget = onAbort(signal, () => call.reject(canceled(signal as AbortSignal)));
      const timer: Timer | undefined =
        timeout === Infinity ? undefined : clock.setTimer(() => call.reject(this.#late()), Math.max(0, timeout));
      const leave = (): void => {
        this.#held.delete(call);
        timer?.cancel();
        forget();
      };
      const call: HeldCall = {
        request,
        send(caller) {
          leave();
          return caller.call(request, { signal, timeout: deadlineAt - clock.now() }).then(resolve, reject);
        },
        reject(error) {
          leave();
          reject(error);
        },
      };
      this.#held.add(call);
      this.#options.connections.needBy(deadlineAt);
    });
  }

  #late(): QuorateError {
    const detail = this.lastFailure;
    return new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', retryable: true, detail });
  }
}

/** Each call gets its own error object, because applications and tracers add properties to errors. */
function copyOf({ code, detail, retryable, member }: QuorateError): QuorateError {
  return new QuorateError(code, { detail, retryable, member, outcome: 'notApplied' });
}
