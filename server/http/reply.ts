/** Helpers for sending responses over both HTTP/1.1 and HTTP/2. */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Http2ServerRequest } from 'node:http2';
import { InvariantError } from '../../common/assert.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import type { Logger } from '../lib/logger.ts';
import { RequestMemory } from '../lib/request-memory.ts';
import { REFUSED_BODY_TIMEOUT } from './limit-closes.ts';
import { type Answer, text } from './routes.ts';

export interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Resolves when the response has been sent completely or the client has disconnected. */
  readonly over: Promise<void>;
}

export function createExchange(request: IncomingMessage, response: ServerResponse): Exchange {
  const over = new Promise<void>((resolve) => void response.on('close', resolve));
  return { request, response, over };
}

const STRING_LENGTH_MAX = 4_096;

/** Returns a heap reservation that lasts until the response has been sent or the client has disconnected. */
export function openRequestMemory({ over }: Exchange, heap: HeapAccount): RequestMemory {
  const memory = new RequestMemory(heap);
  void over.then(() => memory.close());
  return memory;
}

/** Sends a complete, non-streaming response. */
export function reply(
  { response }: Pick<Exchange, 'response'>,
  { status, type, body }: Omit<Answer, 'body'> & { readonly body: string | Buffer },
  headers: OutgoingHttpHeaders = {},
): void {
  response.writeHead(status, {
    'content-type': type,
    'content-length': Buffer.byteLength(body),
    'cache-control': 'no-store',
    ...(status === 405 && { allow: 'GET, HEAD' }),
    ...headers,
  });
  // A client that reads slowly would keep a string on the heap.
  response.end(typeof body === 'string' && body.length > STRING_LENGTH_MAX ? Buffer.from(body) : body);
}

/** The time that a client has to finish sending the body of a rejected request. */
const REST_MS = 5_000;

/** Sends a response to a rejected request and discards the rest of that request. */
export function replyAndDiscardRequest(exchange: Exchange, answer: Answer, headers: OutgoingHttpHeaders = {}): void {
  const { request, response } = exchange;
  if (request.httpVersionMajor === 1) {
    if (isStillSending(request)) readRest(request);
    else response.setHeader('connection', 'close');
  }
  reply(exchange, answer, headers);
  if (request.httpVersionMajor > 1) (request as unknown as Http2ServerRequest).stream.close();
}

export function isStillSending({ complete, headers }: IncomingMessage): boolean {
  return !complete && (headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0);
}

/** Discards the rest of a request. Closing while the client sends would reset TCP and could lose the response. */
function readRest(request: IncomingMessage): void {
  const timer = setTimeout(() => {
    const error = new Error(`the body of a refused request did not end within ${REST_MS} ms`);
    request.socket.destroy(Object.assign(error, { code: REFUSED_BODY_TIMEOUT }));
  }, REST_MS);
  request.resume().on('close', () => clearTimeout(timer));
}

/** Logs an unexpected error, and responds with 500 or aborts a started response. Rethrows InvariantError, which is fatal. */
export function replyInternalError(
  exchange: Pick<Exchange, 'request' | 'response'>,
  error: unknown,
  logger: Logger,
): void {
  if (error instanceof InvariantError) throw error;
  logger.error('request failed with an unexpected error', { method: exchange.request.url, error });
  if (exchange.response.headersSent) exchange.response.destroy();
  else reply(exchange, text(500, 'quorate: internal error\n'));
}
