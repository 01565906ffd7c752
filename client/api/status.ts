/** Delivers a client's connection and lease events to the iterators of `client.status()`. */
import { checkCapacity } from '../core/capacity.ts';
import type { LeaseId } from '../core/ids.ts';
import type { QuorateError } from '../core/quorate-error.ts';
import type { HistoryChange } from '../calls/history.ts';
import { onAbort } from '../lib/on-abort.ts';
import { closableIterator } from './closable-iterator.ts';

/** A connection or lease event from `client.status()`, for monitoring. */
export type Status =
  /** An attempt of a client from `createClient` to open its first connection has failed. The client keeps trying. */
  | { readonly kind: 'connectFailed'; readonly error: QuorateError }
  /** The client has opened a session stream to `member`. */
  | { readonly kind: 'connected'; readonly member: string }
  /**
   * The connection to `member` broke or was abandoned, and the client is failing over. During an outage, every failed
   * attempt of the session stream and of each watch or observe stream emits this event, up to several per second.
   */
  | { readonly kind: 'reconnecting'; readonly member: string; readonly reason: string }
  /** The Raft leader changed. `leader` is its client address, or undefined if no leader is known. */
  | { readonly kind: 'leaderChanged'; readonly leader: string | undefined; readonly term: number }
  /** The session expired and the client began a new one. Writes that were in flight have an unknown outcome. */
  | { readonly kind: 'sessionExpired' }
  /**
   * The cluster's history was replaced: a backup was restored, the members restarted on empty disks, or this is another
   * cluster. Watches resync. `seenRevision` is the highest revision this client saw, `revision` the current one.
   */
  | HistoryChange
  /** Two thirds of the lease's TTL passed without a keepalive response. */
  | {
      readonly kind: 'leaseAtRisk';
      readonly lease: LeaseId;
      readonly remainingMs: number;
      readonly isDisconnected?: true;
      /** The lease's `outageGrace`, which starts after `remainingMs`. */
      readonly outageGraceMs?: number;
    }
  /** A lease of this client expired or was revoked elsewhere. */
  | { readonly kind: 'leaseLost'; readonly lease: LeaseId }
  /** The consumer was too slow, and `count` events were dropped before the next one. */
  | { readonly kind: 'missed'; readonly count: number }
  /** The client has closed. This is the last event. */
  | { readonly kind: 'closed' };

/** The maximum number of events buffered per listener. Beyond it, the oldest event is dropped. */
const WAITING_MAX = 256;

export class StatusEmitter {
  readonly #listeners = new Set<Listener>();
  #isClosed = false;

  emit(status: Status): void {
    for (const listener of this.#listeners) listener.emit(status);
  }

  /** Emits `closed` and ends all iterators. */
  close(): void {
    if (this.#isClosed) return;
    this.emit({ kind: 'closed' });
    this.#isClosed = true;
    for (const listener of this.#listeners) listener.end();
  }

  /** Returns an iterator over future events. It ends immediately if the client is already closed. */
  listen(signal: AbortSignal | undefined): AsyncIterableIterator<Status> {
    checkCapacity('status iterators per client', this.#listeners.size);
    const listener = new Listener();
    if (this.#isClosed) listener.end();
    else this.#listeners.add(listener);
    const leave = (): void => {
      this.#listeners.delete(listener);
      listener.end();
    };
    const forget = onAbort(signal, leave);
    const end = (): void => {
      forget();
      leave();
    };
    return closableIterator(readEvents(listener, end), end);
  }
}

async function* readEvents(listener: Listener, end: () => void): AsyncGenerator<Status, void, undefined> {
  try {
    for (let next = await listener.next(); next !== undefined; next = await listener.next()) yield next;
  } finally {
    end();
  }
}

class Listener {
  #waiting: Status[] = [];
  #missed = 0;
  #isOver = false;
  #wake: (() => void) | undefined;

  emit(status: Status): void {
    if (this.#waiting.length >= WAITING_MAX) {
      this.#waiting.shift();
      this.#missed += 1;
    }
    this.#waiting.push(status);
    this.#wake?.();
  }

  end(): void {
    this.#isOver = true;
    this.#wake?.();
  }

  async next(): Promise<Status | undefined> {
    while (this.#waiting.length === 0 && !this.#isOver) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#missed > 0) {
      const count = this.#missed;
      this.#missed = 0;
      return { kind: 'missed', count };
    }
    return this.#waiting.shift();
  }
}
