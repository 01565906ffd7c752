import type { Client } from '../../client.ts';
import { HitCounter, type Hits, parseRule, type RateLimitStoreOptions, unsupported } from './hit-counter.ts';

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
  readonly onBanReach?: unknown;
  readonly groupId?: string;
  readonly routeInfo?: { readonly method?: string | string[]; readonly url?: string };
}

const OTHER_VERSION = 'this version of @fastify/rate-limit: install version 10 or 11';

/**
 * Returns a store class for `@fastify/rate-limit` 10 or 11. With an earlier version, `continueExceeding`,
 * `exponentialBackoff` or a positive `ban`, registering that plugin or declaring the route fails with UNSUPPORTED.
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
    readonly #settings: Settings;

    constructor(settings: Settings) {
      const { max, timeWindow, ban = 0 } = settings;
      if (isBeforeVersion10(settings)) throw unsupported(OTHER_VERSION);
      if (ban > 0) throw unsupported('ban');
      if (settings.continueExceeding) throw unsupported('continueExceeding');
      if (settings.exponentialBackoff) throw unsupported('exponentialBackoff');
      if ('timeWindow' in settings && typeof timeWindow !== 'function') parseRule(max, timeWindow);
      this.#scope = formatScope(settings);
      this.#settings = settings;
    }

    incr(key: string, done: (error: Error | null, hits?: Hits) => void, window: number, limit: number): void {
      const { max, timeWindow, skipOnError } = this.#settings;
      const count = async (): Promise<Hits> => {
        if (contradicts(window, timeWindow) || contradicts(limit, max)) throw unsupported(OTHER_VERSION);
        return counter.hit([this.#scope, key], parseRule(limit, window), skipOnError);
      };
      count().then((hits) => done(null, hits), done);
    }

    child(settings: Settings): FastifyRateLimitStore {
      return new Store(settings);
    }
  };
}

/**
 * Detects at startup the versions that call `incr` without the window. The plugin passes no version number, but version 8
 * has `timeWindowInSeconds`, and version 9 has null as the default of `onBanReach`.
 */
function isBeforeVersion10(settings: Settings): boolean {
  return settings.routeInfo === undefined && ('timeWindowInSeconds' in settings || settings.onBanReach === null);
}

/** Returns whether an argument of `incr` differs from the fixed setting that it should repeat. */
function contradicts(argument: unknown, setting: unknown): boolean {
  return typeof setting === 'number' && argument !== setting;
}

/** Returns a name for the limit that is equal in all processes. */
function formatScope({ routeInfo, groupId, max }: Settings): string {
  if (routeInfo === undefined) return 'global';
  if (groupId !== undefined) return `group ${groupId}`;
  // The limits of `app.rateLimit(options)` and `app.createRateLimit(options)` have no route.
  if (routeInfo.url === undefined) return `max ${typeof max === 'number' ? max : 'dynamic'}`;
  return `${routeInfo.method === 'HEAD' ? 'GET' : String(routeInfo.method)} ${routeInfo.url}`;
}
