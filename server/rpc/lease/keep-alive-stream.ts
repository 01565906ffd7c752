/**
 * Serves one LeaseKeepAlive stream: one response per request, in request order. Reading pauses while too many renewals
 * are pending, which also happens when the client does not read, so the memory per stream is bounded. Responses that
 * are ready together are written together. A stream with bound leases gets one extra response per leader change.
 */
import { renewerLabel } from '../../lib/renewer-label.ts';
import type { LeaseBinding } from '../../../proto/gen/etcd/lease.ts';
import { soon } from '../../lib/soon.ts';
import type { BoundLeases } from '../../member/bound-leases.ts';
import type { LeaseKeepAliveReply, LeaseMember } from '../../member/lease-member.ts';
import type { Caller } from '../../state/model/caller.ts';
import { wireStatusOf, type WireStatus } from '../call/errors.ts';
import type { MessageStream, StreamReader } from '../call/message-stream.ts';
import { MessageBundle } from '../framing/message-bundle.ts';
import { decodeRenewal, REBIND_REQUEST, RenewalEncoder } from './renewal-codec.ts';
import type { RequestLimiter } from '../call/request-limiter.ts';

export const renewalsPerStreamMax = 1_024;

interface Renewal {
  readonly bytes: number;
  result: LeaseKeepAliveReply | undefined;
  /** Set instead of the result if the renewal failed. */
  error: unknown;
}

export interface KeepAliveDeps {
  readonly leases: Pick<LeaseMember, 'keepAlive' | 'boundLeases'>;
  readonly caller: Caller;
  readonly limiter: RequestLimiter;
  /** Called once when the stream ends. `status` is set if the member ended it with an error. */
  readonly ended: (status: WireStatus | undefined) => void;
}

export class KeepAliveStream implements StreamReader {
  readonly #stream: MessageStream;
  readonly #deps: KeepAliveDeps;
  readonly #encoder = new RenewalEncoder();
  /** Renewals whose response has not been written, in request order. */
  readonly #waiting: Renewal[] = [];
  /** Created by the first renewal that has a binding. */
  #bound: BoundLeases | undefined;
  #needsRebind = false;
  #isFlushing = false;
  #isHalfClosed = false;
  #isBlocked = false;
  #isOver = false;
  readonly #label: string;

  constructor(stream: MessageStream, deps: KeepAliveDeps) {
    this.#stream = stream;
    this.#deps = deps;
    this.#label = renewerLabel(stream.credentials.address(), stream.credentials.clientName?.() ?? '');
  }

  halfClosed(): void {
    this.#isHalfClosed = true;
    this.#flush();
  }

  drained(): void {
    this.#isBlocked = false;
    this.#flush();
  }

  closed(): void {
    this.#finish(undefined, this.#stream.isDisconnected?.());
  }

  /** Ends the stream with an error and drops the pending renewals. */
  refuse(error: unknown): void {
    if (this.#isOver) return;
    const status = wireStatusOf(error);
    this.#finish(status);
    this.#stream.end(status);
  }

  message(bytes: Buffer): void {
    if (this.#isOver) return;
    const { limiter, leases, caller } = this.#deps;
    try {
      limiter.enter(bytes.length);
    } catch (error) {
      this.refuse(error);
      return;
    }
    const renewal: Renewal = { bytes: bytes.length, result: undefined, error: undefined };
    this.#waiting.push(renewal);
    if (this.#waiting.length >= renewalsPerStreamMax) this.#stream.pause();
    const failed = (error: unknown): void => {
      renewal.error = error;
      this.#flushSoon();
    };
    try {
      const { ID, binding } = decodeRenewal(bytes);
      leases.keepAlive(ID, { caller, address: this.#label }, binding && this.#bind(ID, binding)).then((result) => {
        renewal.result = result;
        this.#flushSoon();
      }, failed);
    } catch (error) {
      failed(error);
    }
  }

  /** Returns `binding`, or undefined if the lease cannot be bound to this stream. */
  #bind(id: bigint, binding: LeaseBinding): LeaseBinding | undefined {
    if (this.#stream.isDisconnected === undefined) return undefined;
    this.#bound ??= this.#deps.leases.boundLeases(this.#deps.caller, () => {
      this.#needsRebind = true;
      this.#flushSoon();
    });
    return this.#bound.bind(id, binding) ? binding : undefined;
  }

  /** Renewals that complete together resolve in consecutive microtasks. This flushes once, after the last of them. */
  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    soon(() => {
      this.#isFlushing = false;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#isOver || this.#isBlocked) return;
    const bundle = new MessageBundle();
    let decided = 0;
    let failure: unknown;
    for (const { bytes, result, error } of this.#waiting) {
      if (result === undefined) {
        failure = error;
        break;
      }
      this.#deps.limiter.leave(bytes);
      bundle.add(this.#encoder.encode(result));
      decided += 1;
    }
    this.#waiting.splice(0, decided);
    if (this.#needsRebind) bundle.add([REBIND_REQUEST]);
    this.#needsRebind = false;
    if (bundle.size > 0) this.#isBlocked = !this.#stream.write(bundle);
    if (failure !== undefined) this.refuse(failure);
    else if (this.#isHalfClosed && this.#waiting.length === 0) {
      this.#finish(undefined);
      this.#stream.end();
    } else if (!this.#isBlocked && this.#waiting.length < renewalsPerStreamMax / 2) this.#stream.resume();
  }

  #finish(status: WireStatus | undefined, isDisconnect = false): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#bound?.close(isDisconnect);
    for (const { bytes } of this.#waiting.splice(0)) this.#deps.limiter.leave(bytes);
    this.#deps.ended(status);
  }
}
