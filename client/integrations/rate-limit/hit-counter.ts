/** Presents `client.rateLimiter` as the request counter that rate limit middleware expects. */
import type { Client } from '../../client.ts';
import { checkMs, invalid } from '../../core/numbers.ts';
import { checkOptions } from '../../core/option-names.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import { COUNT_ONLY, LIMIT_MAX, WINDOW_MS_MAX, WINDOW_MS_MIN } from '../../recipes/data/rate-limiter.ts';
import { computeDigest } from '../digest.ts';
import { unavailableError } from '../http-error.ts';
import { PermitSource } from '../permit-source.ts';

/** Options of `expressRateLimitStore` and `fastifyRateLimitStore`. */
export interface RateLimitStoreOptions {
  /** Stores with the same name share their counts, in all processes. */
  readonly name: string;
  /** How many ms a request waits for the cluster before it fails with status 503. Default: 1,000. */
  readonly timeout?: number;
}

export interface Rule {
  readonly limit: number;
  readonly window: number;
  /** Whether the middleware computes the limit of a request only after the store has counted it. */
  readonly isCountOnly: boolean;
}

export interface Hits {
  /** The number of requests in this window. It is `limit + 1` for every refused request. */
  readonly current: number;
  /** The milliseconds until the window ends. */
  readonly ttl: number;
}

const TIMEOUT_MS = 1_000;

export class HitCounter {
  readonly #client: Client;
  readonly #name: string;
  readonly #permits: PermitSource;

  constructor(factory: string, client: Client, options: RateLimitStoreOptions) {
    if (typeof client?.rateLimiter !== 'function') throw invalid(`${factory} needs a connected client`, client);
    checkOptions(factory, options, { name: true, timeout: true });
    if (typeof options?.name !== 'string' || options.name === '') {
      throw invalid('name must be a non-empty string', options?.name);
    }
    if (!client.isExactlyOnce) throw new QuorateError('UNSUPPORTED', { detail: `${factory} does not work on etcd` });
    this.#client = client;
    this.#name = options.name;
    const timeout = options.timeout ?? TIMEOUT_MS;
    checkMs('timeout', timeout);
    this.#permits = new PermitSource(client, timeout);
  }

  /** Counts one request. `failsOpen` is whether the middleware serves the request after an error. */
  async hit(key: readonly unknown[], rule: Rule, failsOpen = false): Promise<Hits> {
    const { limit, window, isCountOnly } = rule;
    // The middleware's decision does not depend on the count in these cases.
    if (limit < 1 || limit === Infinity || window <= 0) return { current: 1, ttl: Math.max(0, window) };
    // Windows that are too short for the limiter are counted together, which keeps the rate.
    const windows = Math.ceil(WINDOW_MS_MIN / window);
    const permits = Math.min(limit * windows, LIMIT_MAX);
    const options = { limit: permits, window: window * windows, ...(isCountOnly && { [COUNT_ONLY]: true }) };
    const limiter = this.#client.rateLimiter(`http/${computeDigest(this.#name, key)}`, options);
    try {
      const { ok, remaining, resetAfter, retryAfter } = await this.#permits.take(limiter, failsOpen);
      if (!ok) return { current: Math.min(limit, LIMIT_MAX) + 1, ttl: retryAfter };
      return { current: Math.ceil((permits - remaining) / windows), ttl: resetAfter };
    } catch (cause) {
      throw unavailableError(cause);
    }
  }
}

/**
 * Converts the settings of a middleware as its comparison `count > limit` does, which accepts text and fractions.
 *
 * @throws INVALID_ARGUMENT if the limit or the window is not numeric, or if the window is too long.
 */
export function parseRule(givenLimit: unknown, givenWindow: unknown): Rule {
  const isCountOnly = typeof givenLimit === 'function';
  const limit = isCountOnly ? LIMIT_MAX : Math.floor(Number(givenLimit));
  const window = Math.ceil(Number(givenWindow));
  if (Number.isNaN(window)) throw invalid('window must be a number of milliseconds', givenWindow);
  if (Number.isNaN(limit)) throw invalid('limit must be a number', givenLimit);
  if (window > WINDOW_MS_MAX) throw invalid(`window must be at most ${WINDOW_MS_MAX} ms (366 days)`, givenWindow);
  return { limit, window, isCountOnly };
}

export function unsupported(feature: string): QuorateError {
  return new QuorateError('UNSUPPORTED', { detail: `Quorate's rate limit store does not support ${feature}` });
}
