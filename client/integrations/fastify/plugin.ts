import type { FastifyBaseLogger, FastifyInstance, FastifyPluginAsync, RouteOptions } from 'fastify';
import type { WithPasswordFile } from '../../api/connect-options.ts';
import { isReady } from '../../api/readiness.ts';
import { clientFrom, type ClientSource, SOURCE_OPTIONS } from '../client-source.ts';
import type { Client } from '../../client.ts';
import { wrongType } from '../../core/argument-types.ts';
import { invalid } from '../../core/numbers.ts';
import { checkOptions } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError, propertyOf, QuorateError } from '../../core/quorate-error.ts';
import type { Logger } from '../../lib/logger.ts';
import { addIdempotency, type IdempotencyOptions } from './idempotency.ts';
import { addRateLimit, type RateCheck, type RateLimitOptions } from './rate-limit.ts';

/** Options of {@link fastifyQuorate}. An unknown option fails the startup with INVALID_ARGUMENT. */
export interface FastifyQuorateOptions extends ClientSource {
  /** The path of a readiness probe, which responds with 200 while the client is `connected`, else 503. Default: none. */
  readonly readiness?: string;
  /** Makes the `readiness` probe wait only for the first connection, which is recommended. Default: false. */
  readonly readyInOutage?: boolean;
}

/** The route option `config.quorate`. An invalid option throws INVALID_ARGUMENT when the route is declared. */
export interface QuorateRouteConfig {
  /** Runs the handler once per `Idempotency-Key` header, and replays its response to repeated requests. */
  readonly idempotency?: IdempotencyOptions;
  /** Limits the requests to all instances together, and responds with 429 above the limit. */
  readonly rateLimit?: RateLimitOptions;
}

/** Marks the config of a route to which the plugin has added its hooks. The value is its `onRequest` check, if any. */
const APPLIED = Symbol('quorate applied');

/**
 * A Fastify plugin that connects, provides the client as `app.quorate`, applies each route's `config.quorate`, and
 * closes the client when the application closes. Await its registration before you declare routes. Without
 * `connectInBackground`, the registration rejects with UNAVAILABLE if no member responds within `connectTimeout`.
 *
 * @example
 * ```ts
 * await app.register(fastifyQuorate, { endpoints: '127.0.0.1:2379', readiness: '/ready', readyInOutage: true });
 * app.get('/search', { config: { quorate: { rateLimit: { limit: 10, window: 1_000 } } } }, search);
 * ```
 */
export const fastifyQuorate: FastifyPluginAsync<WithPasswordFile<FastifyQuorateOptions>> = Object.assign(register, {
  // These are the properties that `fastify-plugin` sets. The first makes the plugin apply to its parent's routes.
  [Symbol.for('skip-override')]: true,
  [Symbol.for('plugin-meta')]: { name: 'quorate', fastify: '>=5' },
});

async function register(app: FastifyInstance, options: WithPasswordFile<FastifyQuorateOptions>): Promise<void> {
  const names = { ...SOURCE_OPTIONS, readiness: true, readyInOutage: true } as const;
  checkOptions('fastifyQuorate', options, names);
  if (options === undefined) throw wrongType('the options of fastifyQuorate must be an object', options);
  const { readiness, readyInOutage = false, ...source } = options;
  if (readiness !== undefined && !(typeof readiness === 'string' && readiness.startsWith('/'))) {
    throw invalid("readiness must be a path such as '/ready'", readiness);
  }
  if (readyInOutage && readiness === undefined) throw invalidArgument('readyInOutage needs a readiness path');
  if (app.hasDecorator('quorate')) throw invalidArgument('fastifyQuorate is already registered');
  const { pluginTimeout = 0 } = app.initialConfig;
  if (pluginTimeout > 0 && (source.connectTimeout ?? 0) >= pluginTimeout) {
    throw invalid(`connectTimeout must be below Fastify's pluginTimeout of ${pluginTimeout} ms`, source.connectTimeout);
  }
  const client = await clientFrom('fastifyQuorate', source, adaptLogger(app.log));
  if (client !== source.client) app.addHook('onClose', () => client.close());
  app.decorate('quorate', client);
  app.decorateRequest('quorateLock', null);
  app.addHook('onRoute', function (route) {
    applyConfig(this, client, route);
  });
  app.addHook('onRequest', (request, reply, done) => {
    const { config } = request.routeOptions;
    if (propertyOf(config, 'quorate') === undefined) return done();
    if (APPLIED in config) {
      const check = config[APPLIED] as RateCheck | undefined;
      return check === undefined ? done() : void check(request, reply).then(() => done(), done);
    }
    // Fastify calls `onRoute` only for later routes. An earlier route must not run without the protection it declares.
    done(invalidArgument('this route was declared too early: await app.register(fastifyQuorate) first'));
  });
  if (readiness === undefined) return;
  app.get(readiness, { logLevel: 'warn' }, (_request, reply) => {
    const { state } = client;
    const isUp = readyInOutage ? isReady(client) : state === 'connected';
    void reply.code(isUp ? 200 : 503).send({ state });
  });
}

function applyConfig(app: FastifyInstance, client: Client, route: RouteOptions): void {
  const config = propertyOf(route.config, 'quorate') as QuorateRouteConfig | undefined;
  if (config === undefined) return;
  try {
    checkOptions('config.quorate', config, { idempotency: true, rateLimit: true });
    if (!client.isExactlyOnce)
      throw new QuorateError('UNSUPPORTED', { detail: 'config.quorate does not work on etcd' });
    const check = config.rateLimit === undefined ? undefined : addRateLimit(client, route, config.rateLimit);
    if (config.idempotency !== undefined) addIdempotency(app, client, route, config.idempotency);
    route.config = Object.assign({}, route.config, { [APPLIED]: check });
  } catch (cause) {
    if (!isQuorateError(cause)) throw cause;
    throw new QuorateError(cause.code, { detail: `${String(route.method)} ${route.url}: ${cause.detail}`, cause });
  }
}

/** Adapts pino, which takes the details of a message first, and treats later arguments as values for `%s`. */
function adaptLogger(log: FastifyBaseLogger): Logger {
  const at =
    (level: keyof Logger) =>
    (message: string, details: unknown): void =>
      log[level](details instanceof Error ? { err: details } : { quorate: details }, message);
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}
