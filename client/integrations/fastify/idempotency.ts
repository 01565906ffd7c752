/** Implements the `Idempotency-Key` header with `client.once`, whose result is the response of the route's handler. */
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import { ttlOf } from '../../api/txn.ts';
import { waitAtMost } from '../../calls/waiting.ts';
import type { Client } from '../../client.ts';
import { checkTtl } from '../../core/durations.ts';
import { checkMs, invalid } from '../../core/numbers.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError } from '../../core/quorate-error.ts';
import type { Grant } from '../../recipes/locks/grant.ts';
import { computeDigest, computeSortedDigest } from '../digest.ts';
import { HttpError } from '../http-error.ts';
import { type Recording, runHandler } from './handler-run.ts';
import { identifyCaller, formatRoute, setRetryAfter, unavailable } from './http.ts';
import { addPayloadHooks } from './payload-hooks.ts';
import { normalizeHeaders } from './raw-response.ts';
import { replay } from './replay.ts';
import { type ResponseContext, type StoredResponse, toRecord } from './stored-response.ts';

/** The route option `config.quorate.idempotency`. */
export interface IdempotencyOptions {
  /** Identifies the authenticated caller, so that no caller gets another's response. It runs after all `preHandler` hooks. */
  readonly scope: (request: FastifyRequest) => string;
  /** Whether a request without the header is rejected with 400. Otherwise it always runs the handler. Default: true. */
  readonly required?: boolean;
  /** How many ms a response is kept for replay, at least 1,000. Default: 24 hours. */
  readonly ttl?: number;
  /** How many ms a request waits for the cluster, or for a running request with the same key. Default: 10,000. */
  readonly timeout?: number;
  /** Returns the JSON data that must be equal in a repeated request, besides its URL. Default: `request.body`. */
  readonly fingerprint?: (request: FastifyRequest) => unknown;
  /** Whether `Set-Cookie`, `Authorization` and other credentials are stored and replayed. Readers of the record can use them. Default: false. */
  readonly replayCookies?: boolean;
}

interface Fingerprints {
  /** Depends on the order of fields. Stored records can have only this fingerprint. */
  readonly fingerprint: string;
  readonly sortedFingerprint?: string;
}

/** The value under an idempotency key. It has only the fingerprints if the response could not be stored. */
interface IdempotencyRecord extends Fingerprints {
  readonly response?: StoredResponse;
  /** Replaces `response` if the route's hooks changed the body. */
  readonly rewritten?: StoredResponse;
}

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
  replayCookies: true,
};
/** Thrown inside `once`, so that it stores nothing and the next request with the key runs the handler. */
const RETRYABLE = new Error('the response is not stored');

/** Wraps the route's handler. A hook would not do, because a later hook may still have to authenticate the caller. */
export function addIdempotency(
  app: FastifyInstance,
  client: Client,
  route: RouteOptions,
  options: IdempotencyOptions,
): void {
  const settings = settingsFrom(options);
  const safe = [route.method].flat().find((method) => method === 'GET' || method === 'HEAD');
  if (safe !== undefined) throw invalidArgument(`idempotency is for methods that change data, not for ${safe}`);
  const { handler } = route;
  addPayloadHooks(app, route);
  route.handler = function (request, reply) {
    const callHandler = (): unknown => handler.call(this, request, reply);
    const key = request.headers['idempotency-key'];
    if (key === undefined && !settings.required) return callHandler();
    if (typeof key !== 'string' || key === '' || key.length > KEY_LENGTH_MAX) {
      const message = `the request needs an Idempotency-Key header of 1 to ${KEY_LENGTH_MAX} characters`;
      throw new HttpError('QUORATE_IDEMPOTENCY_KEY_INVALID', message);
    }
    return serve({ client, settings, request, reply, callHandler }, key);
  };
}

