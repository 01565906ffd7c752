/**
 * Tracks a connection's unfinished gRPC calls. HTTP/2 servers close a connection that resets many streams, so an
 * abandoned call gets a grace period to finish before it is reset.
 */

/** The methods that unary and streaming grpc-js calls have in common. */
export interface GrpcCall {
  cancel(): void;
  once(event: 'status', listener: () => void): unknown;
}

/** The grace period before an abandoned call is reset. */
const ENDING_MS = 5_000;

export class OpenCalls {
  /** Maps each unfinished call to its reset timer, which is only set once the call is abandoned. */
  readonly #calls = new Map<GrpcCall, NodeJS.Timeout | undefined>();

  add(call: GrpcCall): void {
    this.#calls.set(call, undefined);
    call.once('status', () => {
      clearTimeout(this.#calls.get(call));
      this.#calls.delete(call);
    });
  }

  /** Abandons a call and starts its grace period. Does nothing if the call has ended or was already abandoned. */
  leave(call: GrpcCall): void {
    if (!this.#calls.has(call) || this.#calls.get(call) !== undefined) return;
    this.#calls.set(call, setTimeout(() => call.cancel(), ENDING_MS).unref());
  }

  /** Cancels all calls after a delay, because grpc-js never ends a call that is canceled in its first tick. */
  reset(): void {
    setImmediate(() => {
      for (const call of [...this.#calls.keys()]) call.cancel();
    });
  }
}
