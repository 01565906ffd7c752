/**
 * An AbortSignal for one internal call. On Node.js 20, an AbortController costs six times as much CPU time.
 * Never pass it to the application: `AbortSignal.any` needs a native signal.
 */
export class CallSignal extends EventTarget implements AbortSignal {
  aborted = false;
  reason: unknown;
  readonly onabort = null;

  abort(reason: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    this.dispatchEvent(new Event('abort'));
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason;
  }
}
