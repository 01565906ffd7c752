/** The entry point `quorate/fastify`. It needs Fastify 5. */
import type { Client } from '../../client.ts';
import type { Grant } from '../../recipes/locks/grant.ts';
import type { QuorateRouteConfig } from './plugin.ts';

export type { ClientSource } from '../client-source.ts';
export type { IdempotencyOptions } from './idempotency.ts';
export { fastifyQuorate, type FastifyQuorateOptions, type QuorateRouteConfig } from './plugin.ts';
export type { RateLimitOptions } from './rate-limit.ts';

declare module 'fastify' {
  interface FastifyInstance {
    /** The client of the `fastifyQuorate` plugin. */
    readonly quorate: Client;
  }
  interface FastifyRequest {
    /**
     * The lock of the request's idempotency key, with its fencing `token` and `signal`. It is held from the start of the
     * handler until the response is stored. Null before the handler, in a replay, and without an idempotency key.
     */
    readonly quorateLock: Grant | null;
  }
  interface FastifyContextConfig {
    /** The idempotency key and rate limit of this route. */
    quorate?: QuorateRouteConfig;
  }
}
