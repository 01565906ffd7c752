/**
 * etcd's JSON gateway: its API for programs that speak HTTP and no gRPC. Each request becomes a call of the services that serve gRPC, so it
 * is checked, limited and logged as any other.
 */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../lib/clock.js';
import type { CloseLog } from '../../rpc/listener/close-log.js';
import type { LocalStatus } from '../../rpc/call/in-process.js';
import { tooLargeText } from '../../rpc/framing/message-size.js';
import { timeoutMsFrom } from '../../rpc/framing/timeout-header.js';
import { BadBody, bodyOf } from '../body.js';
import { type Caller, callerOf } from '../caller.js';
import { type Exchange, reply } from '../reply.js';
import { JSON_TYPE, text } from '../routes.js';
import { fail, failStream, failureOf } from './failures.js';
import { BadJson, messageFromJson } from './json-request.js';
import { JsonSplitter } from './json-splitter.js';
import { JsonStream } from './json-stream.js';
import { JsonText, PIECE } from './json-text.js';
import { type GatewayMethod, gatewayMethods } from './methods.js';
import { WebSockets } from './web-sockets.js';

export interface GatewayParts {
  readonly door: Caller['door'];
  readonly clock: Clock;
  readonly closeLog: CloseLog;
  /** Of a request as gRPC's clients would send it. */
  readonly messageBytesMax: number;
}

/** Base64 takes a third more than bytes, and names take their part. */
const JSON_GROWTH = 2;

const ANSWERED: OutgoingHttpHeaders = {
  'content-type': JSON_TYPE,
  'cache-control': 'no-store',
  'grpc-metadata-content-type': 'application/grpc',
};

export class Gateway {
  readonly #parts: GatewayParts;
  /** Of a request in JSON. */
  readonly #jsonBytesMax: number;
  readonly #methods = gatewayMethods();
  readonly #webSockets: WebSockets;

  constructor(parts: GatewayParts) {
    this.#parts = parts;
    this.#jsonBytesMax = parts.messageBytesMax * JSON_GROWTH;
    this.#webSockets = new WebSockets(this.#jsonBytesMax, parts.closeLog);
  }

  /** Rejects with what nobody foresaw only. */
  async answer(exchange: Exchange): Promise<void> {
    const method = this.#methodOf(exchange.request);
    if (method === undefined) return reply(exchange, text(404, 'Not Found\n'));
    if (exchange.request.method !== 'POST') {
      return reply(exchange, text(405, 'Method Not Allowed\n'), { allow: 'POST' });
    }
    try {
      if (method.kind === 'bidi_streaming') this.#converse(exchange, method);
      else await this.#ask(exchange, method);
    } catch (error) {
      fail(exchange, failureOf(error));
    }
  }

  /** False: there is no stream at this path, and nothing has happened. `head`: what was read behind the request. */
  upgrade(request: IncomingMessage, socket: Socket, head: Buffer): boolean {
    const method = this.#methodOf(request);
    if (method === undefined || method.kind === 'unary') return false;
    this.#webSockets.take(request, socket, head, method, callerOf(request, this.#parts.door));
    return true;
  }

  #methodOf({ url = '' }: IncomingMessage): GatewayMethod | undefined {
    return this.#methods.get(url.replace(/\?.*$/s, '').replace(/^\/v3(alpha|beta)\//, '/v3/'));
  }

  /** One request. */
  async #ask(exchange: Exchange, method: GatewayMethod): Promise<void> {
    const { door, clock, messageBytesMax } = this.#parts;
    const { request } = exchange;
    const json = (await bodyOf(request, this.#jsonBytesMax, clock)).toString();
    if (method.kind === 'server_streaming') {
      const stream = this.#open(exchange, method);
      stream.send(json);
      return;
    }
    const { metadata, from } = callerOf(request, door);
    const message = messageFromJson(method.request, json);
    if (message.length > messageBytesMax) throw new BadBody(413, tooLargeText(message.length, messageBytesMax));
    const timeoutMs = timeoutIn(request);
    const over = door.unary(method.path, message, { metadata, from, timeoutMs }, (status, answer) => {
      if (answer === undefined) fail(exchange, status);
      else void this.#tell(exchange, new JsonText(method.response, answer));
    });
    void exchange.over.then(over);
  }

  async #tell({ response }: Exchange, json: JsonText): Promise<void> {
    const first = json.next(PIECE) ?? '';
    let next = json.next(PIECE);
    if (next === undefined) {
      response.writeHead(200, { ...ANSWERED, 'content-length': Buffer.byteLength(first) });
      response.end(first);
      return;
    }
    response.writeHead(200, ANSWERED);
    response.write(first);
    for (; next !== undefined && !response.destroyed; next = json.next(PIECE)) {
      if (!response.write(next)) await drained(response);
      else await new Promise<void>((resolve) => this.#parts.clock.defer(resolve));
    }
    response.end();
  }

  /** Requests follow each other, and so do answers. When the last request has come, some calls go on. */
  #converse(exchange: Exchange, method: GatewayMethod): void {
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
        if (exchange.response.headersSent) failStream(exchange, failureOf(error));
        else fail(exchange, failureOf(error));
      }
    };
    request.on('data', (chunk: Buffer) =>
      orFail(() => {
        for (const json of splitter.add(chunk)) {
          waiting += 1;
          request.pause();
          stream.send(json, () => {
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
    const stream = new JsonStream(method, callerOf(request, this.#parts.door), {
      tell(json) {
        if (!response.headersSent) response.writeHead(200, ANSWERED);
        // Readers take each chunk for one message.
        return response.write(`${json}\n`);
      },
      end: (status) => endStream(exchange, status),
    });
    response.on('drain', () => stream.resume());
    void exchange.over.then(() => stream.cancel());
    return stream;
  }
}

/** Undefined: the client waits for as long as it takes. */
function timeoutIn({ headers: { 'grpc-timeout': header } }: IncomingMessage): number | undefined {
  const timeoutMs = timeoutMsFrom(header);
  if (timeoutMs === undefined) throw new BadJson(`Grpc-Timeout: "${header?.toString()}" is no time such as 5S or 100m`);
  return timeoutMs === Infinity ? undefined : timeoutMs;
}

/** Its client takes more, or has gone. */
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
  if (!response.headersSent) response.writeHead(200, ANSWERED);
  response.end();
}
