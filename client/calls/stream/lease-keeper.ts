/**
 * Keeps leases alive. Each lease has its own renewal schedule, and all share one dedicated keepalive stream. If a
 * member does not respond, the keeper fails over well before a lease can expire.
 */
import { ReconnectBackoff } from '../../core/backoff.js';
import type { LeaseId } from '../../core/ids.js';
import type { QuorateError } from '../../core/quorate-error.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import type { CallStatus, Stream } from '../../transport/transport.js';
import { readKeepAliveResponse, REBIND_ID, type Renewed } from '../../wire/lease-wire.js';
import { classifyStatus } from '../call-faults.js';
import { FormerStreams } from './former-streams.js';
import { type GrantedLease, type HeldLease, KeptLease, type LeaseEvents } from './kept-lease.js';
import type { StreamOptions } from './member-stream.js';

const METHOD = '/etcdserverpb.Lease/LeaseKeepAlive';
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
  readonly logger?: Pick<Logger, 'warn'>;
  /** Returns whether a due renewal may be sent now. If not, it is called again shortly. Default: always true. */
  readonly mayRenew?: (lease: HeldLease) => boolean;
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
  readonly #backoff: ReconnectBackoff;
  #openTimer: Timer | undefined;
  #responseTimer: Timer | undefined;
  /** When `#responseTimer` fires, or Infinity if it is not running. */
  #responseDueAt = Infinity;
  #clockCheckTimer: Timer | undefined;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    this.#backoff = new ReconnectBackoff(options.random);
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
    const { tokens, logger } = this.#options;
    const now = this.#clock.now();
    if (now < this.#nextLoginAt || tokens.metadata()['token'] === undefined) return;
    if (!this.leases.some((lease) => lease.hasBinding)) return;
    this.#nextLoginAt = now + LOGIN_INTERVAL_MS;
    tokens.refresh().catch((error: QuorateError) => {
      logger?.warn(`login failed, so a reconnect may exceed the grace of releaseOnDisconnect: ${error.message}`);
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
    const { rotation, connectionTo, tokens, identity } = this.#options;
    this.#member = rotation.current;
    const metadata = { ...tokens.metadata(), ...identity };
    const stream: Stream = connectionTo(this.#member).stream(METHOD, metadata, {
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
    this.#backoff.reset();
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
    const { code } = classifyStatus(status);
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
    return Math.min(TIMEOUT_FACTOR_MAX, 2 ** this.#backoff.failures);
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
    const pauseMs = this.#backoff.failed();
    return this.leases.some((lease) => lease.isDisconnected) ? Math.min(pauseMs, GRACE_RETRY_MS) : pauseMs;
  }

  /** Closes the stream and resets the backoff when no lease is left. */
  #becomeIdle(): void {
    this.#backoff.reset();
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
