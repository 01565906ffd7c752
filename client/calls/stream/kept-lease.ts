/** The client's state of one lease that a LeaseKeeper renews. */
import { freshDialAt } from '../../core/dial-deadlines.ts';
import type { LeaseId } from '../../core/ids.ts';
import { type BindingFields, LeaseBinding } from '../../core/lease-binding.ts';
import { LeaseDeadline, type LeaseState, type Moment, momentOf } from '../../core/lease-deadline.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import type { Renewed } from '../../wire/lease-wire.ts';

/** A renewal is overdue after a sixth of the TTL, or after this long if that is less. */
const RESPONSE_MS_MAX = 2_000;
/** If all members are slow, a renewal may take this many times as long as the last one, up to twice the usual limit. */
const SLOW_RESPONSE_FACTOR = 1.5;

/** One renewal on one stream. */
export interface Renewal {
  readonly lease: KeptLease;
  readonly sent: Moment;
  readonly binding: BindingFields | undefined;
}

/** The current state of a lease that is being kept alive. */
export interface HeldLease {
  readonly id: LeaseId;
  readonly state: LeaseState;
  /** See `LeaseDeadline.confirmedMs`. */
  readonly confirmedMs: number;
  /** See `LeaseDeadline.remainingMs`. */
  readonly remainingMs: number;
  readonly ttlMs: number;
  /** Whether the grace period of `releaseOnDisconnect` has started, and no renewal has succeeded since. */
  readonly isDisconnected: boolean;
  /** How many renewals have succeeded only after the TTL or the grace period of a disconnect. */
  readonly lapses: number;
}

/** A newly granted lease, with the data needed to compute its deadline. */
export interface GrantedLease {
  readonly id: LeaseId;
  /** The time just before the LeaseGrant request was first sent. */
  readonly sent: Moment;
  readonly ttlMs: number;
  /** The grace period of `releaseOnDisconnect`, or undefined without that option. */
  readonly reconnectMs?: number | undefined;
  readonly outageGraceMs?: number | undefined;
}

export interface LeaseEvents {
  /** Called when a renewal sent at `sent` succeeds. `marginMs` is the time that the lease had left before it. */
  onRenewed(marginMs: number, sent: Moment): void;
  /** Called at `LeaseDeadline.warnAt`, unless a renewal has succeeded. */
  onRisk(remainingMs: number): void;
  /** Called after a renewal that has bound the lease to its connection, or has shown that the cluster cannot do that. */
  onBinding?(isBound: boolean): void;
  /** Called when the connection of a bound lease breaks, which starts the grace period. */
  onDisconnected?(at: Moment): void;
  /** Called once when the lease is lost. No callback follows. */
  onLost(): void;
}

/** The deadline, timers and binding of one lease in a LeaseKeeper. */
export class KeptLease implements HeldLease {
  readonly id: LeaseId;
  readonly hasOutageGrace: boolean;
  readonly #clock: Clock;
  readonly #events: LeaseEvents;
  readonly #deadline: LeaseDeadline;
  /** True from the time that a renewal is due until one succeeds. */
  isRenewing = false;
  lapses = 0;
  /** When the newest acknowledged renewal was sent, and how long it took. */
  #acknowledged: Moment;
  #responseMs = 0;
  #renewTimer: Timer | undefined;
  #lossTimer: Timer | undefined;
  #riskTimer: Timer | undefined;
  #isOver = false;
  /** Undefined without `releaseOnDisconnect`. */
  readonly binding: LeaseBinding<object> | undefined;

  constructor({ id, sent, ttlMs, reconnectMs, outageGraceMs }: GrantedLease, clock: Clock, events: LeaseEvents) {
    this.id = id;
    this.hasOutageGrace = outageGraceMs !== undefined;
    this.#deadline = new LeaseDeadline(sent, ttlMs, reconnectMs, outageGraceMs);
    this.binding = reconnectMs === undefined ? undefined : new LeaseBinding(reconnectMs, this.hasOutageGrace);
    this.#acknowledged = sent;
    this.#clock = clock;
    this.#events = events;
  }

  get state(): LeaseState {
    const state = this.#deadline.state(momentOf(this.#clock));
    // Report the loss now, even if the loss timer has not fired yet.
    if (state === 'lost') this.lose();
    return state;
  }

  get confirmedMs(): number {
    return this.#deadline.confirmedMs(momentOf(this.#clock));
  }

  get remainingMs(): number {
    return this.#deadline.remainingMs(momentOf(this.#clock));
  }

  get ttlMs(): number {
    return this.#deadline.ttlMs;
  }

  get isDisconnected(): boolean {
    return this.#deadline.disconnectedAt !== undefined;
  }

  /** Whether the grace period of a disconnect is running. An outage grace may follow, which is too long for fast retries. */
  get isReconnecting(): boolean {
    return this.isDisconnected && !this.isInOutageGrace;
  }

