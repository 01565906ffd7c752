/**
 * Implements the `Idempotency-Key` header with `client.once`. The function that `once` runs calls the route's handler,
 * and returns the response that the route's `onSend` hook receives. That hook delays the response until it is stored.
 */
import { finished } from 'node:stream/promises';
import type { FastifyReply, FastifyRequest, onSendHookHandler, RouteOptions } from 'fastify';
import { createDeferred } from '#common/deferred.js';
import { ttlOf } from '../../api/txn.js';
import { waitAtMost } from '../../calls/waiting.js';
import type { Client } from '../../client.js';
import { checkMs, invalid } from '../../core/numbers.js';
import { checkOptions, DEFAULT_POLICY, type NamesOf, rejectAll } from '../../core/option-names.js';
import { invalidArgument, isQuorateError } from '../../core/quorate-error.js';
import { identifyCaller, computeDigest, HttpError, formatRoute, setRetryAfter, unavailable } from './http.js';
import { restore, responseStatus, type StoredResponse, captureResponse } from './stored-response.js';

/** The route option `config.quorate.idempotency`. */
export interface IdempotencyOptions {
  /** Identifies the authenticated caller, so that no caller gets another's response. It runs after all `preHandler` hooks. */
  readonly scope: (request: FastifyRequest) => string;
  /** Whether a request without the header is rejected with 400. Otherwise it always runs the handler. Default: true. */
  readonly required?: boolean;
  /** How many ms a response is kept for replay. Default: 24 hours. */
  readonly ttl?: number;
  /** How many ms a request waits for the cluster, or for a running request with the same key. Default: 10,000. */
  readonly timeout?: number;
  /** Returns the JSON data that must be equal in a repeated request, besides its URL. Default: `request.body`. */
  readonly fingerprint?: (request: FastifyRequest) => unknown;
}

/** The value under an idempotency key. It has no `response` if that could not be stored. */
interface Outcome {
  readonly fingerprint: string;
  readonly response?: StoredResponse | undefined;
}

/** The `onSend` hook of one request. It calls `send` with the payload to send. */
type Interceptor = (payload: unknown, send: (payload: unknown) => void) => void;

interface Exchange {
  readonly client: Client;
  readonly settings: Required<IdempotencyOptions>;
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
  readonly callHandler: () => unknown;
}

const TTL_MS = 86_400_000;
const TIMEOUT_MS = 10_000;
const KEY_LENGTH_MAX = 255;
const IDEMPOTENCY_OPTIONS: NamesOf<IdempotencyOptions> = {
  scope: true,
  required: true,
  ttl: true,
  timeout: true,
  fingerprint: true,
};
/** Thrown inside `once`, so that it stores nothing and the next request with the key runs the handler. */
const RETRYABLE = new Error('the response is not stored');

const interceptors = new WeakMap<FastifyReply, Interceptor>();

const onSend: onSendHookHandler = (_request, reply, payload, done) => {
  const intercept = interceptors.get(reply);
  interceptors.delete(reply);
  if (intercept === undefined) return done(null, payload);
  intercept(payload, (chosen) => done(null, chosen));
};

/** Wraps the route's handler. A hook would not do, because a later hook may still have to authenticate the caller. */
export function addIdempotency(client: Client, route: RouteOptions, options: IdempotencyOptions): void {
  const settings = settingsFrom(options);
  const safe = [route.method].flat().find((method) => method === 'GET' || method === 'HEAD');
  if (safe !== undefined) throw invalidArgument(`idempotency is for methods that change data, not for ${safe}`);
  const { handler } = route;
  route.onSend = [onSend, ...[route.onSend ?? []].flat()];
  route.handler = function (request, reply) {
    const callHandler = (): unknown => handler.call(this, request, reply);
    const key = request.headers['idempotency-key'];
    if (key === undefined && !settings.required) return callHandler();
    if (typeof key !== 'string' || key === '' || key.length > KEY_LENGTH_MAX) {
      const message = `the request needs an Idempotency-Key header of 1 to ${KEY_LENGTH_MAX} characters`;
      throw new HttpError('QUORATE_IDEMPOTENCY_KEY_INVALID', message);
    }
    serve({ client, settings, request, reply, callHandler }, key).catch((error: unknown) => sendError(reply, error));
    return undefined;
  };
}

function settingsFrom(options: IdempotencyOptions): Required<IdempotencyOptions> {
  checkOptions(DEFAULT_POLICY, 'idempotency', options, IDEMPOTENCY_OPTIONS, rejectAll);
  if (typeof options?.scope !== 'function') {
    throw invalid('idempotency.scope must be a function that identifies the caller of a request', options?.scope);
  }
  const { scope, required = true, timeout = TIMEOUT_MS, fingerprint = ({ body }): unknown => body } = options;
  checkMs('timeout', timeout);
  if (typeof required !== 'boolean') throw invalid('idempotency.required must be true or false', required);
  if (typeof fingerprint !== 'function') throw invalid('idempotency.fingerprint must be a function', fingerprint);
  return { scope, required, ttl: ttlOf(options) ?? TTL_MS, timeout, fingerprint };
}

