import type { Client } from '../../client.ts';
import { invalidArgument } from '../../core/quorate-error.ts';
import { HitCounter, parseRule, type RateLimitStoreOptions, type Rule, unsupported } from './hit-counter.ts';

/** The `store` option of `express-rate-limit`, which calls these methods. */
export interface ExpressRateLimitStore {
  /** The store's name, by which the middleware distinguishes several limits on one request. */
  readonly prefix: string;
  /** Receives the options of the middleware. */
  init(settings: {
    readonly limit: unknown;
    readonly windowMs: number;
    readonly skipFailedRequests?: boolean;
    readonly skipSuccessfulRequests?: boolean;
    readonly passOnStoreError?: boolean | undefined;
  }): void;
  /** Counts one request. */
  increment(key: string): Promise<{ totalHits: number; resetTime: Date }>;
  /** Throws UNSUPPORTED, because a permit cannot be returned. */
  decrement(key: string): void;
  /** Throws UNSUPPORTED, because other processes cache the state of the window. */
  resetKey(key: string): void;
}

type Settings = Parameters<ExpressRateLimitStore['init']>[0];

/**
 * Returns a store for one `express-rate-limit` middleware. With `skipFailedRequests` or `skipSuccessfulRequests`,
 * the store's initialization and every request fail with UNSUPPORTED.
 *
 * @throws INVALID_ARGUMENT for an invalid option, or UNSUPPORTED on etcd.
 */
export function expressRateLimitStore(client: Client, options: RateLimitStoreOptions): ExpressRateLimitStore {
  const counter = new HitCounter('expressRateLimitStore', client, options);
  let received: Settings | undefined;
  let users = 0;
  return {
    prefix: `${options.name}/`,
    init(settings) {
      received = settings;
      users += 1;
      parseSettings(received, users);
    },
    async increment(key) {
      // The middleware only logs an error of `init`, so each request checks the settings again.
      const { current, ttl } = await counter.hit([key], parseSettings(received, users), received?.passOnStoreError);
      return { totalHits: current, resetTime: new Date(Date.now() + ttl) };
    },
    decrement() {
      throw unsupported('decrement');
    },
    resetKey() {
      throw unsupported('resetKey');
    },
  };
}

function parseSettings(settings: Settings | undefined, users: number): Rule {
  if (settings === undefined || users > 1) throw invalidArgument(`a store belongs to 1 middleware, not to ${users}`);
  // Earlier versions pass the limit as `max`.
  if (!('limit' in Object(settings))) throw unsupported('express-rate-limit before version 7');
  if (settings.skipFailedRequests) throw unsupported('skipFailedRequests');
  if (settings.skipSuccessfulRequests) throw unsupported('skipSuccessfulRequests');
  return parseRule(settings.limit, settings.windowMs);
}
