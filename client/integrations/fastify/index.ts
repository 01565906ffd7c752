/** The entry point `quorate/fastify`. It needs Fastify 5 or later. */
import type { Client } from '../../client.js';
import type { QuorateRouteConfig } from './plugin.js';

export type { ClientSource } from '../client-source.js';
export type { IdempotencyOptions } from './idempotency.js';
export { fastifyQuorate, type FastifyQuorateOptions, type QuorateRouteConfig } from './plugin.js';
export type { RateLimitOptions } from './rate-limit.js';

declare module 'fastify' {
  interface FastifyInstance {
    /** The client of the `fastifyQuorate` plugin. */
    readonly quorate: Client;
  }
  interface FastifyContextConfig {
    /** The idempotency key and rate limit of this route. */
    quorate?: QuorateRouteConfig;
  }
}
