/** Sends the session's background requests: no-op writes that keep it from expiring, liveness probes, and renewals. */
import type { LeaseId } from '../../core/ids.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import { requestFields, serializableFreshness } from '../../wire/client-frames.ts';
import { bufferFrom } from '../../wire/bytes.ts';
import { keepAliveMessage, readKeepAliveResponse, type Renewed } from '../../wire/lease-wire.ts';
import type { Request } from '../../wire/request.ts';
import { PendingCall } from '../pending-call.ts';

const EMPTY = Buffer.alloc(0);
/** An encoded RangeRequest `{ key: '\0', count_only: true }`, the cheapest possible read. */
const PROBE_REQUEST = Buffer.from([0x0a, 1, 0, 0x48, 1]);
/** With this many background requests pending, further renewals are not sent. */
const CALLS_MAX = 256;
const ignore = (): void => undefined;

/** Connects the lease keeper with the session, which sets `send` and calls the other functions. */
export interface SessionRenewals {
  /** Sends a renewal. Returns false if the session cannot do that now. A later failure is not reported. */
  send?: (lease: LeaseId, onRenewed: (response: Renewed) => void) => boolean;
  /** Lets renewals join the next frame. A stream sends only one frame per iteration of the event loop. */
  beforeFrame?: (now: number) => void;
  /** Called before the session resumes on a cluster that lacks some of the session's acknowledged writes. */
  onRollback?: () => void;
}

export class SessionKeepalive {
  readonly #clock: Clock;
  readonly #submit: (call: PendingCall) => void;
  #timer: Timer | undefined;
  /** When the client last sent a write. Every write renews the session. */
  wroteAt = 0;
  /** The pending keepalives and probes. No user call waits for them. */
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
      // Send at most one keepalive at a time, so that they do not pile up during an outage.
      if (isQuiet && ![...this.calls].some(({ isWrite }) => isWrite)) {
        this.#send({ kind: 'put', isWrite: true, body: EMPTY, decode: ignore }, undefined, requestFields.keepSession);
      }
      this.keepSession(ttlMs);
    }, periodMs);
  }

  /** Sends a serializable read, which a live member answers immediately even without a leader. */
  probe(): void {
    this.#send({ kind: 'range', isWrite: false, body: PROBE_REQUEST, decode: ignore }, serializableFreshness);
  }

  renew(lease: LeaseId, onRenewed: (response: Renewed) => void): boolean {
    if (this.calls.size >= CALLS_MAX) return false;
    const body = bufferFrom(keepAliveMessage(lease));
    const decode: Request<void>['decode'] = ({ buffer, at, end }) =>
      onRenewed(readKeepAliveResponse(buffer.subarray(at, end)));
    this.#send({ kind: 'leaseTimeToLive', isWrite: false, body, decode }, undefined, requestFields.keepLease);
    return true;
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
