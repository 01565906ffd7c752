/** Runs the handler of an idempotent route and records its response, even if the caller has disconnected. */
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { FastifyReply } from 'fastify';
import { afterRouteHooks, beforeRouteHooks } from './payload-hooks.ts';
import { normalizeHeaders, observe, recordResponse } from './raw-response.ts';
import { BODY_BYTES_MAX, decompress, type HeaderValues, type RawResponse } from './stored-response.ts';

export interface HandlerRunDeps {
  readonly reply: FastifyReply;
  readonly callHandler: () => unknown;
  /** Resolves when `work` settles or the route's `timeout` has passed. */
  readonly wait: (work: Promise<unknown>) => Promise<unknown>;
  /** Settles when the response is stored. The end of the response waits for it. */
  readonly stored: Promise<unknown>;
}

export interface Recording {
  /** Whether the next request with the key should run the handler again. */
  readonly isRetryable: boolean;
  /** Undefined if the response is too large, incomplete or missing. */
  readonly response: RawResponse | undefined;
  /** The response headers when the handler sent its result, before the hooks ran. */
  readonly handled: HeaderValues;
  /** Whether the route's `onSend` hooks may have changed the body, other than by compressing it. */
  readonly isRewritten: boolean;
}

export interface HandlerRun {
  /** The handler's return value or error, for Fastify to send. */
  readonly result: Promise<unknown>;
  readonly recording: Promise<Recording>;
}

const isRetryStatus = (status: number): boolean => status >= 500 || status === 429;
const isClosed = ({ raw, request }: FastifyReply): boolean => raw.destroyed || request.socket?.destroyed;

export function runHandler(deps: HandlerRunDeps): HandlerRun {
  const { reply, wait, stored } = deps;
  const incomplete = Promise.withResolvers<undefined>();
  const hold = (): Promise<unknown> | undefined => (isRetryStatus(reply.statusCode) ? undefined : wait(stored));
  const responded = Promise.race([incomplete.promise, recordResponse(reply.raw, hold)]);
  let handled: HeaderValues | undefined;
  const sendReply = reply.send.bind(reply);
  reply.send = (payload) => {
    handled ??= normalizeHeaders(reply.getHeaders());
    return sendReply(payload);
  };
  let original: unknown;
  beforeRouteHooks.set(reply, (payload, send) => {
    original = payload;
    send(payload);
  });
  afterRouteHooks.set(reply, (payload, send) => {
    // Fastify destroys a stream if the connection is closed, but the caller's retry needs its content.
    const stream = isClosed(reply) ? toStream(reply, payload) : undefined;
    if (stream === undefined) return send(payload);
    const reading = readBody(stream);
    void wait(reading).then(() => stream.destroy());
    reading.then(send).catch(() => incomplete.resolve(undefined));
  });
  const { result, returned } = startHandler(deps);
  const record = async (): Promise<Recording> => {
    // A closed connection alone does not end the run, and a handler that has returned can still send from a callback.
    const closed = isClosed(reply) ? Promise.resolve() : finished(reply.raw);
    const abandoned = Promise.allSettled([returned, closed]).then(() => wait(responded));
    const response = await Promise.race([responded, abandoned.then(() => undefined)]);
    const isRetryable = isRetryStatus(response?.status ?? reply.statusCode);
    // After a `handlerTimeout` the handler is still running, and a retry must wait for it.
    if (isRetryable) await returned;
    const isRewritten = response !== undefined && !hasBody(response, original ?? '');
    return { isRetryable, response, handled: handled ?? response?.headers ?? {}, isRewritten };
  };
  return { result, recording: record() };
}

/** Calls the handler. `returned` resolves when the handler has finished, or only waits for its reply. */
function startHandler({ reply, callHandler }: HandlerRunDeps): { result: Promise<unknown>; returned: Promise<void> } {
  const returned = Promise.withResolvers<void>();
  let sendsItself = false;
  observe(reply, 'send', () => (sendsItself = true));
  // A handler that returns or awaits `reply` may never settle once the connection is closed.
  observe(reply, 'then', () => {
    sendsItself = true;
    returned.resolve();
  });
  const call = async (): Promise<unknown> => {
    try {
      const direct = callHandler();
      // A synchronous handler that returns nothing sends its response from a callback.
      const value: unknown = await Promise.resolve(direct === undefined ? reply : direct);
      if (value !== undefined) return value;
      // Fastify sends no empty response on a closed connection. With any status but 204, the handler may have given up.
      if (!sendsItself && reply.statusCode === 204 && isClosed(reply)) void reply.send();
      // Fastify would send an empty response over one that is still in its hooks, and that would be stored.
      return sendsItself ? await reply : undefined;
    } finally {
      returned.resolve();
    }
  };
  return { result: call(), returned: returned.promise };
}

function hasBody(response: RawResponse, payload: unknown): boolean {
  if (typeof payload !== 'string' && !Buffer.isBuffer(payload)) return false;
  const body = typeof payload === 'string' ? Buffer.from(payload) : payload;
  return body.equals(response.body) || body.equals(decompress(response).body);
}

/** Returns the stream of a streamed payload. The status and headers of a `Response` are set on `reply`. */
function toStream(reply: FastifyReply, payload: unknown): Readable | undefined {
  if (payload instanceof Response && payload.body !== null) {
    void reply.code(payload.status);
    for (const [name, value] of payload.headers) void reply.header(name, value);
    return Readable.fromWeb(payload.body);
  }
  if (payload instanceof ReadableStream) return Readable.fromWeb(payload);
  // Streams of the package readable-stream do not inherit from Node's class.
  const stream = payload as Partial<Readable> | null | undefined;
  return stream?.pipe !== undefined && Symbol.asyncIterator in stream ? (stream as Readable) : undefined;
}

/** Reads a stream to its end, or until it is too large to store. */
async function readBody(stream: AsyncIterable<string | Uint8Array>): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of stream) {
    chunks.push(Buffer.from(chunk));
    bytes += Buffer.byteLength(chunk);
    if (bytes > BODY_BYTES_MAX) break;
  }
  return Buffer.concat(chunks);
}
