/**
 * Keeps leases alive: each is renewed on its own schedule, over one stream that all of them share and that nothing else
 * uses. A member that does not answer is left long before any lease is in danger.
 */
import { backoffMs } from '../../core/backoff.js';
import type { LeaseId } from '../../core/ids.js';
import { LeaseDeadline, type LeaseState, type Moment } from '../../core/lease-deadline.js';
import type { StreamRotation } from '../../core/stream-rotation.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Random } from '../../lib/random.js';
import type { CallStatus, Connection, Stream } from '../../transport/transport.js';
import { readKeepAliveResponse, keepAliveMessage, type Renewed } from '../../wire/lease-wire.js';
import { faultOf } from '../call-faults.js';
import type { Tokens } from '../unary-caller.js';

const METHOD = '/etcdserverpb.Lease/LeaseKeepAlive';
/** A renewal that is not answered for a sixth of the ttl, at most so long, is sent to another member. */
const RESPONSE_MS_MAX = 2_000;
/** Where one member after the other is that late, all of them are slow: each next one gets twice as long, up to four times. */
const TIMEOUT_FACTOR_MAX = 4;
/** How often the clocks are compared: the machine may have slept, which no timer tells. */
const CHECK_INTERVAL_MS = 1_000;
/** When a renewal was held back, until it is looked at again. */
const RETRY_MS = 50;
const responseTimeoutMs = (ttlMs: number): number => Math.min(RESPONSE_MS_MAX, ttlMs / 6);

/** A lease that is kept alive. */
export interface HeldLease {
  readonly id: LeaseId;
  readonly state: LeaseState;
  readonly remainingMs: number;
  readonly ttlMs: number;
}

/** A lease as it was granted. */
export interface GrantedLease {
  readonly id: LeaseId;
  /** Just before the grant was asked for. */
  readonly sent: Moment;
  readonly ttlMs: number;
  /** Of the cluster that has granted it; '': its member does not say. */
  readonly clusterId: string;
}

/** What keeps leases alive, wherever it runs. */
export interface Keeper<Held extends HeldLease = HeldLease> {
  keep(granted: GrantedLease, events: LeaseEvents): Held;
  /** The lease is renewed no more. */
  release(lease: Held): void;
  /** The wall clock says that the machine may have slept: only a renewal tells. */
  verify(lease: Held): void;
  close(): void;
}

export interface LeaseKeeperOptions {
  readonly rotation: StreamRotation;
  /** To connections that carry nothing but renewals. */
  readonly connectionTo: (address: string) => Connection;
  readonly tokens: Tokens;
  readonly clock: Clock;
  readonly random: Random;
  /** Whether a renewal that is due may be sent now; it is asked again a little later. Default: always. */
  readonly mayRenew?: (lease: HeldLease) => boolean;
}

export interface LeaseEvents {
  /** A renewal that was sent at `sent` was answered, when so much was left of the time before it. */
  onRenewed(marginMs: number, sent: Moment): void;
  /** Two thirds of the ttl have passed without an answer, or the machine may have slept. */
  onRisk(remainingMs: number): void;
  /** Once, and the last thing. */
  onLost(): void;
}

/** One lease as its keeper sees it. */
export class KeptLease implements HeldLease {
  readonly id: LeaseId;
  readonly #clock: Clock;
  readonly #events: LeaseEvents;
  readonly #deadline: LeaseDeadline;
  /** When the renewals were sent that the present stream has not answered, in order. */
  #unanswered: Moment[] = [];
  #renewTimer: Timer | undefined;
  #lossTimer: Timer | undefined;
  #riskTimer: Timer | undefined;
  #isOver = false;
  readonly #clusterId: string;

  constructor({ id, sent, ttlMs, clusterId }: GrantedLease, clock: Clock, events: LeaseEvents) {
    this.id = id;
    this.#clusterId = clusterId;
    this.#deadline = new LeaseDeadline(sent, ttlMs);
    this.#clock = clock;
    this.#events = events;
  }

  get state(): LeaseState {
    const state = this.#deadline.state(momentOf(this.#clock));
    // Whoever looks first finds out, also before the timer can run.
    if (state === 'lost') this.lose();
    return state;
  }

  get remainingMs(): number {
    return this.#deadline.remainingMs(momentOf(this.#clock));
  }

