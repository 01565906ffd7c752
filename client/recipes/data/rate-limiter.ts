/**
 * A fixed-window rate limiter. Windows are intervals of the quorum clock, and each has a counter key that expires
 * later. A client reserves a chunk of permits with one addition, and owns the part of it that is below the limit. It
 * hands out a permit only while it is certain that the quorum clock is inside that permit's window.
 */
import type { CallOptions } from '../../calls/caller.ts';
import { pause, timeLeft, type TimeLeft } from '../../calls/waiting.ts';
import { elapsedAtMost, type Moment, momentOf } from '../../core/lease-deadline.ts';
import { describeTimeouts } from '../../calls/timeout-errors.ts';
import { TTL_MS_MIN } from '../../core/durations.ts';
import { checkInteger } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions } from '../../core/option-names.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import { fetchTime, knownTime } from '../runtime/known-time.ts';
import { isTransient, withRetries } from '../runtime/retry.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import type { Reservations } from './reservations.ts';

/** Options of `client.rateLimiter`. All clients of a name must use the same ones. */
export interface RateLimiterOptions {
  /** The number of permits per window for all clients together, from 1 to 1,000,000,000. */
  readonly limit: number;
  /** The length of a window in milliseconds, from 100 to 366 days. */
  readonly window: number;
}

/** The result of {@link RateLimiter.take}. */
export interface RateDecision {
  /** Whether the permits were granted. */
  readonly ok: boolean;
  /** If not, the milliseconds until the next window starts. Otherwise 0. */
  readonly retryAfter: number;
  /**
   * The most permits that this client can still take in the window. It is exact for a single client. The permits that
   * other clients have reserved since this client's last write are not subtracted yet.
   */
  readonly remaining: number;
  /** The milliseconds until the window ends, at least 1. */
  readonly resetAfter: number;
}

/** The permits that a client owns in one window. */
export interface Permits {
  /** When the window starts, on the quorum clock. */
  readonly start: number;
  /** The limit under which the permits were reserved. They are invalid under any other. */
  readonly limit: number;
  count: number;
  /** The permits that this client has granted in this window. */
  used: number;
  /** The permits that this client granted in the window just before. */
  readonly usedBefore: number;
  /** The most permits that the cluster still has for this window. */
  readonly left: number;
  /** A time that the quorum clock had not reached at `sent`, just before the reservation was sent. */
  readonly memberTime: number;
  readonly sent: Moment;
}

/**
 * An internal option for a caller that only counts, and compares the count with a limit that the limiter does not know.
 * Chunks are then a fraction of the count so far.
 */
export const COUNT_ONLY: unique symbol = Symbol.for('quorate.rateLimiter.countOnly');
export const LIMIT_MAX = 1_000_000_000;
export const WINDOW_MS_MIN = 100;
export const WINDOW_MS_MAX = 366 * 86_400_000;
/** A chunk is at most this fraction of the limit, which bounds the permits that a busy client wastes. */
const CHUNKS = 100;
/** A chunk is at most this share of the client's recent demand, which bounds the permits that a quiet client wastes. */
const DEMAND_SHARE = 0.25;
/** After this many reservations that arrived too late for their window, `take` refuses: the cluster is too slow. */
const RESERVATIONS_MAX = 3;
/** The longest pause between two reservations. After a clock step, the next window can be far away. */
const PAUSE_MS_MAX = 1_000;

/**
 * A rate limit that all clients share. They never grant more than `limit` permits in one window together.
 *
 * @example
 * ```ts
 * const { ok, retryAfter } = await client.rateLimiter('emails', { limit: 100, window: 1_000 }).take();
 * ```
 */
