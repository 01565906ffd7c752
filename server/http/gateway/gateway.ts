/**
 * etcd's JSON gateway, which offers the gRPC API over plain HTTP. Each request becomes an in-process call, so it gets
 * the same authorization, limits and audit logging as a gRPC call.
 */
import { yieldToEventLoop } from '../../lib/clock.ts';
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { CloseLog } from '../../rpc/listener/close-log.ts';
import type { LocalStatus } from '../../rpc/call/in-process.ts';
import { tooLargeText } from '../../rpc/framing/message-frame.ts';
import { timeoutMsFrom } from '../../rpc/framing/headers.ts';
import { BadBody, readBody } from '../body.ts';
import { type ApiDeps, callerOf } from '../caller.ts';
import { type Exchange, reply } from '../reply.ts';
import { JSON_TYPE, text } from '../routes.ts';
import { fail, failStream, toGatewayFailure } from './failures.ts';
import { BadJson, messageFromJson } from './json-request.ts';
import { JsonSplitter } from './json-splitter.ts';
import { type JsonStream, openJsonStream, type Piece } from './json-stream.ts';
import { JsonText, PIECE } from './json-text.ts';
import { type GatewayMethod, gatewayMethods } from './methods.ts';
import { WebSockets } from './web-sockets.ts';

/** A JSON request may be this many times the protobuf size limit: base64 adds a third, and field names add more. */
const JSON_GROWTH = 2;

const OK_HEADERS: OutgoingHttpHeaders = {
  'content-type': JSON_TYPE,
  'cache-control': 'no-store',
  'grpc-metadata-content-type': 'application/grpc',
};

export class Gateway {
  readonly #deps: ApiDeps;
  readonly #jsonBytesMax: number;
  readonly #methods = gatewayMethods();
  readonly #webSockets: WebSockets;

  constructor(deps: ApiDeps, closeLog: CloseLog) {
    this.#deps = deps;
    this.#jsonBytesMax = deps.messageBytesMax * JSON_GROWTH;
    this.#webSockets = new WebSockets(this.#jsonBytesMax, closeLog, deps.heap);
  }

  /** Serves a request under /v3. Rejects only on an unexpected error. */
  async answer(exchange: Exchange): Promise<void> {
    const method = this.#methodOf(exchange.request);
    if (method === undefined) return reply(exchange, text(404, 'Not Found\n'));
    if (exchange.request.method !== 'POST') {
      return reply(exchange, text(405, 'Method Not Allowed\n'), { allow: 'POST' });
    }
    try {
      if (method.kind === 'bidi_streaming') this.#serveBidirectional(exchange, method);
      else await this.#serveSingleRequest(exchange, method);
    } catch (error) {
      fail(exchange, toGatewayFailure(error));
    }
  }

  /**
   * Upgrades a request to a WebSocket. Returns false, without touching the socket, if the path is not a streaming
   * method. `head` holds the bytes that were read after the request headers.
   */
  upgrade(request: IncomingMessage, socket: Socket, head: Buffer): boolean {
    const method = this.#methodOf(request);
    if (method === undefined || method.kind === 'unary') return false;
    this.#webSockets.take(request, socket, head, method, callerOf(request, this.#deps.inProcess));
    return true;
  }

