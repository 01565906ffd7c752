/** Tracks the calls of a Caller from admission until they settle. */
import type { ErrorCode } from '../core/error-code.ts';
import { QuorateError } from '../core/quorate-error.ts';
import { MalformedMessage } from '../wire/byte-reader.ts';
import type { Request } from '../wire/request.ts';
import type { ResponseReader } from '../wire/response-reader.ts';
import type { CallerOptions } from './caller.ts';
import { Deadlines } from './deadlines.ts';
import type { PendingCall } from './pending-call.ts';
import { PendingWrites } from './pending-writes.ts';
import { canceled, waitAtMost } from './waiting.ts';

/** The maximum number of pending calls per client. */
export const WAITING_MAX = 65_536;

export class PendingCalls<Call extends PendingCall> {
  readonly writes = new PendingWrites();
  isClosing = false;
  /** The member's request size limit. A larger request could make the member end the stream that other calls share. */
  requestBytesMax = Infinity;
  readonly #options: CallerOptions;
  readonly #deadlines: Deadlines<Call>;
  #count = 0;
  #idle: PromiseWithResolvers<void> | undefined;

  constructor(options: CallerOptions, onExpired: (call: Call) => void) {
    this.#options = options;
    this.#deadlines = new Deadlines(options.clock, onExpired);
  }

  get count(): number {
    return this.#count;
  }

  /** Returns the error to reject a new call with, or undefined if the call may be sent. */
  admissionError({ body }: Request<unknown>, signal: AbortSignal | undefined): QuorateError | undefined {
    if (this.isClosing) return new QuorateError('CLOSED');
    if (signal?.aborted === true) return canceled(signal);
    if (body.length > this.requestBytesMax) {
      return new QuorateError('REQUEST_TOO_LARGE', { detail: `${body.length} bytes, at most ${this.requestBytesMax}` });
    }
    if (this.#count < WAITING_MAX) return undefined;
    return new QuorateError('TOO_MANY_WAITING', { detail: `at most ${WAITING_MAX} calls can be pending` });
  }

  /** Tracks a user's call, with its deadline and its effect on `writes`. */
  add(call: Call): void {
    this.addBackground(call);
    this.writes.begin(call);
    this.#deadlines.add(call);
  }

  /** Counts a keepalive or probe, which has no deadline and is not a user's write. */
  addBackground({ loadKind }: Call): void {
    if (loadKind !== undefined) this.#options.load.pending[loadKind] += 1;
    this.#count += 1;
  }

  /** Resolves the call with its decoded response. If that is malformed, rejects the call and returns false. */
  resolve(call: Call, reader: ResponseReader): boolean {
    let response: unknown;
    try {
      response = call.decode(reader);
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error;
      call.outcome = 'applied';
      this.reject(call, 'UNRECOGNIZED', error.message);
      return false;
    }
    this.#options.history.saw(reader.revision);
    this.#options.load.succeeded(call);
    this.#remove(call);
    this.writes.answered(call);
    call.resolve(response, reader.revision);
    return true;
  }

  reject(call: Call, code: ErrorCode, detail: string, cause?: unknown): void {
    this.#remove(call);
    this.writes.rejected(call);
    call.reject(code, detail, cause);
  }

  /** Resolves when the last pending call settles, or after `timeoutMs`. At least one call must be pending. */
  drained(timeoutMs: number): Promise<unknown> {
    this.#idle ??= Promise.withResolvers();
    return waitAtMost(this.#options.clock, timeoutMs, this.#idle.promise);
  }

  /** Cancels the deadline timer, so that it does not keep the process alive. */
  stop(): void {
    this.#deadlines.stop();
  }

  #remove(call: Call): void {
    this.#deadlines.remove(call);
    if (call.loadKind !== undefined) this.#options.load.pending[call.loadKind] -= 1;
    this.#count -= 1;
    if (this.#count === 0) this.#idle?.resolve();
  }
}
