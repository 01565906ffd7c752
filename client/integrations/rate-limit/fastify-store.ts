import type { Client } from '../../client.js';
import { HitCounter, type Hits, parseRule, type RateLimitStoreOptions, unsupported } from './hit-counter.js';

/** An instance of the `store` option of `@fastify/rate-limit`, which calls these methods. */
export interface FastifyRateLimitStore {
  /** Counts one request. */
  incr(
    key: string,
    done: (error: Error | null, hits?: { current: number; ttl: number }) => void,
    timeWindow: number,
    max: number,
  ): void;
  /** Returns the store of a route that has its own limit. */
  child(settings: object): FastifyRateLimitStore;
}

/** The options of the plugin, merged with those of a route. */
interface Settings {
  readonly max?: unknown;
  readonly timeWindow?: unknown;
  readonly ban?: number;
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
  readonly skipOnError?: boolean;
  readonly groupId?: string;
  readonly routeInfo?: { readonly method?: string | string[]; readonly url?: string };
}

/**
 * Returns a store class for `@fastify/rate-limit`. With `continueExceeding`, `exponentialBackoff` or a positive `ban`,
 * registering that plugin or declaring the route fails with UNSUPPORTED.
 *
 * @throws INVALID_ARGUMENT for an invalid option, or UNSUPPORTED on etcd.
 */
export function fastifyRateLimitStore(
  client: Client,
  options: RateLimitStoreOptions,
): new (
  settings: object,
) => FastifyRateLimitStore {
  const counter = new HitCounter('fastifyRateLimitStore', client, options);
  return class Store implements FastifyRateLimitStore {
    readonly #scope: string;
    readonly #failsOpen: boolean;

    constructor(settings: Settings) {
      const { max, timeWindow, ban = 0 } = settings;
      if (ban > 0) throw unsupported('ban');
      if (settings.continueExceeding) throw unsupported('continueExceeding');
      if (settings.exponentialBackoff) throw unsupported('exponentialBackoff');
      if ('timeWindow' in settings && typeof timeWindow !== 'function') parseRule(max, timeWindow);
      this.#scope = formatScope(settings);
      this.#failsOpen = settings.skipOnError ?? false;
    }

    incr(key: string, done: (error: Error | null, hits?: Hits) => void, window: number, limit: number): void {
      const count = async (): Promise<Hits> =>
        counter.hit([this.#scope, key], parseRule(limit, window), this.#failsOpen);
      count().then((hits) => done(null, hits), done);
    }

    child(settings: Settings): FastifyRateLimitStore {
      return new Store(settings);
    }
  };
}

/** Returns a name for the limit that is equal in all processes. */
function formatScope({ routeInfo, groupId, max }: Settings): string {
  if (routeInfo === undefined) return 'global';
  if (groupId !== undefined) return `group ${groupId}`;
  // The limits of `app.rateLimit(options)` and `app.createRateLimit(options)` have no route.
  if (routeInfo.url === undefined) return `max ${typeof max === 'number' ? max : 'dynamic'}`;
  return `${routeInfo.method === 'HEAD' ? 'GET' : String(routeInfo.method)} ${routeInfo.url}`;
}