  #methodOf({ url = '' }: IncomingMessage): GatewayMethod | undefined {
    return this.#methods.get(url.replace(/\?.*$/s, '').replace(/^\/v3(alpha|beta)\//, '/v3/'));
  }

  /** Serves a unary or server-streaming method, whose HTTP body is a single request. */
  async #serveSingleRequest(exchange: Exchange, method: GatewayMethod): Promise<void> {
    const { inProcess, heap, messageBytesMax } = this.#deps;
    const { request } = exchange;
    const json = (await readBody(request, this.#jsonBytesMax, this.#deps)).toString();
    const message = messageFromJson(method.request, json, heap);
    if (method.kind === 'server_streaming') {
      this.#open(exchange, method).send(message);
      return;
    }
    const { metadata, from } = callerOf(request, inProcess);
    if (message.length > messageBytesMax) throw new BadBody(413, tooLargeText(message.length, messageBytesMax));
    const timeoutMs = timeoutIn(request);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const over = inProcess.unary(method.path, message, { metadata, from, timeoutMs }, (status, answer) => {
      if (answer === undefined) resolve(fail(exchange, status));
      else this.#sendJson(exchange, method, answer).then(resolve, reject);
    });
    void exchange.over.then(over);
    // An `await` would keep the request's JSON text on the heap until a slow client has read the response.
    return promise;
  }

  async #sendJson({ response }: Exchange, method: GatewayMethod, message: Uint8Array): Promise<void> {
    const json = new JsonText(method.response, message);
    // Pieces wait for a slow client as Buffers, which are outside the heap.
    const nextPiece = (): Buffer | undefined => {
      const piece = json.next(PIECE);
      return piece === undefined ? undefined : Buffer.from(piece);
    };
    const first = nextPiece() ?? '';
    let next = nextPiece();
    if (next === undefined) {
      response.writeHead(200, { ...OK_HEADERS, 'content-length': Buffer.byteLength(first) });
      response.end(first);
      return;
    }
    response.writeHead(200, OK_HEADERS);
    response.write(first);
    for (; next !== undefined && !response.destroyed; next = nextPiece()) {
      if (!response.write(next)) await drained(response);
      else await yieldToEventLoop(this.#deps.clock);
    }
    response.end();
  }

  /** Serves a bidirectional stream as JSON objects in both HTTP bodies. Responses may continue after the last request. */
  #serveBidirectional(exchange: Exchange, method: GatewayMethod): void {
    const { request } = exchange;
    const splitter = new JsonSplitter(this.#jsonBytesMax);
    const stream = this.#open(exchange, method);
    let waiting = 0;
    const orFail = (read: () => void): void => {
      try {
        read();
      } catch (error) {
        request.removeAllListeners('data');
        stream.cancel();
        if (stream.isMidResponse()) exchange.response.destroy();
        else if (exchange.response.headersSent) failStream(exchange, toGatewayFailure(error));
        else fail(exchange, toGatewayFailure(error));
      }
    };
    request.on('data', (chunk: Buffer) =>
      orFail(() => {
        for (const json of splitter.add(chunk)) {
          waiting += 1;
          request.pause();
          stream.send(messageFromJson(method.request, json, this.#deps.heap), () => {
            waiting -= 1;
            if (waiting === 0) request.resume();
          });
        }
      }),
    );
    request.on('end', () =>
      orFail(() => {
        splitter.end();
        stream.end();
      }),
    );
  }

  #open(exchange: Exchange, method: GatewayMethod): JsonStream {
    const { request, response } = exchange;
    const stream = openJsonStream(method, callerOf(request, this.#deps.inProcess), {
      suffix: '\n',
      write(piece) {
        if (!response.headersSent) response.writeHead(200, OK_HEADERS);
        return writePiece(response, piece);
      },
      end: (status) => endStream(exchange, status),
    });
    response.on('drain', () => stream.resume());
    void exchange.over.then(() => stream.cancel());
    return stream;
  }
}

/** Returns the `Grpc-Timeout` header in milliseconds, or undefined without one. Throws BadJson if it is malformed. */
function timeoutIn({ headers: { 'grpc-timeout': header } }: IncomingMessage): number | undefined {
  const timeoutMs = timeoutMsFrom(header);
  if (timeoutMs === undefined)
    throw new BadJson(`Grpc-Timeout: "${header?.toString()}" is not a duration such as 5S or 100m`);
  return timeoutMs === Infinity ? undefined : timeoutMs;
}

/**
 * Writes all pieces of a response as one HTTP chunk, because gateway clients parse each chunk as one message. This
 * function frames the chunk itself: Node.js would choose the boundaries by writes or ticks.
 */
function writePiece(response: ServerResponse, { json, isFirst, isLast, totalBytes }: Piece): boolean {
  // HTTP/1.0 and HTTP/2 have no chunks.
  if (!response.chunkedEncoding) return response.write(json);
  response.chunkedEncoding = false;
  if (isFirst) response.write(`${totalBytes().toString(16)}\r\n`);
  let hasRoom = response.write(json);
  if (isLast) hasRoom = response.write('\r\n');
  response.chunkedEncoding = true;
  return hasRoom;
}

/** Resolves when the response accepts more data or is closed. */
function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const go = (): void => {
      response.off('drain', go);
      response.off('close', go);
      resolve();
    };
    response.on('drain', go);
    response.on('close', go);
  });
}

function endStream(exchange: Exchange, status: LocalStatus): void {
  const { response } = exchange;
  if (response.writableEnded) return;
  if (status.name !== 'OK') return failStream(exchange, status);
  if (!response.headersSent) response.writeHead(200, OK_HEADERS);
  response.end();
}
