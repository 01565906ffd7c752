/** The client's state of one lease that a LeaseKeeper renews. */
import type { LeaseId } from '../../core/ids.js';
import { LeaseBinding } from '../../core/lease-binding.js';
import { LeaseDeadline, type LeaseState, type Moment, momentOf } from '../../core/lease-deadline.js';
import type { Clock, Timer } from '../../lib/clock.js';
import { keepAliveMessage, type Renewed } from '../../wire/lease-wire.js';

/** The keeper fails over when a renewal gets no response for a sixth of the TTL, or for this long if that is less. */
const RESPONSE_MS_MAX = 2_000;
const responseTimeoutMs = (ttlMs: number): number => Math.min(RESPONSE_MS_MAX, ttlMs / 6);

/** The current state of a lease that is being kept alive. */
export interface HeldLease {
  readonly id: LeaseId;
  readonly state: LeaseState;
  readonly remainingMs: number;
  readonly ttlMs: number;
  /** Whether the grace period of `releaseOnDisconnect` is running. */
  readonly isDisconnected: boolean;
}

/** A newly granted lease, with the data needed to compute its deadline. */
export interface GrantedLease {
  readonly id: LeaseId;
  /** The time just before the LeaseGrant request was first sent. */
  readonly sent: Moment;
  readonly ttlMs: number;
  /** The ID of the cluster that granted the lease, or '' if the response had none. */
  readonly clusterId: string;
  /** The grace period of `releaseOnDisconnect`, or undefined without that option. */
  readonly graceMs?: number | undefined;
}

export interface LeaseEvents {
  /** Called when a renewal sent at `sent` succeeds. `marginMs` is the time that the lease had left before it. */
  onRenewed(marginMs: number, sent: Moment): void;
  /** Called when two thirds of the TTL have passed without a successful renewal. */
  onRisk(remainingMs: number): void;
  /** Called after a renewal that has bound the lease to its connection, or has shown that the cluster cannot do that. */
  onBinding?(isBound: boolean): void;
  /** Called when the connection of a bound lease breaks, which starts the grace period. */
  onDisconnected?(at: Moment): void;
  /** Called once when the lease is lost. No callback follows. */
  onLost(): void;
}

/** The deadline, timers and pending renewals of one lease in a LeaseKeeper. */
export class KeptLease implements HeldLease {
  readonly id: LeaseId;
  readonly #clock: Clock;
  readonly #events: LeaseEvents;
  readonly #deadline: LeaseDeadline;
  /** The send times of the renewals that have no response on the current stream, oldest first. */
  #unanswered: Moment[] = [];
  #renewTimer: Timer | undefined;
  #lossTimer: Timer | undefined;
  #riskTimer: Timer | undefined;
  #isOver = false;
  readonly #clusterId: string;
  readonly #binding: LeaseBinding | undefined;
  /** Whether the binding needs another renewal at once. */
  #isBindingPending: boolean;

  constructor({ id, sent, ttlMs, clusterId, graceMs }: GrantedLease, clock: Clock, events: LeaseEvents) {
    this.id = id;
    this.#clusterId = clusterId;
    this.#deadline = new LeaseDeadline(sent, ttlMs, graceMs);
    this.#binding = graceMs === undefined ? undefined : new LeaseBinding(graceMs);
    this.#isBindingPending = this.hasBinding;
    this.#clock = clock;
    this.#events = events;
  }

  get state(): LeaseState {
    const state = this.#deadline.state(momentOf(this.#clock));
    // Report the loss now, even if the loss timer has not fired yet.
    if (state === 'lost') this.lose();
    return state;
  }

  get remainingMs(): number {
    return this.#deadline.remainingMs(momentOf(this.#clock));
  }

  get ttlMs(): number {
    return this.#deadline.ttlMs;
  }

  get hasBinding(): boolean {
    return this.#binding !== undefined;
  }

  /** Whether a break of the current stream may start the grace period. */
  get mayBeBound(): boolean {
    return this.#binding?.mayBeBound === true;
  }

