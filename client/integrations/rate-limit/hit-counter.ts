/** Presents `client.rateLimiter` as the request counter that rate limit middleware expects. */
import type { Client } from '../../client.js';
import { checkMs, invalid } from '../../core/numbers.js';
import { checkOptions, DEFAULT_POLICY, rejectAll } from '../../core/option-names.js';
import { QuorateError } from '../../core/quorate-error.js';
import type { RateLimiterOptions } from '../../recipes/data/rate-limiter.js';
import { computeDigest } from '../digest.js';
import { unavailableError } from '../http-error.js';

/** Options of `expressRateLimitStore` and `fastifyRateLimitStore`. */
export interface RateLimitStoreOptions {
  /** Stores with the same name share their counts, in all processes. */
  readonly name: string;
  /** How many ms a request waits for the cluster before it fails with status 503. Default: 1,000. */
  readonly timeout?: number;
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
  readonly #timeout: number;

  constructor(factory: string, client: Client, options: RateLimitStoreOptions) {
    if (typeof client?.rateLimiter !== 'function') throw invalid(`${factory} needs a connected client`, client);
    checkOptions(DEFAULT_POLICY, factory, options, { name: true, timeout: true }, rejectAll);
    if (typeof options?.name !== 'string' || options.name === '') {
      throw invalid('name must be a non-empty string', options?.name);
    }
    if (!client.isExactlyOnce) throw new QuorateError('UNSUPPORTED', { detail: `${factory} does not work on etcd` });
    this.#client = client;
    this.#name = options.name;
    this.#timeout = options.timeout ?? TIMEOUT_MS;
    checkMs('timeout', this.#timeout);
  }

  /** Throws INVALID_ARGUMENT if the limiter does not support these settings. */
  check({ limit, window }: RateLimiterOptions): void {
    if (limit !== 0) this.#client.rateLimiter('http', { limit, window });
  }

  /** Counts one request. A limit of 0 refuses every request. */
  async hit(key: readonly unknown[], { limit, window }: RateLimiterOptions): Promise<Hits> {
    if (limit === 0) return { current: 1, ttl: window };
    const limiter = this.#client.rateLimiter(`http/${computeDigest(this.#name, key)}`, { limit, window });
    try {
      const { ok, remaining, resetAfter, retryAfter } = await limiter.take(1, { timeout: this.#timeout });
      return ok ? { current: limit - remaining, ttl: resetAfter } : { current: limit + 1, ttl: retryAfter };
    } catch (cause) {
      throw unavailableError(cause);
    }
  }
}

export function unsupported(feature: string): QuorateError {
  return new QuorateError('UNSUPPORTED', { detail: `Quorate's rate limit store does not support ${feature}` });
}
