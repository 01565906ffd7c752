/** The errors and storage names that the idempotency key and the rate limit share. */
import { createHash } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { invalidArgument } from '../../core/quorate-error.js';

const STATUS_CODES = {
  QUORATE_IDEMPOTENCY_KEY_INVALID: 400,
  QUORATE_IDEMPOTENCY_IN_PROGRESS: 409,
  QUORATE_IDEMPOTENCY_NO_REPLAY: 409,
  QUORATE_IDEMPOTENCY_KEY_REUSED: 422,
  QUORATE_RATE_LIMITED: 429,
  QUORATE_UNAVAILABLE: 503,
} as const;

/** An error for the application's error handler. The caller sees its message, which never quotes the request. */
export class HttpError extends Error {
  override readonly name: string = 'QuorateHttpError';
  readonly code: keyof typeof STATUS_CODES;
  readonly statusCode: number;

  constructor(code: keyof typeof STATUS_CODES, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.statusCode = STATUS_CODES[code];
  }
}

/** Sets `Retry-After`, which has whole seconds. */
export function setRetryAfter(reply: FastifyReply, ms = 1_000): void {
  void reply.header('retry-after', String(Math.max(1, Math.ceil(ms / 1_000))));
}

/** Returns the 503 error for a failed call to the cluster. Only the log shows `cause`, which can name members. */
export function unavailable(reply: FastifyReply, cause: unknown): HttpError {
  setRetryAfter(reply);
  return new HttpError('QUORATE_UNAVAILABLE', 'the service is temporarily unavailable', { cause });
}

/** Returns a hash of fixed length, in which no character of one part can act as a separator between parts. */
export function computeDigest(...parts: readonly unknown[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex');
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
