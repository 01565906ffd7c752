/**
 * Keeps leases alive. Each lease has its own renewal schedule, and all share one keepalive stream. During a
 * failover, renewals go to the old and the new members, and the first response counts.
 *
 * In a process that works in long synchronous slices, a response takes up to two slices, and a new connection about ten.
 * Such a process renews after every slice, and on the session, which is already open and sends all renewals in one message.
 */
import type { LeaseId } from '../../core/ids.ts';
import { momentOf } from '../../core/lease-deadline.ts';
import type { QuorateError } from '../../core/quorate-error.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import type { SessionRenewals } from '../session/keepalive.ts';
import { type GrantedLease, type HeldLease, KeptLease, type LeaseEvents } from './kept-lease.ts';
import type { StreamOptions } from './member-stream.ts';
import type { RenewalStream } from './renewal-stream.ts';
import { RenewalStreams } from './renewal-streams.ts';

/** How often to check the clocks for a suspended machine or a blocked event loop. A short TTL shortens the interval. */
const CHECK_INTERVAL_MS = 1_000;
const CHECKS_PER_TTL = 10;
/** A check that follows the previous one after more than this share of a lease's TTL shows a pause of the process. */
const PAUSE_SHARE = 1 / 8;
/** With fewer slices left, only a renewal on the session that starts now can save a lease. */
const SESSION_SLICES = 3;
const RESPONDING_STATES: ReadonlySet<string> = new Set(['serving', 'congested', 'overdue']);
/** The delay before a renewal that `mayRenew` postponed is tried again. */
const RETRY_MS = 50;
/** Shortens the backoff between two members while a grace period runs. */
const RECONNECT_RETRY_MS = 10;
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

export interface LeaseKeeperOptions extends StreamOptions {
  readonly logger?: Pick<Logger, 'warn'>;
  /** Returns whether a due renewal may be sent now. If not, it is called again shortly. Default: always true. */
  readonly mayRenew?: (lease: HeldLease) => boolean;
  readonly session?: SessionRenewals;
}

