/** Gives one request access to its payload before and after the `onSend` hooks of its route. */
import type { FastifyInstance, FastifyReply, onSendHookHandler, RouteOptions } from 'fastify';

/** Receives a payload, and calls `send` with the payload for the next hook. */
type Interceptor = (payload: unknown, send: (payload: unknown) => void) => void;

/** Runs once, after the hooks that were added with `addHook`. */
export const beforeRouteHooks: WeakMap<FastifyReply, Interceptor> = new WeakMap();
/** Runs once, after all other hooks. */
export const afterRouteHooks: WeakMap<FastifyReply, Interceptor> = new WeakMap();

export function addPayloadHooks(app: FastifyInstance, route: RouteOptions): void {
  route.onSend = [createHook(beforeRouteHooks), ...[route.onSend ?? []].flat()];
  // The `onRoute` hooks of later plugins, such as @fastify/compress, have yet to append their hooks.
  void app.after(() => {
    route.onSend = [...[route.onSend ?? []].flat(), createHook(afterRouteHooks)];
  });
}

function createHook(interceptors: WeakMap<FastifyReply, Interceptor>): onSendHookHandler {
  return (_request, reply, payload, done) => {
    const intercept = interceptors.get(reply);
    interceptors.delete(reply);
    if (intercept === undefined) return done(null, payload);
    intercept(payload, (chosen) => done(null, chosen));
  };
}
