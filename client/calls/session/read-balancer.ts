/**
 * Distributes reads that any member can serve across all members, round-robin. A member only receives reads once its
 * stream is open. Streams are opened on first use, and reopened with exponential backoff after a failure.
 */
import { optionalPauseMs } from '../../core/backoff.js';
import type { Clock } from '../../lib/clock.js';
import type { Request } from '../../wire/request.js';
import type { PendingCall } from '../pending-call.js';
import { ReadStream, type ReadStreamHooks, type ReadStreamOptions } from './read-stream.js';

interface MemberSlot {
  readonly member: string;
  stream: ReadStream | undefined;
  failures: number;
  /** The end of the backoff: no stream to this member is opened before this time. */
  closedUntil: number;
}

/** Callbacks for all read streams. When a stream ends, each of its pending reads is passed to `onReturned`. */
export interface ReadBalancerHooks extends Omit<ReadStreamHooks, 'onEnd'> {
  optionsFor(member: string): ReadStreamOptions;
}

export class ReadBalancer {
  readonly #slots: readonly MemberSlot[];
  readonly #clock: Clock;
  readonly #hooks: ReadBalancerHooks;
  #nextIndex = 0;
  #isClosed = false;

  constructor(addresses: readonly string[], clock: Clock, hooks: ReadBalancerHooks) {
    this.#slots = addresses.map((member) => ({ member, stream: undefined, failures: 0, closedUntil: 0 }));
    this.#clock = clock;
    this.#hooks = hooks;
  }

  /**
   * Sends the read to the next member in round-robin order. Returns false, without sending, if that member is not
   * connected or is `main`, the member that serves the client's session stream.
   */
  take(call: PendingCall, main: string): boolean {
    this.#nextIndex = (this.#nextIndex + 1) % this.#slots.length;
    const slot = this.#slots[this.#nextIndex] as MemberSlot;
    if (slot.member === main || this.#isClosed) return false;
    if (slot.stream === undefined) this.#open(slot);
    if (slot.stream?.isOpen !== true) return false;
    slot.failures = 0;
    slot.stream.submit(call);
    return true;
  }

  /** Closes the extra streams that spread reads across members, because their client session has ended. */
  leaveAll(): void {
    for (const { stream } of this.#slots) stream?.leave();
  }

  close(): void {
    this.#isClosed = true;
    this.leaveAll();
  }

  #open(slot: MemberSlot): void {
    if (this.#clock.now() < slot.closedUntil) return;
    const options = this.#hooks.optionsFor(slot.member);
    if (!options.connections.isServed) return;
    const stream = new ReadStream(options, {
      ...this.#hooks,
      onEnd: (unanswered) => {
        if (slot.stream !== stream) return;
        slot.stream = undefined;
        slot.failures += 1;
        slot.closedUntil = this.#clock.now() + optionalPauseMs(slot.failures);
        for (const call of unanswered) this.#hooks.onReturned(call);
      },
    });
    slot.stream = stream;
  }
}

/** Returns whether any member can serve the request from its local state, so that it can be load-balanced. */
export function isLocalRead({ kind, consistency }: Request<unknown>, seen: number | undefined): boolean {
  if (kind !== 'range' || consistency === undefined || consistency === 'linearizable') return false;
  if (consistency === 'serializable' || (typeof consistency === 'object' && 'maxStalenessMs' in consistency))
    return true;
  return seen !== undefined && (consistency === 'session' || consistency.revision <= seen);
}