export class RateLimiter {
  static {
    describeTimeouts(this, 'rateLimiter', { take: 1 }, (self) => self.#deps);
  }

  readonly #deps: RecipeDeps;
  readonly #reserved: Reservations<Permits>;
  readonly #limit: number;
  readonly #windowMs: number;
  readonly #isCountOnly: boolean;
  /** The prefix of the windows' keys. */
  readonly #prefix: string;

  /** @internal */
  constructor(deps: RecipeDeps, reserved: Reservations<Permits>, key: string, options: RateLimiterOptions) {
    checkOptions('client.rateLimiter', options, { limit: true, window: true });
    checkInteger('limit', options?.limit, 1, LIMIT_MAX);
    checkInteger('window', options.window, WINDOW_MS_MIN, WINDOW_MS_MAX);
    if (!deps.isExactlyOnce()) {
      throw new QuorateError('UNSUPPORTED', {
        detail: 'a rate limiter needs the clock of a member, which etcd does not send',
      });
    }
    this.#deps = deps;
    this.#reserved = reserved;
    this.#limit = options.limit;
    this.#windowMs = options.window;
    this.#isCountOnly = COUNT_ONLY in options;
    this.#prefix = `${key}/${options.window}/`;
  }

  /**
   * Takes `permits` (default: 1) if the current window has that many left. It does not wait for the next window. Rejects
   * with DEADLINE_EXCEEDED if it needs the cluster and cannot reach it within the timeout.
   */
  async take(permits = 1, options: CallOptions = {}): Promise<RateDecision> {
    checkOptions('rateLimiter.take', options, CALL_OPTIONS);
    checkInteger('permits', permits, 1, this.#limit);
    const local = this.#decide(permits);
    if (local !== undefined) return local;
    const { clock, timeoutMs } = this.#deps;
    const whole = { signal: options.signal, timeout: options.timeout ?? timeoutMs };
    const left = timeLeft(clock, whole);
    const reserve = async (): Promise<RateDecision> => {
      let hasReserved = false;
      for (let count = 0; ; count += 1) {
        const decision = this.#decide(permits);
        if (decision !== undefined) return decision;
        if (count === RESERVATIONS_MAX) return refusal(this.#windowMs, 0);
        // The last reservation came too late in its window, so another one in that window would too.
        if (hasReserved) {
          const waitMs = Math.min(this.#untilNextWindow(), PAUSE_MS_MAX);
          if (waitMs >= (left().timeout ?? Infinity)) return refusal(Math.max(1, waitMs), 0);
          await pause(clock, waitMs, options.signal);
        }
        hasReserved = await this.#reserve(permits, left);
      }
    };
    return this.#reserved.queue.run(this.#prefix, reserve, whole);
  }

  /** Decides from the reserved permits. Returns undefined if more must be reserved first. */
  #decide(wanted: number): RateDecision | undefined {
    const permits = this.#cached();
    if (permits === undefined) return undefined;
    const elapsedMs = elapsedAtMost(permits.sent, momentOf(this.#deps.clock));
    // A later response may have shown that the quorum clock has stepped forward.
    const latest = Math.max(permits.memberTime + elapsedMs, knownTime(this.#deps));
    if (latest >= permits.start + this.#windowMs || (permits.count < wanted && wanted <= permits.count + permits.left))
      return undefined;
    const resetAfter = Math.max(1, this.#untilNextWindow());
    if (permits.count < wanted) return refusal(resetAfter, permits.count + permits.left);
    permits.count -= wanted;
    permits.used += wanted;
    return { ok: true, retryAfter: 0, remaining: permits.count + permits.left, resetAfter };
  }

  #cached(): Permits | undefined {
    const permits = this.#reserved.byName.get(this.#prefix);
    return permits?.limit === this.#limit ? permits : undefined;
  }

  /** Returns the time until the window of the reserved permits ends, or 0 if it has ended. */
  #untilNextWindow(): number {
    const start = this.#cached()?.start ?? -Infinity;
    return Math.min(this.#windowMs, Math.max(0, Math.ceil(start + this.#windowMs - knownTime(this.#deps))));
  }

  /** Returns false if it discards the reservation, because its window has not started. */
  async #reserve(wanted: number, left: TimeLeft): Promise<boolean> {
    const { kv, clock, memberTime } = this.#deps;
    if (memberTime() === undefined)
      await withRetries(this.#deps, left(), (attempt) => fetchTime(this.#deps, this.#prefix, attempt));
    // Repeating an addition with an unknown outcome only wastes permits.
    return withRetries(this.#deps, { ...left(), retryIf: isTransient }, async (attempt) => {
      const start = Math.floor(knownTime(this.#deps) / this.#windowMs) * this.#windowMs;
      const before = this.#cached();
      const kept = before?.start === start ? before : undefined;
      const usedBefore = before?.start === start - this.#windowMs ? before.used : (kept?.usedBefore ?? 0);
      const demand = Math.max(1, usedBefore, kept?.used ?? 0);
      const missing = wanted - (kept?.count ?? 0);
      const scale = this.#isCountOnly ? this.#limit - (kept?.left ?? this.#limit) : this.#limit;
      const chunk = Math.max(missing, Math.ceil(Math.min(scale / CHUNKS, demand * DEMAND_SHARE)));
      // A chunk without spare permits is taken whole or not at all, so that a refused request costs nothing.
      const max = chunk === missing ? this.#limit : undefined;
      const sent = momentOf(clock);
      // The key outlives its window by another one, in case the members' clocks differ.
      const { ok, value } = await kv.add(`${this.#prefix}${start}`, chunk, {
        ...attempt,
        max,
        ttl: Math.max(TTL_MS_MIN, 2 * this.#windowMs),
      });
      const granted = ok ? Math.max(0, Math.min(chunk, this.#limit - (value - chunk))) : 0;
      const now = knownTime(this.#deps);
      // The estimate ran ahead, or the members' clock was set back. The permits must not be used early.
      if (now < start) return false;
      // Members send whole milliseconds.
      const permits = {
        start,
        limit: this.#limit,
        count: (kept?.count ?? 0) + granted,
        used: kept?.used ?? 0,
        usedBefore,
        left: Math.max(0, this.#limit - value),
        memberTime: now + 1,
        sent,
      };
      this.#reserved.byName.set(this.#prefix, permits);
      return true;
    });
  }
}

function refusal(retryAfter: number, remaining: number): RateDecision {
  return { ok: false, retryAfter, remaining, resetAfter: retryAfter };
}
