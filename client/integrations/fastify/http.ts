/** The errors and storage names that the idempotency key and the rate limit share. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { invalidArgument } from '../../core/quorate-error.ts';
import { type HttpError, unavailableError } from '../http-error.ts';

/** Sets `Retry-After`, which has whole seconds. */
export function setRetryAfter(reply: FastifyReply, ms = 1_000): void {
  void reply.header('retry-after', String(Math.max(1, Math.ceil(ms / 1_000))));
}

/** Sets `Retry-After`, and returns the 503 error for a failed call to the cluster. */
export function unavailable(reply: FastifyReply, cause: unknown): HttpError {
  setRetryAfter(reply);
  return unavailableError(cause);
}

/** Returns the method and URL pattern of the request's route. HEAD counts as GET, because it runs the same handler. */
export function formatRoute({ method, routeOptions }: FastifyRequest): string {
  return `${method === 'HEAD' ? 'GET' : method} ${routeOptions.url}`;
}

/** Calls the function of `option`. Throws unless it returns text, because all such callers would share one identity. */
export function identifyCaller(
  option: string,
  identify: (request: FastifyRequest) => string,
  request: FastifyRequest,
): string {
  const caller: unknown = identify(request);
  if (typeof caller === 'string' && caller !== '') return caller;
  throw invalidArgument(
    `${option} must return a non-empty string, not ${caller === '' ? 'an empty one' : typeof caller}`,
  );
}