  get isDisconnected(): boolean {
    return this.#deadline.disconnectedAt !== undefined;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** When the next renewal is due: immediately if the machine seems to have been suspended (state `atRisk`). */
  get dueAt(): number {
    return this.state === 'atRisk' ? -Infinity : this.#deadline.renewAt;
  }

  get hasPendingRenewal(): boolean {
    return this.#unanswered.length > 0;
  }

  /**
   * Returns the time at which to fail over if the oldest pending renewal still has no response, or Infinity if none is
   * pending. `timeoutFactor` multiplies the response timeout, but the extension is capped so that there is still time
   * to try another member before the lease is lost. In a grace period, a member that has sent nothing (`isSilent`) gets
   * only half of that period. Any other member is probably waiting for an election, which a failover would not speed up.
   */
  responseDueAt(timeoutFactor: number, isSilent: boolean): number {
    const oldest = this.#unanswered[0];
    if (oldest === undefined) return Infinity;
    const waitMs = responseTimeoutMs(this.ttlMs);
    if (this.isDisconnected && isSilent) return oldest.now + Math.min(waitMs, (this.#binding?.graceMs ?? Infinity) / 2);
    const latest = this.#deadline.lostAt - waitMs;
    return Math.max(oldest.now + waitMs, Math.min(oldest.now + timeoutFactor * waitMs, latest));
  }

  schedule(renew: () => void): void {
    const now = this.#clock.now();
    this.#renewTimer?.cancel();
    this.#lossTimer?.cancel();
    this.#riskTimer?.cancel();
    const renewAt = this.#isBindingPending ? now : this.#deadline.renewAt;
    this.#renewTimer = this.#clock.setTimer(renew, Math.max(0, renewAt - now));
    this.#awaitLoss();
    const riskAt = this.#deadline.renewAt + this.#deadline.ttlMs / 3;
    this.#riskTimer = this.#clock.setTimer(() => this.#events.onRisk(this.remainingMs), Math.max(0, riskAt - now));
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

  /** Returns the request for a renewal that is sent now. */
  nextRenewal(): Uint8Array {
    this.#unanswered.push(momentOf(this.#clock));
    return keepAliveMessage(this.id, this.#binding?.next());
  }

  /** Starts the grace period, because the stream to which the lease was bound has broken. */
  disconnected(): void {
    if (this.#isOver) return;
    const at = momentOf(this.#clock);
    this.#deadline.disconnectedAt = at;
    this.#lossTimer?.cancel();
    this.#awaitLoss();
    this.#events.onDisconnected?.(at);
  }

  /** Forgets the pending renewals, because their stream has ended. */
  streamLost(): void {
    this.#unanswered = [];
    this.#binding?.streamLost();
  }

  /**
   * Handles a renewal response. The lease's deadline is counted from the send time of the oldest unanswered renewal.
   * That is safe: if the response belongs to a later renewal, the deadline is only too early.
   */
  answered({ ttlMs, clusterId, epoch }: Omit<Renewed, 'id'>): void {
    const sent = this.#unanswered.shift();
    if (sent === undefined || this.#isOver) return;
    // A different cluster ID means a restored or different cluster. The lease may exist there, but without the locks
    // and keys attached to it after the backup, so treat it as lost.
    const isElsewhere = this.#clusterId !== '' && clusterId !== '' && clusterId !== this.#clusterId;
    if (ttlMs === 0 || isElsewhere) return this.lose();
    const marginMs = this.remainingMs;
    this.#deadline.renewed(sent, ttlMs);
    // A response after the end of the grace period must not be reported as a renewal.
    if (this.isDisconnected && this.state === 'lost') return;
    this.#deadline.disconnectedAt = undefined;
    const binding = this.#binding?.answered(epoch);
    this.#isBindingPending = binding === 'pending';
    this.#events.onRenewed(marginMs, sent);
    if (binding !== undefined && binding !== 'pending') this.#events.onBinding?.(binding === 'bound');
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
