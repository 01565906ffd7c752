/** What is asked of a member for the asking's sake: that the session lives on, and whether anybody is there. */
import type { Clock, Timer } from '../../lib/clock.js';
import { requestFields, serializableFreshness } from '../../wire/client-frames.js';
import type { Request } from '../../wire/request.js';
import { PendingCall } from '../pending-call.js';

const EMPTY = Buffer.alloc(0);
/** A RangeRequest of one key, of which only the count is wanted: { key: '\0', count_only: true }. */
const PROBE_REQUEST = Buffer.from([0x0a, 1, 0, 0x48, 1]);
const ignore = (): void => undefined;

export class SessionKeepalive {
  readonly #clock: Clock;
  readonly #submit: (call: PendingCall) => void;
  #timer: Timer | undefined;
  /** When anything was written: a session lives by its writes. */
  wroteAt = 0;
  /** What was asked and has not ended. Nobody else waits for it. */
  readonly calls = new Set<PendingCall>();

  constructor(clock: Clock, submit: (call: PendingCall) => void) {
    this.#clock = clock;
    this.#submit = submit;
  }

  keepSession(ttlMs: number): void {
    this.stop();
    const periodMs = ttlMs / 3;
    this.#timer = this.#clock.setTimer(() => {
      const isQuiet = this.#clock.now() - this.wroteAt >= periodMs / 2;
      // In an outage the one that waits says as much as many.
      if (isQuiet && ![...this.calls].some(({ isWrite }) => isWrite)) {
        const request = { kind: 'put', isWrite: true, consistency: undefined, body: EMPTY, decode: ignore } as const;
        this.#send(request, undefined, requestFields.keepSession);
      }
      this.keepSession(ttlMs);
    }, periodMs);
  }

  /** A member that answers at all answers this at once. */
  probe(): void {
    const request = {
      kind: 'range',
      isWrite: false,
      consistency: 'serializable',
      body: PROBE_REQUEST,
      decode: ignore,
    } as const;
    this.#send(request, serializableFreshness);
  }

  #send(request: Request<unknown>, freshness: Buffer | undefined, field?: number): void {
    const forget = (): void => void this.calls.delete(call);
    const call: PendingCall = new PendingCall(request, freshness, forget, forget, field);
    this.calls.add(call);
    this.#submit(call);
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
