/** Requests and their answers, over either version of HTTP. */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Http2ServerRequest } from 'node:http2';
import { REFUSED_BODY_TIMEOUT } from './limit-closes.js';
import type { Answer } from './routes.js';

export interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Resolves when the client has all of its answer, or has gone. */
  readonly over: Promise<void>;
}

export function exchangeOf(request: IncomingMessage, response: ServerResponse): Exchange {
  const over = new Promise<void>((resolve) => void response.on('close', resolve));
  return { request, response, over };
}

/** An answer that is whole. */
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
  response.end(body);
}

/** A refused caller may take so long to send what is left of its request. */
const REST_MS = 5_000;

/** The same, to a caller whose request is of no use any more. */
export function replyAndHangUp(exchange: Exchange, answer: Answer, headers: OutgoingHttpHeaders = {}): void {
  const { request, response } = exchange;
  if (request.httpVersionMajor === 1) {
    if (sendsOn(request)) readRest(request);
    else response.setHeader('connection', 'close');
  }
  reply(exchange, answer, headers);
  if (request.httpVersionMajor > 1) (request as unknown as Http2ServerRequest).stream.close();
}

function sendsOn({ complete, headers }: IncomingMessage): boolean {
  return !complete && (headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0);
}

/** Closed while its caller sends, a connection is reset, and the answer can be lost. */
function readRest(request: IncomingMessage): void {
  const timer = setTimeout(() => {
    const error = new Error(`the body of a refused request did not end within ${REST_MS} ms`);
    request.socket.destroy(Object.assign(error, { code: REFUSED_BODY_TIMEOUT }));
  }, REST_MS);
  request.resume().on('close', () => clearTimeout(timer));
}