export class LeaseKeeper implements Keeper<KeptLease> {
  readonly #options: LeaseKeeperOptions;
  readonly #clock: Clock;
  readonly #leases = new Map<LeaseId, KeptLease>();
  /** The leases with `releaseOnDisconnect`. */
  readonly #bound = new Set<KeptLease>();
  readonly #streams: RenewalStreams;
  /**
   * The streams that the client has left, with the leases that may still be bound to them. They stay open until these
   * leases are renewed elsewhere, because the client must notice a break.
   */
  readonly #former = new Map<RenewalStream, Set<KeptLease>>();
  #nextLoginAt = -Infinity;
  #clockCheckTimer: Timer | undefined;
  #checkIntervalMs = Infinity;
  #checkedAt = 0;
  /** The time between the last two checks. */
  #gapMs = 0;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    this.#clock = options.clock;
    if (options.session !== undefined)
      options.session.beforeFrame = (now) => now - this.#checkedAt > this.#checkIntervalMs && this.#checkClocks();
    this.#streams = new RenewalStreams(options, {
      onOpened: (stream) => this.#onOpened(stream),
      onResponse: (stream, renewal, response) => {
        const { lease } = renewal;
        lease.answered(stream, renewal, response);
        if (!this.#bound.has(lease)) return;
        this.#leaveFormer(lease);
        this.#rebind(lease);
        if (lease.binding?.allowsPair === true) this.#streams.setSpare(true);
      },
      onRebind: () => this.#bound.forEach((lease) => this.#renew(lease)),
      onChange: () => this.#bound.forEach((lease) => this.#rebind(lease)),
      onBroken: (stream) => this.#bound.forEach((lease) => lease.streamBroke(stream)),
      onClosed: (stream) => {
        const leases = [...this.#bound].filter(({ binding }) => binding?.dependsOn(stream));
        if (leases.length === 0) stream.link.cancel();
        else this.#former.set(stream, new Set(leases));
      },
      delayMsMax: (hasLinks) => {
        if (!hasLinks && [...this.#bound].some((lease) => lease.isReconnecting)) return RECONNECT_RETRY_MS;
        return this.leases.reduce((least, lease) => Math.min(least, lease.retryMsMax), Infinity);
      },
      // The other leases share the dial of the lease that expires first.
      leaseDialAt: () => {
        let first: KeptLease | undefined;
        for (const lease of this.#leases.values())
          if (lease.deadlineAt < (first?.deadlineAt ?? Infinity)) first = lease;
        return first?.dialAt;
      },
    });
  }

  get leases(): readonly KeptLease[] {
    return [...this.#leases.values()];
  }

  keep(granted: GrantedLease, events: LeaseEvents): KeptLease {
    const ownEvents: LeaseEvents = {
      ...events,
      onRenewed: (marginMs, sent) => {
        lease.schedule(() => this.#renew(lease));
        events.onRenewed(marginMs, sent);
      },
      onLost: () => {
        this.#forget(lease);
        events.onLost();
      },
    };
    const lease: KeptLease = new KeptLease(granted, this.#clock, ownEvents);
    this.#leases.set(lease.id, lease);
    if (lease.binding !== undefined) this.#bound.add(lease);
    lease.schedule(() => this.#renew(lease));
    this.#rebind(lease);
    if (isPause(this.#clock.now() - granted.sent.now, lease)) this.#renewOnSession(lease);
    if (checkIntervalOf(lease) < this.#checkIntervalMs) this.#scheduleCheck(checkIntervalOf(lease));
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

  #forget(lease: KeptLease): void {
    this.#leases.delete(lease.id);
    this.#bound.delete(lease);
    this.#leaveFormer(lease);
    // A spare stream can cost a new connection, so it stays open for a further lease until the next clock check.
    if (this.#leases.size === 0 && lease.binding?.allowsPair !== true) this.#becomeIdle();
  }

  /** Cancels the former streams that were open only for `lease`, once it has ended or no longer depends on them. */
  #leaveFormer(lease: KeptLease): void {
    for (const [stream, leases] of this.#former) {
      if (lease.isOver || lease.binding?.dependsOn(stream) !== true) leases.delete(lease);
      if (leases.size > 0) continue;
      this.#former.delete(stream);
      stream.link.cancel();
    }
  }

  /** Renews a lease at once if it should be bound to other streams or under another epoch. */
  #rebind(lease: KeptLease): void {
    if (lease.binding?.isOutdated(this.#streams.current) === true) lease.renewLater(() => this.#renew(lease), 0);
  }

  #onOpened(stream: RenewalStream): void {
    const now = this.#clock.now();
    const isMain = this.#streams.main.includes(stream);
    for (const lease of this.#leases.values()) {
      if (lease.binding !== undefined) this.#renew(lease);
      else if (isMain && lease.isRenewing) this.#renew(lease, [stream]);
      else if (isMain && lease.dueAt <= now) this.#renew(lease);
    }
    // Without heartbeats, only a renewal can show that a further stream works.
    const needsProof = this.#streams.main.some(
      ({ link }) => link.state === 'congested' && link.heartbeat === undefined,
    );
    const [lease] = this.#leases.values();
    if (needsProof && lease !== undefined && stream.oldestPending === undefined) this.#renew(lease);
  }

  #renew(lease: KeptLease, only?: readonly RenewalStream[]): void {
    if (lease.isOver) return;
    if (this.#options.mayRenew?.(lease) === false) return lease.renewLater(() => this.#renew(lease), RETRY_MS);
    const isBound = lease.binding !== undefined;
    const streams = only ?? (isBound ? this.#streams.all : this.#streams.main);
    lease.isRenewing = true;
    // A new stream renews all leases that are due, including this one.
    if (streams.length === 0) return this.#streams.start();
    // Renewals would pile up on a stream that sends one message per slice.
    const isBusy = !isBound && isPause(this.#gapMs, lease) && streams.some((stream) => stream.oldestPending);
    if (isBusy && this.#renewOnSession(lease)) return lease.renewLater(() => this.#renew(lease), this.#checkIntervalMs);
    const renewalOn = lease.nextRenewal(isBound ? this.#streams.current : []);
    for (const stream of streams) stream.send(renewalOn(stream));
  }

  verify(lease: KeptLease): void {
    if (!lease.isRenewing) this.#renew(lease);
  }

  #scheduleCheck(intervalMs: number): void {
    this.#checkedAt = this.#clock.now();
    this.#checkIntervalMs = intervalMs;
    this.#clockCheckTimer?.cancel();
    this.#clockCheckTimer = this.#clock.setTimer(() => this.#checkClocks(), intervalMs);
  }

  #checkClocks(): void {
    this.#gapMs = this.#clock.now() - this.#checkedAt;
    const isOpening = this.#streams.current.every(({ link }) => link.state === 'opening');
    let intervalMs = CHECK_INTERVAL_MS;
    for (const lease of this.leases) {
      intervalMs = Math.min(intervalMs, checkIntervalOf(lease));
      const isBound = lease.binding !== undefined;
      if (lease.state === 'atRisk') this.verify(lease);
      else if (isPause(this.#gapMs, lease)) this.#renewAfterPause(lease);
      else if (lease.isRenewing && isOpening && !isBound) this.#renewOnSession(lease);
    }
    // A spare stream and logins only prepare for a disconnect. In a long outage, they would double the client's dials.
    const guarded = [...this.#bound].filter((lease) => !lease.isInOutageGrace);
    if (!guarded.some(({ binding }) => binding?.allowsPair)) this.#streams.setSpare(false);
    if (guarded.length > 0) this.#refreshToken();
    if (this.#leases.size === 0) this.#becomeIdle();
    else this.#scheduleCheck(intervalMs);
  }

  /** The session is the last choice for `releaseOnDisconnect`, because its renewal suspends the binding. */
  #renewAfterPause(lease: KeptLease): void {
    if (lease.binding === undefined) return void this.#renewOnSession(lease);
    const isOpen = this.#streams.current.some(({ link }) => RESPONDING_STATES.has(link.state));
    // A stream sends one message per slice, so it can renew only one lease after each.
    if (!lease.isRenewing || (isOpen && this.#bound.size === 1)) this.#renew(lease);
    else if (!isOpen || lease.remainingMs < SESSION_SLICES * this.#gapMs) this.#renewOnSession(lease);
  }

  #renewOnSession(lease: KeptLease): boolean {
    if (lease.isOver) return false;
    const renewal = { lease, sent: momentOf(this.#clock), binding: undefined };
    return this.#options.session?.send?.(lease.id, (response) => lease.answered(this, renewal, response)) === true;
  }

  /** Keeps the token valid at every member, because a grace period is too short for the logins of many clients. */
  #refreshToken(): void {
    const { tokens, logger } = this.#options;
    const now = this.#clock.now();
    if (now < this.#nextLoginAt || tokens.metadata()['token'] === undefined) return;
    this.#nextLoginAt = now + LOGIN_INTERVAL_MS;
    tokens.refresh().catch((error: QuorateError) => {
      logger?.warn(`login failed, so a reconnect may exceed the grace of releaseOnDisconnect: ${error.message}`);
      if (error.retryable) this.#nextLoginAt = this.#clock.now() + LOGIN_RETRY_MS;
    });
  }

  #becomeIdle(): void {
    this.#clockCheckTimer?.cancel();
    this.#checkIntervalMs = Infinity;
    this.#streams.stop();
  }
}

function isPause(ms: number, { ttlMs }: HeldLease): boolean {
  return ms > ttlMs * PAUSE_SHARE;
}

function checkIntervalOf({ ttlMs }: HeldLease): number {
  return Math.min(CHECK_INTERVAL_MS, ttlMs / CHECKS_PER_TTL);
}