  get isInOutageGrace(): boolean {
    return this.hasOutageGrace && this.#clock.now() >= this.#deadline.expiresAt;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** When the next renewal is due: immediately in the state `atRisk`. */
  get dueAt(): number {
    return this.state === 'atRisk' ? -Infinity : this.#deadline.renewAt;
  }

  /** How long a renewal may take before the client also sends it to another member. */
  get responseTimeoutMs(): number {
    const usualMs = Math.min(RESPONSE_MS_MAX, this.ttlMs / 6);
    return Math.min(2 * usualMs, Math.max(usualMs, SLOW_RESPONSE_FACTOR * this.#responseMs));
  }

  /** The longest delay between two new streams that leaves this lease several tries. Infinity unless it is overdue. */
  get retryMsMax(): number {
    const overdueRetryMs = this.ttlMs / 12;
    if (this.isReconnecting && this.binding !== undefined)
      return Math.min(overdueRetryMs, this.binding.reconnectMs / 3);
    if (this.isDisconnected) return overdueRetryMs;
    // Timers of Node.js can fire a millisecond early.
    const isOverdue = this.#clock.now() + 2 >= this.#deadline.renewAt + this.responseTimeoutMs;
    return isOverdue ? overdueRetryMs : Infinity;
  }

  /** The next deadline. An outage grace has one per TTL, because the leader waits that long for returning clients. */
  get deadlineAt(): number {
    const { expiresAt, ttlEndsAt, lostAt, ttlMs } = this.#deadline;
    if (!this.isInOutageGrace) return Math.min(lostAt, expiresAt);
    return Math.min(lostAt, ttlEndsAt + ttlMs * Math.ceil((this.#clock.now() - ttlEndsAt) / ttlMs));
  }

  /** When the lease needs a fresh connection, if no stream has renewed it by then. */
  get dialAt(): number {
    const { disconnectedAt, expiresAt, ttlEndsAt } = this.#deadline;
    if (this.isReconnecting && disconnectedAt !== undefined)
      return freshDialAt(this.deadlineAt, expiresAt - disconnectedAt.now);
    return freshDialAt(this.deadlineAt, ttlEndsAt - this.#acknowledged.now);
  }

  /** Starts the timers after a grant or a renewal. */
  schedule(renew: () => void): void {
    const now = this.#clock.now();
    this.#renewTimer?.cancel();
    this.#lossTimer?.cancel();
    this.#riskTimer?.cancel();
    this.#renewTimer = this.#clock.setTimer(renew, Math.max(0, this.#deadline.renewAt - now));
    this.#awaitLoss();
    const { warnAt } = this.#deadline;
    this.#riskTimer = this.#clock.setTimer(() => this.#events.onRisk(this.confirmedMs), Math.max(0, warnAt - now));
  }

  renewLater(renew: () => void, pauseMs: number): void {
    this.#renewTimer?.cancel();
    this.#renewTimer = this.#clock.setTimer(renew, pauseMs);
  }

  /** Starts the timer that reports the lease as lost at its deadline. It restarts if it fires slightly early. */
  #awaitLoss(): void {
    const leftMs = Math.max(1, this.#deadline.lostAt - this.#clock.now());
    this.#lossTimer = this.#clock.setTimer(() => {
      if (this.state !== 'lost') this.#awaitLoss();
    }, leftMs);
  }

  /** Starts a renewal, and returns a function that gives it for each stream. A bound lease is bound to `current`. */
  nextRenewal(current: readonly object[]): (stream: object) => Renewal {
    this.#renewTimer?.cancel();
    const sent = momentOf(this.#clock);
    const bindingOn = this.binding?.next(current);
    return (stream) => ({ lease: this, sent, binding: bindingOn?.(stream) });
  }

  /** Starts the grace period if `stream` was the last intact stream to which the lease may be bound. */
  streamBroke(stream: object): void {
    this.binding?.broke(stream);
    if (this.#isOver || this.isDisconnected || this.binding?.isBroken !== true) return;
    const at = momentOf(this.#clock);
    this.#deadline.disconnectedAt = at;
    this.#lossTimer?.cancel();
    this.#awaitLoss();
    this.#events.onDisconnected?.(at);
  }

  /** Handles the response to a renewal. Of the responses on several streams, the first extends the deadline. */
  answered(stream: object, { sent, binding }: Renewal, { ttlMs, epoch }: Renewed): void {
    if (this.#isOver) return;
    if (ttlMs === 0) return this.lose();
    const marginMs = this.remainingMs;
    this.#deadline.renewed(sent, ttlMs);
    // A response after the end of the grace period must not be reported as a renewal.
    if (this.isDisconnected && this.state === 'lost') return;
    const state = binding && this.binding?.answered(stream, binding.sequence, epoch);
    // Only a renewal that is newer than those on the broken streams ends the grace period.
    if (this.binding?.isBroken === true) {
      // An older renewal can still end a lapse of the TTL, after which the lease's locks need a confirmation.
      if (marginMs === 0 && this.remainingMs > 0) this.lapses += 1;
      return;
    }
    if (this.isDisconnected || (sent !== this.#acknowledged && sent.now >= this.#acknowledged.now)) {
      this.#deadline.disconnectedAt = undefined;
      this.isRenewing = false;
      if (marginMs === 0) this.lapses += 1;
      this.#acknowledged = sent;
      this.#responseMs = this.#clock.now() - sent.now;
      this.#events.onRenewed(marginMs, sent);
    }
    if (state !== undefined && state !== 'pending') this.#events.onBinding?.(state === 'bound');
  }

  lose(): void {
    this.#deadline.end();
    if (this.#isOver) return;
    this.stop();
    this.#events.onLost();
  }

  /** Cancels the lease's timers permanently, without reporting a loss. */
  stop(): void {
    this.#isOver = true;
    this.#renewTimer?.cancel();
    this.#lossTimer?.cancel();
    this.#riskTimer?.cancel();
  }
}
