/**
 * Keeps leases alive. Each lease has its own renewal schedule, and all share one dedicated keepalive stream. If a
 * member does not respond, the keeper fails over well before a lease can expire.
 */
import { backoffMs } from '../../core/backoff.js';
import type { LeaseId } from '../../core/ids.js';
import { LeaseBinding } from '../../core/lease-binding.js';
import { LeaseDeadline, type LeaseState, type Moment } from '../../core/lease-deadline.js';
import type { QuorateError } from '../../core/quorate-error.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { CallStatus, Stream } from '../../transport/transport.js';
import { readKeepAliveResponse, keepAliveMessage, REBIND_ID, type Renewed } from '../../wire/lease-wire.js';
import { faultOf } from '../call-faults.js';
import { FormerStreams } from './former-streams.js';
import type { StreamOptions } from './member-stream.js';

const METHOD = '/etcdserverpb.Lease/LeaseKeepAlive';
/** The keeper fails over when a renewal gets no response for a sixth of the TTL, or for this long if that is less. */
const RESPONSE_MS_MAX = 2_000;
/** The response timeout doubles after each consecutive failure, up to this factor, in case all members are slow. */
const TIMEOUT_FACTOR_MAX = 4;
/** How often to compare the wall clock with the monotonic clock, to detect that the machine was suspended. */
const CHECK_INTERVAL_MS = 1_000;
/** The delay before a renewal that `mayRenew` postponed is tried again. */
const RETRY_MS = 50;
/** Replaces the backoff between two members while a grace period runs. */
const GRACE_RETRY_MS = 10;
/** The interval between the logins of a client with bound leases. Tokens last five minutes by default. */
const LOGIN_INTERVAL_MS = 4 * 60_000;
const LOGIN_RETRY_MS = 10_000;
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

/** Renews leases, either on the main thread or in a worker thread. */
export interface Keeper<Held extends HeldLease = HeldLease> {
  keep(granted: GrantedLease, events: LeaseEvents): Held;
  /** Stops renewing the lease, without revoking it. */
  release(lease: Held): void;
  /** Renews the lease now, to find out whether it survived a suspected suspend of the machine. */
  verify(lease: Held): void;
  close(): void;
}

/** `connectionTo` must return connections that are reserved for renewals, so that other traffic cannot delay them. */
export interface LeaseKeeperOptions extends StreamOptions {
  /** Returns whether a due renewal may be sent now. If not, it is called again shortly. Default: always true. */
  readonly mayRenew?: (lease: HeldLease) => boolean;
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

export class LeaseKeeper implements Keeper<KeptLease> {
  readonly #options: LeaseKeeperOptions;
  readonly #clock: Clock;
  readonly #leases = new Map<LeaseId, KeptLease>();
  #stream: Stream | undefined;
  readonly #former = new FormerStreams<KeptLease>();
  #nextLoginAt = -Infinity;
  #member = '';
  /** The connection's count of received bytes when the stream was opened. */
  #bytesAtOpen: number | undefined;
  /** The leases whose renewals have no response on the current stream. The member responds in this order. */
  #pending: KeptLease[] = [];
  #failures = 0;
  #openTimer: Timer | undefined;
  #responseTimer: Timer | undefined;
  /** When `#responseTimer` fires, or Infinity if it is not running. */
  #responseDueAt = Infinity;
  #clockCheckTimer: Timer | undefined;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    this.#clock = options.clock;
  }

