import type { FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import type { Client } from '../../client.ts';
import { checkMs, invalid } from '../../core/numbers.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import type { RateDecision, RateLimiterOptions } from '../../recipes/data/rate-limiter.ts';
import { computeDigest } from '../digest.ts';
import { HttpError } from '../http-error.ts';
import { PermitSource } from '../permit-source.ts';
import { identifyCaller, formatRoute, setRetryAfter, unavailable } from './http.ts';
import { callerNetwork } from './network.ts';

/** The route option `config.quorate.rateLimit`. Each caller may send `limit` requests per `window` ms. */
export interface RateLimitOptions extends RateLimiterOptions {
  /**
   * When a request is counted. `onRequest` is before the route's hooks and all hooks that were added after the plugin,
   * so it also limits failed logins. `preHandler` is just before the handler. Default: `preHandler`.
   */
  readonly hook?: 'onRequest' | 'preHandler';
  /** Identifies the caller. Default: the IPv4 address or the IPv6 /64 network of `request.ip`. */
  readonly scope?: (request: FastifyRequest) => string;
  /** Routes with the same name share one limit, and need the same `limit` and `window`. Default: a limit per route. */
  readonly name?: string;
  /** How many ms a request waits for the cluster; with `allow`, only until the first timeout of an outage. Default: 1,000. */
  readonly timeout?: number;
  /** If the cluster is unreachable, `reject` responds with 503 and `allow` runs the handler. Default: `reject`. */
  readonly whenUnavailable?: 'reject' | 'allow';
}

/** Counts a request, and rejects if the request must be refused. */
export type RateCheck = (request: FastifyRequest, reply: FastifyReply) => Promise<void>;

const TIMEOUT_MS = 1_000;
const RATE_LIMIT_OPTIONS: NamesOf<RateLimitOptions> = {
  limit: true,
  window: true,
  hook: true,
  scope: true,
  name: true,
  timeout: true,
  whenUnavailable: true,
};

/** Adds the rate limit as the route's last `preHandler` hook, or returns it for the plugin's `onRequest` hook. */
export function addRateLimit(client: Client, route: RouteOptions, options: RateLimitOptions): RateCheck | undefined {
  if (typeof options !== 'object' || options === null) throw invalid('rateLimit needs { limit, window }', options);
  checkOptions('rateLimit', options, RATE_LIMIT_OPTIONS);
  const { limit, window, name, timeout = TIMEOUT_MS, whenUnavailable = 'reject' } = options;
  const { scope = (request: FastifyRequest): string => callerNetwork(request.ip), hook = 'preHandler' } = options;
  // Creating a limiter validates `limit` and `window`, and sends nothing.
  client.rateLimiter('http', { limit, window });
  checkMs('timeout', timeout);
  if (typeof scope !== 'function') throw invalid('rateLimit.scope must be a function of the request', scope);
  if (name !== undefined && typeof name !== 'string') throw invalid('rateLimit.name must be a string', name);
  if (whenUnavailable !== 'reject' && whenUnavailable !== 'allow') {
    throw invalid("whenUnavailable must be 'reject' or 'allow'", whenUnavailable);
  }
  if (hook !== 'onRequest' && hook !== 'preHandler') throw invalid("hook must be 'onRequest' or 'preHandler'", hook);
  const permits = new PermitSource(client, timeout);
  const check = async (request: FastifyRequest, reply: FastifyReply): Promise<void> => {
    const id = computeDigest(name ?? formatRoute(request), identifyCaller('rateLimit.scope', scope, request));
    let decision: RateDecision;
    try {
      decision = await permits.take(client.rateLimiter(`http/${id}`, { limit, window }), whenUnavailable === 'allow');
    } catch (error) {
      if (whenUnavailable === 'reject') throw unavailable(reply, error);
      return request.log.warn({ err: error }, 'the rate limit is unavailable, so the request is allowed');
    }
    if (decision.ok) return;
    setRetryAfter(reply, decision.retryAfter);
    throw new HttpError('QUORATE_RATE_LIMITED', `the limit is ${limit} requests per ${window} ms`);
  };
  // An `onRequest` hook of the route would run after the application's hooks, which often authenticate.
  if (hook === 'onRequest') return warnIfBypassed(route, check);
  route.preHandler = [...[route.preHandler ?? []].flat(), check];
  return undefined;
}

/** Logs one warning per route if a hook that was added before the plugin refuses a login before `check` has counted it. */
function warnIfBypassed(route: RouteOptions, check: RateCheck): RateCheck {
  const counted = new WeakSet<FastifyRequest>();
  let hasWarned = false;
  const warn = async (request: FastifyRequest, { statusCode }: FastifyReply): Promise<void> => {
    if (hasWarned || counted.has(request) || (statusCode !== 401 && statusCode !== 403)) return;
    hasWarned = true;
    request.log.warn(
      'the rate limit did not count a refused login: register fastifyQuorate before the hook that authenticates',
    );
  };
  route.onResponse = [...[route.onResponse ?? []].flat(), warn];
  return (request, reply) => {
    counted.add(request);
    return check(request, reply);
  };
}
