/** The entry point `quorate/rate-limit`: stores for rate limit middleware. It imports no framework. */
export { expressRateLimitStore, type ExpressRateLimitStore } from './express-store.ts';
export { fastifyRateLimitStore, type FastifyRateLimitStore } from './fastify-store.ts';
export type { RateLimitStoreOptions } from './hit-counter.ts';