async function serve(exchange: Exchange, key: string): Promise<void> {
  const { client, settings, request, reply } = exchange;
  const { ttl, timeout } = settings;
  const id = computeDigest(formatRoute(request), identifyCaller('idempotency.scope', settings.scope, request), key);
  const fingerprint = computeDigest(request.url, await settings.fingerprint(request));
  let hasRun = false;
  const stored = createDeferred<void>();
  const run = async (): Promise<Outcome> => {
    // Fastify's `handlerTimeout` may have responded while this request waited.
    if (reply.sent) throw RETRYABLE;
    hasRun = true;
    return { fingerprint, response: await runHandler(exchange, stored.promise) };
  };
  let outcome: Outcome;
  try {
    outcome = await client.once(`http/${id}`, run, { ttl, timeout });
  } catch (error) {
    if (error === RETRYABLE) return;
    if (hasRun)
      return request.log.error({ err: error }, 'the response may not be stored: a retry can run the handler again');
    if (!isQuorateError(error, 'DEADLINE_EXCEEDED') || client.state !== 'connected') throw unavailable(reply, error);
    setRetryAfter(reply);
    throw new HttpError('QUORATE_IDEMPOTENCY_IN_PROGRESS', 'a request with this Idempotency-Key is still in progress');
  } finally {
    stored.resolve();
  }
  if (!hasRun) replay(reply, outcome, fingerprint);
}

function replay(reply: FastifyReply, { fingerprint, response }: Outcome, expected: string): void {
  if (fingerprint !== expected) {
    throw new HttpError('QUORATE_IDEMPOTENCY_KEY_REUSED', 'this Idempotency-Key was used for a different request');
  }
  if (response === undefined) {
    throw new HttpError('QUORATE_IDEMPOTENCY_NO_REPLAY', 'the request was processed, but its response was not stored');
  }
  // The application's own `onSend` hooks run first, and have already transformed the stored body once.
  interceptors.set(reply, (_payload, send) => send(restore(reply, response)));
  void reply.send(restore(reply, response));
}

/** Calls the handler, and returns its response if that can be stored. The response is sent once `stored` resolves. */
async function runHandler(exchange: Exchange, stored: Promise<void>): Promise<StoredResponse | undefined> {
  const { client, settings, request, reply } = exchange;
  const responded = createDeferred<void>();
  let seen: { readonly isRetryable: boolean; readonly response: StoredResponse | undefined } | undefined;
  interceptors.set(reply, (payload, send) => {
    const status = responseStatus(reply, payload);
    seen = { isRetryable: status >= 500 || status === 429, response: captureResponse(reply, payload) };
    responded.resolve();
    if (seen.isRetryable) return send(payload);
    waitAtMost(client.clock, settings.timeout, stored)
      .then(() => (reply.sent ? undefined : send(payload)))
      .catch((error: unknown) => sendError(reply, error));
  });
  const handled = callAndSend(exchange, () => seen !== undefined || reply.sent);
  // A closed connection alone does not end the work: the caller's retry needs the response of this run.
  await Promise.race([responded.promise, Promise.allSettled([handled, finished(reply.raw)])]);
  if (!reply.sent) await waitAtMost(client.clock, settings.timeout, responded.promise);
  if (seen?.isRetryable ?? reply.statusCode >= 500) {
    // After a `handlerTimeout` the handler is still running, and a retry must wait for it.
    await handled;
    throw RETRYABLE;
  }
  if (seen?.response === undefined)
    request.log.warn('the response is a stream, too large or missing: a retry gets 409');
  return seen?.response;
}

/** Calls the handler and sends its result, as Fastify does. Fastify itself would take a delayed response for none. */
async function callAndSend({ request, reply, callHandler }: Exchange, hasResponded: () => boolean): Promise<void> {
  try {
    const returned = callHandler();
    const result: unknown = await returned;
    // An async handler that returns nothing sends an empty response. But `return reply` also resolves with nothing when
    // the connection closes, and such a handler may still send its response.
    const isEmpty = returned !== undefined && !reply.raw.headersSent && !request.socket.destroyed;
    if (!hasResponded() && (result !== undefined || isEmpty)) void reply.send(result);
  } catch (error) {
    if (hasResponded()) request.log.error({ err: error }, 'the handler failed after it had responded');
    else sendError(reply, error);
  }
}

/** Passes `error` to the application's error handler. `reply.send` would treat any other value as a response body. */
function sendError(reply: FastifyReply, error: unknown): void {
  void reply.send(
    error instanceof Error ? error : new Error('the handler threw a value that is no Error', { cause: error }),
  );
}
