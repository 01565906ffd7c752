/**
 * Decides on the leader which leases expire early because their clients have disconnected (adr/0039). Lease deadlines
 * never change here, so a grace period cannot get into a checkpoint and outlive this leader.
 *
 * A disconnect notice names the last renewal of the closed stream, and counts only if no newer renewal exists. Sequence
 * numbers order the renewals that this leader has recorded. The epoch rules out newer renewals that it has not recorded:
 * a client that names the record's epoch sent its renewal after the record was created.
 *
 * A renewal that the client has sent on a pair of streams needs the notices of both.
 *
 * A lease with an outage grace also needs a witness: a client that stays connected, and so shows that no load balancer
 * has restarted. A balancer may close its connections one after another. The witness's connection must therefore be
 * older than the whole series of disconnects, and must respond after the series has ended.
 *
 * The client of such a lease relies on an acknowledged renewal for the grace period or `WITNESS_DELAY_MS`, whichever is
 * longer. Both start with a notice that has arrived after the renewal was sent: the arrival of the renewal cancels the
 * grace period of any older one, and the leader acknowledges no renewal while the lease's expiry is in flight.
 */
import { PAIR_MARK, WITNESS_DELAY_MS, WITNESS_MARK } from '../../../common/binding-epoch.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Term } from '../../raft/types.ts';
import { LIMITS } from '../limits.ts';
import type { LeaseView } from '../../state/lease/lease-table.ts';
import type { LeaseBinding } from '../ports.ts';
import type { ReadWaiter } from '../read/revision-waits.ts';
import type { Outages } from './outages.ts';

/** While a grace period runs, the leader confirms its quorum at this interval. */
const CONFIRM_EVERY_MS = 20;
/** At most this much time between two confirmations counts toward a grace period. A longer gap indicates a stall. */
const COUNTED_GAP_MS_MAX = 100;
/** Disconnects that are less than this far apart form a series. */
const SERIES_GAP_MS = WITNESS_DELAY_MS;
/** Only this much of a series precedes a disconnect, because a balancer may replace old connections constantly. */
const SERIES_MS_MAX = 10_000;
/** How long the leader waits for a witness, which takes two reports. The rules of the outage grace then apply. */
const WITNESS_WAIT_MS = 5_000;

export interface DisconnectsDeps {
  readonly term: Term;
  readonly clock: Clock;
  readonly leases: Pick<LeaseView, 'get'>;
  readonly outages: Pick<Outages, 'hasWitness' | 'wasDisturbed'>;
  /** Requests a linearizable read (ReadIndex). Throws TOO_MANY_REQUESTS or STOPPED. */
  readonly read: (waiter: ReadWaiter) => void;
  readonly requestTimeoutMs: number;
}

interface NewestRenewal {
  readonly epoch: string;
  readonly needsWitness: boolean;
  sequence: bigint;
  arrivedAt: number;
  /** The number of the stream of a pair whose notice for this renewal has arrived. */
  closed?: string | undefined;
}

interface Grace {
  readonly renewal: NewestRenewal;
  readonly disconnectedAt: number;
  /** The start of the series that the disconnect belongs to. */
  readonly seriesAt: number;
  /** A value of `#servedMs`. */
  readonly endsAt: number;
  /** When the grace period ended, if the lease has waited for a witness since. */
  endedAt?: number;
}

export class Disconnects {
  readonly #deps: DisconnectsDeps;
  /** The newest renewal of each lease whose client sends bindings. */
  readonly #newest = new Map<bigint, NewestRenewal>();
  /** The grace periods that are running or wait for a witness, by lease ID, oldest first. */
  readonly #graces = new Map<bigint, Grace>();
  readonly #due = new Map<bigint, number>();
  #epochs = 0;
  /** The first and the last notice of the newest series. */
  readonly #series = { firstAt: -Infinity, lastAt: -Infinity };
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
      // A renewal without a binding cannot be ordered, so it may be the client's newest.
      if (this.#newest.size > 0) this.forget(id);
      return undefined;
    }
    const { term, clock, leases } = this.#deps;
    let newest = this.#newest.get(id);
    if (newest === undefined) {
      this.#epochs += 1;
      const needsWitness = leases.get(id)?.outageGraceMs !== undefined;
      const epoch = `${term}${needsWitness ? WITNESS_MARK : '.'}${this.#epochs}${PAIR_MARK}`;
      newest = { epoch, needsWitness, sequence: binding.sequence, arrivedAt: clock.now() };
      this.#newest.set(id, newest);
    } else if (binding.sequence > newest.sequence) {
      newest.sequence = binding.sequence;
      newest.arrivedAt = clock.now();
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
    const now = this.#deps.clock.now();
    const seriesAt = this.#joinSeries(now);
    const stream = epoch.slice(newest.epoch.length);
    newest.closed ??= stream;
    if (stream !== '' && stream === newest.closed) return;
    if (this.#graces.has(id) || this.#graces.size >= LIMITS.leaseGracesMax) return;
    const endsAt = this.#servedMs + this.#gapMs(now) + graceMs;
    this.#graces.set(id, { renewal: newest, disconnectedAt: now, seriesAt, endsAt });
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
    const seriesEndsAt = this.#lastDisconnectAt() + SERIES_GAP_MS;
    const { outages } = this.#deps;
    for (const [id, grace] of this.#graces) {
      if (grace.endsAt > this.#servedMs) continue;
      if (grace.renewal.needsWitness) {
        grace.endedAt ??= now;
        const respondAfter = Math.max(grace.endedAt, seriesEndsAt);
        // After an outage, the client gets the time that its outage grace allows, even if older connections have survived.
        if (outages.wasDisturbed(grace.renewal.arrivedAt, now) || now > respondAfter + WITNESS_WAIT_MS) {
          this.#graces.delete(id);
          continue;
        }
        if (!outages.hasWitness(grace.seriesAt, respondAfter)) continue;
      }
      this.#graces.delete(id);
      this.#due.set(id, grace.disconnectedAt);
    }
  }

  /** Adds a notice to the newest series, or starts another. Returns the start of the series. */
  #joinSeries(now: number): number {
    const series = this.#series;
    if (now - series.lastAt >= SERIES_GAP_MS) series.firstAt = now;
    series.lastAt = now;
    return Math.max(series.firstAt, now - SERIES_MS_MAX);
  }

  /** Ignores the clients that have renewed since, so that one with an unstable connection delays no takeover. */
  #lastDisconnectAt(): number {
    let lastAt = -Infinity;
    for (const { disconnectedAt } of this.#graces.values()) lastAt = disconnectedAt;
    return lastAt;
  }

  #gapMs(now: number): number {
    return Math.min(now - this.#confirmedAt, COUNTED_GAP_MS_MAX);
  }

  #cancelGrace(id: bigint): void {
    this.#graces.delete(id);
    this.#due.delete(id);
  }
}
