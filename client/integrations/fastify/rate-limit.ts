import type { FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import type { Client } from '../../client.js';
import { checkMs, invalid } from '../../core/numbers.js';
import { checkOptions, DEFAULT_POLICY, type NamesOf, rejectAll } from '../../core/option-names.js';
import type { RateDecision, RateLimiterOptions } from '../../recipes/data/rate-limiter.js';
import { identifyCaller, computeDigest, HttpError, formatRoute, setRetryAfter, unavailable } from './http.js';

/** The route option `config.quorate.rateLimit`. Each caller may send `limit` requests per `window` ms. */
export interface RateLimitOptions extends RateLimiterOptions {
  /** Identifies the caller. It runs after the route's `preHandler` hooks. Default: `request.ip`. */
  readonly scope?: (request: FastifyRequest) => string;
  /** Routes with the same name share one limit, and need the same `limit` and `window`. Default: a limit per route. */
  readonly name?: string;
  /** How many ms a request waits for the cluster. Default: 1,000. */
  readonly timeout?: number;
  /** If the cluster is unreachable, `reject` responds with 503 and `allow` runs the handler. Default: `reject`. */
  readonly whenUnavailable?: 'reject' | 'allow';
}

const TIMEOUT_MS = 1_000;
const RATE_LIMIT_OPTIONS: NamesOf<RateLimitOptions> = {
  limit: true,
  window: true,
  scope: true,
  name: true,
  timeout: true,
  whenUnavailable: true,
};

/** Adds the rate limit as the route's last `preHandler` hook. */
export function addRateLimit(client: Client, route: RouteOptions, options: RateLimitOptions): void {
  if (typeof options !== 'object' || options === null) throw invalid('rateLimit needs { limit, window }', options);
  checkOptions(DEFAULT_POLICY, 'rateLimit', options, RATE_LIMIT_OPTIONS, rejectAll);
  const { limit, window, name, timeout = TIMEOUT_MS, whenUnavailable = 'reject' } = options;
  const { scope = (request: FastifyRequest): string => request.ip } = options;
  // Creating a limiter validates `limit` and `window`, and sends nothing.
  client.rateLimiter('http', { limit, window });
  checkMs('timeout', timeout);
  if (typeof scope !== 'function') throw invalid('rateLimit.scope must be a function of the request', scope);
  if (name !== undefined && typeof name !== 'string') throw invalid('rateLimit.name must be a string', name);
  if (whenUnavailable !== 'reject' && whenUnavailable !== 'allow') {
    throw invalid("whenUnavailable must be 'reject' or 'allow'", whenUnavailable);
  }
  const check = async (request: FastifyRequest, reply: FastifyReply): Promise<void> => {
    const id = computeDigest(name ?? formatRoute(request), identifyCaller('rateLimit.scope', scope, request));
    let decision: RateDecision;
    try {
      decision = await client.rateLimiter(`http/${id}`, { limit, window }).take(1, { timeout });
    } catch (error) {
      if (whenUnavailable === 'reject') throw unavailable(reply, error);
      return request.log.warn({ err: error }, 'the rate limit is unavailable, so the request is allowed');
    }
    if (decision.ok) return;
    setRetryAfter(reply, decision.retryAfter);
    throw new HttpError('QUORATE_RATE_LIMITED', `the limit is ${limit} requests per ${window} ms`);
  };
  route.preHandler = [...[route.preHandler ?? []].flat(), check];
}
