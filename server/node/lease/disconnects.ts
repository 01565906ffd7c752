/**
 * Decides on the leader which leases expire early because their clients have disconnected (adr/0039). Lease deadlines
 * never change here, so a grace period cannot get into a checkpoint and outlive this leader.
 *
 * A disconnect notice names the last renewal of the closed stream, and counts only if no newer renewal exists. Sequence
 * numbers order the renewals that this leader has recorded. The epoch rules out newer renewals that it has not recorded:
 * a client that names the record's epoch sent its renewal after the record was created.
 *
 * A renewal that the client has sent on a pair of streams needs the notices of both.
 */
import { PAIR_MARK } from '#common/binding-epoch.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { Clock } from '../../lib/clock.js';
import type { Term } from '../../raft/types.js';
import { LIMITS } from '../limits.js';
import type { LeaseBinding } from '../ports.js';
import type { ReadWaiter } from '../read/revision-waits.js';

/** While a grace period runs, the leader confirms its quorum at this interval. */
const CONFIRM_EVERY_MS = 20;
/** At most this much time between two confirmations counts toward a grace period. A longer gap indicates a stall. */
const COUNTED_GAP_MS_MAX = 100;

export interface DisconnectsDeps {
  readonly term: Term;
  readonly clock: Clock;
  /** Requests a linearizable read (ReadIndex). Throws TOO_MANY_REQUESTS or STOPPED. */
  readonly read: (waiter: ReadWaiter) => void;
  readonly requestTimeoutMs: number;
}

interface NewestRenewal {
  readonly epoch: string;
  sequence: bigint;
  /** The number of the stream of a pair whose notice for this renewal has arrived. */
  closed?: string | undefined;
}

export class Disconnects {
  readonly #deps: DisconnectsDeps;
  /** The newest renewal of each lease whose client sends bindings. */
  readonly #newest = new Map<bigint, NewestRenewal>();
  /** The running grace periods by lease ID. `endsAt` is a value of `#servedMs`. */
  readonly #graces = new Map<bigint, { readonly disconnectedAt: number; readonly endsAt: number }>();
  readonly #due = new Map<bigint, number>();
  #epochs = 0;
  /** A clock that advances only while this leader runs and has a quorum. */
  #servedMs = 0;
  #confirmedAt = -Infinity;
  #isConfirming = false;

  constructor(deps: DisconnectsDeps) {
    this.#deps = deps;
  }

  /** The leases whose grace period is over, each with the time of its disconnect. */
  get due(): ReadonlyMap<bigint, number> {
    return this.#due;
  }

  /** Records a renewal of an existing lease, and returns the lease's epoch if the renewal has a binding. Idempotent. */
  renewed(id: bigint, binding: LeaseBinding | undefined): string | undefined {
    if (binding === undefined) {
      // An older member drops the binding, so this renewal may be the client's newest.
      if (this.#newest.size > 0) this.forget(id);
      return undefined;
    }
    let newest = this.#newest.get(id);
    if (newest === undefined) {
      this.#epochs += 1;
      newest = { epoch: `${this.#deps.term}.${this.#epochs}${PAIR_MARK}`, sequence: binding.sequence };
      this.#newest.set(id, newest);
    } else if (binding.sequence > newest.sequence) {
      newest.sequence = binding.sequence;
      newest.closed = undefined;
      this.#cancelGrace(id);
    }
    return newest.epoch;
  }

  /** Starts the lease's grace period, unless the notice is outdated or a duplicate. */
  disconnected(id: bigint, { epoch, sequence, graceMs }: LeaseBinding): void {
    const newest = this.#newest.get(id);
    if (newest === undefined || !epoch.startsWith(newest.epoch) || sequence < newest.sequence) return;
    // The notice may have overtaken its own renewal, which must not cancel the grace period when it arrives.
    this.renewed(id, { epoch, sequence, graceMs });
    const stream = epoch.slice(newest.epoch.length);
    newest.closed ??= stream;
    if (stream !== '' && stream === newest.closed) return;
    if (this.#graces.has(id) || this.#graces.size >= LIMITS.leaseGracesMax) return;
    const now = this.#deps.clock.now();
    this.#graces.set(id, { disconnectedAt: now, endsAt: this.#servedMs + this.#gapMs(now) + graceMs });
  }

  forget(id: bigint): void {
    if (this.#newest.delete(id)) this.#cancelGrace(id);
  }

  hasWork(now: number): boolean {
    return this.#graces.size > 0 && !this.#isConfirming && now >= this.#confirmedAt + CONFIRM_EVERY_MS;
  }

  /** Requests the next confirmation of the quorum, if one is due. */
  step(now: number): void {
    if (!this.hasWork(now)) return;
    const failed = (): void => {
      this.#isConfirming = false;
    };
    this.#isConfirming = true;
    try {
      this.#deps.read({ deadline: now + this.#deps.requestTimeoutMs, ready: () => this.#confirmed(), failed });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      failed();
    }
  }

  #confirmed(): void {
    const now = this.#deps.clock.now();
    this.#isConfirming = false;
    this.#servedMs += this.#gapMs(now);
    this.#confirmedAt = now;
    for (const [id, { disconnectedAt, endsAt }] of this.#graces) {
      if (endsAt > this.#servedMs) continue;
      this.#graces.delete(id);
      this.#due.set(id, disconnectedAt);
    }
  }

  #gapMs(now: number): number {
    return Math.min(now - this.#confirmedAt, COUNTED_GAP_MS_MAX);
  }

  #cancelGrace(id: bigint): void {
    this.#graces.delete(id);
    this.#due.delete(id);
  }
}
