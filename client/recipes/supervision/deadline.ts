import type { Lease } from '../../api/lease.ts';
import type { Timer } from '../../lib/clock.ts';
import type { SupervisorDeps } from './owned.ts';

/** With `outageGrace`, the client's state is sampled this many times within the limit, to measure short outages. */
const SAMPLES = 10;

/**
 * A time limit for work under a lease. With `outageGrace`, work waits out an outage that would otherwise interrupt it, so
 * the time without a connection or without renewals does not count. Each outage adds at most one TTL and one grace period.
 */
export class Deadline implements Timer {
  readonly #deps: SupervisorDeps;
  readonly #lease: Lease;
  readonly #limitMs: number;
  readonly #onExpired: () => void;
  #timer: Timer;
  /** The end of the limit without outages. */
  #dueAt = 0;
  /** `#dueAt` plus the extensions so far. */
  #expiresAt = 0;
  #lapsesAtStart = 0;
  /** The part of the lease's time without renewals that has extended the limit, or has preceded its start. */
  #countedGapMs = 0;
  /** The time without a connection that has not extended the limit yet. */
  #disconnectedMs = 0;
  #sampledAt = 0;

  constructor(deps: SupervisorDeps, lease: Lease, limitMs: number, onExpired: () => void) {
    this.#deps = deps;
    this.#lease = lease;
    this.#limitMs = limitMs;
    this.#onExpired = onExpired;
    this.restart();
    this.#timer = this.#checkWithin(limitMs);
  }

  /** Starts the time again. It sets no timer, because a callback may report progress in a tight loop. */
  restart(): void {
    this.#sampledAt = this.#deps.clock.now();
    this.#dueAt = this.#sampledAt + this.#limitMs;
    this.#expiresAt = this.#dueAt;
    this.#lapsesAtStart = this.#lease.lapses;
    this.#countedGapMs = this.#lease.renewalGaps.totalMs;
    this.#disconnectedMs = 0;
  }

  cancel(): void {
    this.#timer.cancel();
  }

  #checkWithin(ms: number): Timer {
    const delayMs = this.#lease.outage === undefined ? ms : Math.min(ms, this.#limitMs / SAMPLES);
    // A hung callback can outlast `client.close`, and its timer must not keep the process alive.
    return this.#deps.clock.setTimer(() => this.#check(), delayMs, { unref: true });
  }

  #check(): void {
    const now = this.#deps.clock.now();
    if (this.#deps.state() !== 'connected') this.#disconnectedMs += now - this.#sampledAt;
    this.#sampledAt = now;
    if (now >= this.#expiresAt) this.#expiresAt = now + this.#takeExtensionMs();
    if (now < this.#expiresAt) this.#timer = this.#checkWithin(this.#expiresAt - now);
    else this.#onExpired();
  }

  /** Returns the time that outages add to the limit now, or 0. */
  #takeExtensionMs(): number {
    const { clock, state } = this.#deps;
    const lease = this.#lease;
    if (lease.outage === undefined) return 0;
    const outages = 1 + lease.lapses - this.#lapsesAtStart;
    const mayExtend = lease.isLapsed || clock.now() < this.#dueAt + outages * lease.outage.waitMs;
    if (!mayExtend) return 0;
    const gapMs = lease.renewalGaps.totalMs - this.#countedGapMs;
    const isInOutage = lease.isLapsed || state() !== 'connected';
    const owedMs = Math.max(gapMs, this.#disconnectedMs, isInOutage ? lease.ttlMs / 2 : 0);
    this.#countedGapMs += gapMs;
    this.#disconnectedMs = 0;
    return Math.min(owedMs, this.#limitMs);
  }
}