  get leases(): readonly KeptLease[] {
    return [...this.#leases.values()];
  }

  keep(granted: GrantedLease, events: LeaseEvents): KeptLease {
    const ownEvents: LeaseEvents = {
      ...events,
      onRenewed: (marginMs, sent) => {
        this.#former.unbind(lease);
        this.#schedule(lease);
        events.onRenewed(marginMs, sent);
      },
      onLost: () => {
        this.#forget(lease);
        events.onLost();
      },
    };
    const lease: KeptLease = new KeptLease(granted, this.#clock, ownEvents);
    this.#leases.set(lease.id, lease);
    this.#schedule(lease);
    this.#clockCheckTimer ??= this.#clock.setTimer(() => this.#checkClocks(), CHECK_INTERVAL_MS);
    return lease;
  }

  release(lease: KeptLease): void {
    lease.stop();
    this.#forget(lease);
  }

  close(): void {
    for (const lease of this.leases) this.release(lease);
    this.#becomeIdle();
  }

  #schedule(lease: KeptLease): void {
    lease.schedule(() => this.#renew(lease));
  }

  #forget(lease: KeptLease): void {
    this.#leases.delete(lease.id);
    this.#former.unbind(lease);
    if (this.#leases.size === 0) this.#becomeIdle();
  }

  #renew(lease: KeptLease): void {
    if (lease.isOver) return;
    if (this.#options.mayRenew?.(lease) === false) return lease.renewLater(() => this.#renew(lease), RETRY_MS);
    if (this.#stream === undefined) {
      // Opening the keepalive stream renews all leases that are due, including this one.
      this.#openSoon(0);
      return;
    }
    this.#pending.push(lease);
    this.#stream.send(lease.nextRenewal());
    this.#awaitResponse(lease.responseDueAt(this.#timeoutFactor, true));
  }

  verify(lease: KeptLease): void {
    if (!lease.hasPendingRenewal) this.#renew(lease);
  }

  #checkClocks(): void {
    for (const lease of this.leases) if (lease.state === 'atRisk') this.verify(lease);
    this.#refreshToken();
    if (this.#leases.size > 0)
      this.#clockCheckTimer = this.#clock.setTimer(() => this.#checkClocks(), CHECK_INTERVAL_MS);
  }

  /** Keeps the token valid at every member, because a grace period is too short for the logins of many clients. */
  #refreshToken(): void {
    const { tokens } = this.#options;
    const now = this.#clock.now();
    if (now < this.#nextLoginAt || tokens.metadata()['token'] === undefined) return;
    if (!this.leases.some((lease) => lease.hasBinding)) return;
    this.#nextLoginAt = now + LOGIN_INTERVAL_MS;
    tokens.refresh().catch((error: QuorateError) => {
      if (error.retryable) this.#nextLoginAt = this.#clock.now() + LOGIN_RETRY_MS;
    });
  }

  #openSoon(pauseMs: number): void {
    this.#openTimer ??= this.#clock.setTimer(() => {
      this.#openTimer = undefined;
      this.#open();
    }, pauseMs);
  }

  #open(): void {
    if (this.#leases.size === 0 || this.#stream !== undefined) return;
    const { rotation, connectionTo, tokens } = this.#options;
    this.#member = rotation.current;
    const stream: Stream = connectionTo(this.#member).stream(METHOD, tokens.metadata(), {
      onMessage: (bytes) => {
        if (this.#stream === stream) this.#onResponse(bytes);
      },
      onEnd: (status) => this.#onEnd(stream, status),
    });
    this.#stream = stream;
    this.#bytesAtOpen = connectionTo(this.#member).bytesReceived;
    const now = this.#clock.now();
    for (const lease of this.#leases.values()) {
      if (lease.dueAt <= now || lease.hasBinding) this.#renew(lease);
    }
  }

  #onResponse(bytes: Uint8Array): void {
    let response: Renewed;
    try {
      response = readKeepAliveResponse(bytes);
    } catch {
      return this.#lost();
    }
    if (response.id === REBIND_ID) {
      for (const lease of this.leases) if (lease.hasBinding) this.#renew(lease);
      return;
    }
    this.#failures = 0;
    this.#pending.shift();
    this.#leases.get(response.id)?.answered(response);
  }

  #onEnd(stream: Stream, status: CallStatus): void {
    const isCurrent = stream === this.#stream;
    const bound = isCurrent ? this.#boundLeases : this.#former.ended(stream);
    // A member that ends the stream itself sends its error code, and reports no disconnect to the leader.
    if (status.quorateCode === undefined) for (const lease of bound) lease.disconnected();
    if (!isCurrent) return;
    this.#stream = undefined;
    const { code } = faultOf(status);
    const [refused] = this.#pending;
    if (code === 'PERMISSION_DENIED' && refused !== undefined) return this.#goOnWithout(refused);
    if (code !== 'INVALID_AUTH_TOKEN') return this.#lost();
    this.#leave();
    const pauseMs = this.#nextPause();
    this.#options.tokens.refresh().then(
      () => this.#openSoon(pauseMs),
      () => this.#lost(),
    );
  }

  /** Marks one lease as lost and reopens the stream, which the member ended because it denied that lease's renewal. */
  #goOnWithout(refused: KeptLease): void {
    this.#leave();
    refused.lose();
    if (this.#leases.size > 0) this.#openSoon(0);
  }

  get #boundLeases(): readonly KeptLease[] {
    return this.leases.filter((lease) => lease.mayBeBound);
  }

  get #timeoutFactor(): number {
    return Math.min(TIMEOUT_FACTOR_MAX, 2 ** this.#failures);
  }

  /** Makes the timer for overdue renewal responses fire at `dueAt`, unless it fires sooner. All leases share it. */
  #awaitResponse(dueAt: number): void {
    if (dueAt >= this.#responseDueAt) return;
    this.#responseTimer?.cancel();
    this.#responseDueAt = dueAt;
    this.#responseTimer = this.#clock.setTimer(
      () => this.#checkResponseTimeouts(),
      Math.max(0, dueAt - this.#clock.now()),
    );
  }

  #checkResponseTimeouts(): void {
    const timeoutFactor = this.#timeoutFactor;
    const isSilent = this.#options.connectionTo(this.#member).bytesReceived === this.#bytesAtOpen;
    const soonest = this.leases.reduce(
      (least, lease) => Math.min(least, lease.responseDueAt(timeoutFactor, isSilent)),
      Infinity,
    );
    this.#responseDueAt = Infinity;
    if (soonest <= this.#clock.now()) this.#lost();
    else this.#awaitResponse(soonest);
  }

  #lost(): void {
    this.#options.rotation.failed(this.#member);
    this.#leave();
    this.#openSoon(this.#nextPause());
  }

  #nextPause(): number {
    const pauseMs = this.#failures === 0 ? 0 : backoffMs(this.#failures, this.#options.random);
    this.#failures += 1;
    return this.leases.some((lease) => lease.isDisconnected) ? Math.min(pauseMs, GRACE_RETRY_MS) : pauseMs;
  }

  /** Closes the stream and resets the backoff when no lease is left. */
  #becomeIdle(): void {
    this.#failures = 0;
    this.#clockCheckTimer?.cancel();
    this.#clockCheckTimer = undefined;
    this.#leave();
  }

  #leave(): void {
    this.#responseTimer?.cancel();
    this.#responseDueAt = Infinity;
    this.#openTimer?.cancel();
    this.#openTimer = undefined;
    const stream = this.#stream;
    this.#stream = undefined;
    this.#pending = [];
    if (stream !== undefined) this.#former.add(stream, this.#boundLeases);
    for (const lease of this.#leases.values()) lease.streamLost();
  }
}

export function momentOf(clock: Clock): Moment {
  return { now: clock.now(), wall: clock.wallTime() };
}