  get ttlMs(): number {
    return this.#deadline.ttlMs;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** When the next renewal is to be sent. */
  get dueAt(): number {
    return this.state === 'atRisk' ? -Infinity : this.#deadline.renewAt;
  }

  get hasPendingRenewal(): boolean {
    return this.#unanswered.length > 0;
  }

  /**
   * By when the oldest renewal under way must be answered, or the member is left. Another one can still be asked then, however patient this
   * one is. Infinity: none is under way.
   */
  responseDueAt(timeoutFactor: number): number {
    const oldest = this.#unanswered[0];
    if (oldest === undefined) return Infinity;
    const waitMs = responseTimeoutMs(this.ttlMs);
    const latest = this.#deadline.lostAt - waitMs;
    return Math.max(oldest.now + waitMs, Math.min(oldest.now + timeoutFactor * waitMs, latest));
  }

  schedule(renew: () => void): void {
    const now = this.#clock.now();
    this.#renewTimer?.cancel();
    this.#lossTimer?.cancel();
    this.#riskTimer?.cancel();
    this.#renewTimer = this.#clock.setTimer(renew, Math.max(0, this.#deadline.renewAt - now));
    this.#awaitLoss();
    const riskAt = this.#deadline.renewAt + this.#deadline.ttlMs / 3;
    this.#riskTimer = this.#clock.setTimer(() => this.#events.onRisk(this.remainingMs), Math.max(0, riskAt - now));
  }

  renewLater(renew: () => void, pauseMs: number): void {
    this.#renewTimer?.cancel();
    this.#renewTimer = this.#clock.setTimer(renew, pauseMs);
  }

  /** Timers may come a little early by the clock that counts. */
  #awaitLoss(): void {
    const leftMs = Math.max(1, this.#deadline.lostAt - this.#clock.now());
    this.#lossTimer = this.#clock.setTimer(() => {
      if (this.state !== 'lost') this.#awaitLoss();
    }, leftMs);
  }

  sent(): void {
    this.#unanswered.push(momentOf(this.#clock));
  }

  /** The stream is gone, and with it whatever it would have answered. */
  streamLost(): void {
    this.#unanswered = [];
  }

  /** The oldest renewal that waits was answered, if not a later one: to believe that is safe. */
  answered({ ttlMs, clusterId }: Pick<Renewed, 'ttlMs' | 'clusterId'>): void {
    const sent = this.#unanswered.shift();
    if (sent === undefined || this.#isOver) return;
    // A cluster that was restored from a backup may know the lease, but not what has hung on it since.
    const isElsewhere = this.#clusterId !== '' && clusterId !== '' && clusterId !== this.#clusterId;
    if (ttlMs === 0 || isElsewhere) return this.lose();
    const marginMs = this.remainingMs;
    this.#deadline.renewed(sent, ttlMs);
    this.#events.onRenewed(marginMs, sent);
  }

  lose(): void {
    this.#deadline.end();
    if (this.#isOver) return;
    this.stop();
    this.#events.onLost();
  }

  /** Nothing more is done for it. */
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
  #member = '';
  /** Whose renewals the present stream has not answered: it does so in this order. */
  #pending: KeptLease[] = [];
  #failures = 0;
  #openTimer: Timer | undefined;
  #responseTimer: Timer | undefined;
  /** When the timer fires. */
  #responseDueAt = Infinity;
  #clockCheckTimer: Timer | undefined;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    this.#clock = options.clock;
  }

  /** The leases that are kept alive. */
  get leases(): readonly KeptLease[] {
    return [...this.#leases.values()];
  }

  keep(granted: GrantedLease, events: LeaseEvents): KeptLease {
    const ownEvents: LeaseEvents = {
      ...events,
      onRenewed: (marginMs, sent) => {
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
    for (const lease of this.#leases.values()) lease.stop();
    this.#leases.clear();
    this.#becomeIdle();
  }

  #schedule(lease: KeptLease): void {
    lease.schedule(() => this.#renew(lease));
  }

  #forget(lease: KeptLease): void {
    this.#leases.delete(lease.id);
    if (this.#leases.size === 0) this.#becomeIdle();
  }

  #renew(lease: KeptLease): void {
    if (lease.isOver) return;
    if (this.#options.mayRenew?.(lease) === false) return lease.renewLater(() => this.#renew(lease), RETRY_MS);
    if (this.#stream === undefined) {
      // The stream that is about to open renews all that are due.
      this.#openSoon(0);
      return;
    }
    lease.sent();
    this.#pending.push(lease);
    this.#stream.send(keepAliveMessage(lease.id));
    this.#awaitResponse(lease.responseDueAt(this.#timeoutFactor));
  }

  verify(lease: KeptLease): void {
    if (!lease.hasPendingRenewal) this.#renew(lease);
  }

  #checkClocks(): void {
    for (const lease of this.leases) if (lease.state === 'atRisk') this.verify(lease);
    if (this.#leases.size > 0) this.#clockCheckTimer = this.#clock.setTimer(() => this.#checkClocks(), CHECK_INTERVAL_MS);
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
    const stream = connectionTo(this.#member).stream(METHOD, tokens.metadata(), {
      onMessage: (bytes) => {
        if (this.#stream === stream) this.#onResponse(bytes);
      },
      onEnd: (status) => {
        if (this.#stream === stream) this.#onEnd(status);
      },
    });
    this.#stream = stream;
    const now = this.#clock.now();
    for (const lease of this.#leases.values()) {
      if (lease.dueAt <= now) this.#renew(lease);
    }
  }

  #onResponse(bytes: Uint8Array): void {
    let response: ReturnType<typeof readKeepAliveResponse>;
    try {
      response = readKeepAliveResponse(bytes);
    } catch {
      return this.#lost();
    }
    this.#failures = 0;
    this.#pending.shift();
    this.#leases.get(response.id)?.answered(response);
  }

  #onEnd(status: CallStatus): void {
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

  /** A member ends the stream of all leases because of one. */
  #goOnWithout(refused: KeptLease): void {
    this.#leave();
    refused.lose();
    if (this.#leases.size > 0) this.#openSoon(0);
  }

  get #timeoutFactor(): number {
    return Math.min(TIMEOUT_FACTOR_MAX, 2 ** this.#failures);
  }

  /** The lease that is in the greatest hurry counts. */
  #awaitResponse(dueAt: number): void {
    if (dueAt >= this.#responseDueAt) return;
    this.#responseTimer?.cancel();
    this.#responseDueAt = dueAt;
    this.#responseTimer = this.#clock.setTimer(() => this.#checkResponseTimeouts(), Math.max(0, dueAt - this.#clock.now()));
  }

  #checkResponseTimeouts(): void {
    const timeoutFactor = this.#timeoutFactor;
    const soonest = this.leases.reduce((least, lease) => Math.min(least, lease.responseDueAt(timeoutFactor)), Infinity);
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
    return pauseMs;
  }

  /** There is no lease. The next one begins anew. */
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
    for (const lease of this.#leases.values()) lease.streamLost();
    stream?.cancel();
  }
}

export function momentOf(clock: Clock): Moment {
  return { now: clock.now(), wall: clock.wallTime() };
}