function settingsFrom(options: IdempotencyOptions): Required<IdempotencyOptions> {
  checkOptions('idempotency', options, IDEMPOTENCY_OPTIONS);
  if (typeof options?.scope !== 'function') {
    throw invalid('idempotency.scope must be a function that identifies the caller of a request', options?.scope);
  }
  const { scope, required = true, timeout = TIMEOUT_MS, fingerprint = ({ body }): unknown => body } = options;
  checkMs('timeout', timeout);
  const ttl = ttlOf(options) ?? TTL_MS;
  checkTtl('ttl', ttl);
  if (typeof fingerprint !== 'function') throw invalid('idempotency.fingerprint must be a function', fingerprint);
  const { replayCookies = false } = options;
  return { scope, required, ttl, timeout, fingerprint, replayCookies };
}

/** Replays the stored response, or settles like the handler, so that Fastify treats its result and errors as usual. */
async function serve(exchange: Exchange, key: string): Promise<unknown> {
  const { client, settings, request, reply, callHandler } = exchange;
  const { ttl, timeout, replayCookies } = settings;
  const id = computeDigest(formatRoute(request), identifyCaller('idempotency.scope', settings.scope, request), key);
  const data: unknown = await settings.fingerprint(request);
  const fingerprints = {
    fingerprint: computeDigest(request.url, data),
    sortedFingerprint: computeSortedDigest(request.url, data),
  };
  const accepted = String(request.headers['accept-encoding'] ?? '');
  const context = { before: normalizeHeaders(reply.getHeaders()), accepted, replayCookies };
  const locked = Promise.withResolvers<undefined>();
  const recorded = Promise.withResolvers<Recording>();
  const run = async (lock: Grant): Promise<IdempotencyRecord> => {
    // Fastify's `handlerTimeout` may have responded while this request waited.
    if (reply.sent) throw RETRYABLE;
    Object.assign(request, { quorateLock: lock });
    locked.resolve(undefined);
    return { ...fingerprints, ...responseFields(request, await recorded.promise, context) };
  };
  const stored = client.once(`http/${id}`, run, { ttl, timeout });
  let earlier: IdempotencyRecord | undefined;
  try {
    earlier = await Promise.race([locked.promise, stored]);
  } catch (error) {
    if (reply.sent) return undefined;
    if (!isQuorateError(error, 'DEADLINE_EXCEEDED') || client.state !== 'connected') throw unavailable(reply, error);
    setRetryAfter(reply);
    throw new HttpError('QUORATE_IDEMPOTENCY_IN_PROGRESS', 'a request with this Idempotency-Key is still in progress');
  }
  if (earlier !== undefined) {
    if (!reply.sent) replay(reply, responseToReplay(earlier, fingerprints), context);
    return reply;
  }
  stored.catch((error: unknown) => {
    if (error === RETRYABLE) return;
    request.log.error({ err: error }, 'the response may not be stored: a retry can run the handler again');
  });
  const wait = (work: Promise<unknown>): Promise<unknown> => waitAtMost(client.clock, timeout, work);
  const { result, recording } = runHandler({ reply, callHandler, wait, stored });
  recorded.resolve(recording);
  return result;
}

function responseFields(
  request: FastifyRequest,
  recording: Recording,
  context: ResponseContext,
): Pick<IdempotencyRecord, 'response' | 'rewritten'> {
  if (recording.isRetryable) throw RETRYABLE;
  const response = recording.response && toRecord(recording.response, recording.handled, context);
  if (response !== undefined) return recording.isRewritten ? { rewritten: response } : { response };
  request.log.warn('the response is too large, incomplete or missing: a retry gets 409');
  return {};
}

function responseToReplay(outcome: IdempotencyRecord, expected: Required<Fingerprints>): StoredResponse {
  if (outcome.fingerprint !== expected.fingerprint && outcome.sortedFingerprint !== expected.sortedFingerprint) {
    throw new HttpError('QUORATE_IDEMPOTENCY_KEY_REUSED', 'this Idempotency-Key was used for a different request');
  }
  const response = outcome.response ?? outcome.rewritten;
  if (response !== undefined) return response;
  throw new HttpError('QUORATE_IDEMPOTENCY_NO_REPLAY', 'the request was processed, but its response was not stored');
}
