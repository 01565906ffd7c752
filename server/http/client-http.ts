/**
 * HTTP for clients that do not speak gRPC, on the port of those that do. Decides who may ask, and hands each request on by its path.
 * Connections and requests come from the client door, which also counts them.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { InvariantError } from '../lib/assert.js';
import type { Clock } from '../lib/clock.js';
import type { Logger } from '../lib/logger.js';
import { LogThrottle } from '../lib/log-throttle.js';
import { CloseLog } from '../rpc/listener/close-log.js';
import type { Caller } from './caller.js';
import type { ForeignPages } from './origin-check.js';
import type { Gateway } from './gateway/gateway.js';
import { logLimitCloses } from './limit-closes.js';
import { overview } from './overview.js';
import type { OwnLeases } from './rest/locks.js';
import { PlainApi } from './rest/rest-api.js';
import { type Exchange, exchangeOf, reply, replyAndHangUp } from './reply.js';
import { type Answer, Routes, text } from './routes.js';
import { Turns } from './pipelining.js';
import { asksForWebSocket, exchangeOn, putBack } from './upgrades.js';

export interface ClientHttpParts {
  /** Answered on every HTTP port. */
  readonly routes: Routes;
  readonly pages: ForeignPages;
  readonly door: Caller['door'];
  readonly leases: OwnLeases;
  /** Of a message, as gRPC's clients may send it. */
  readonly messageBytesMax: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** As gRPC's clients may send. */
const HEADER_BYTES_MAX = 64 * 1024;
const HEADERS_MS = 10_000;
/** For a next request. Longer than clients keep a connection, so that none is closed while one is on its way. */
const IDLE_MS = 300_000;
const LIMITS = { maxHeaderSize: HEADER_BYTES_MAX, headersTimeout: HEADERS_MS, keepAliveTimeout: IDLE_MS };
const CHECK_MS = 1_000;
/** The log names a caller and why it was refused this often at most. */
const LOG_INTERVAL_MS = 60_000;

export class ClientHttp {
  readonly #parts: ClientHttpParts;
  readonly #log: LogThrottle;
  readonly #closeLog: CloseLog;
  /** Answered here alone. */
  readonly #ownRoutes = new Routes();
  readonly #server: Server;
  /** Makes of a stream what HTTP/1.1 has: a request and a response. */
  readonly #streams = createHttp2Server();
  /** Loaded for the first who asks: most members never need it. */
  #gateway: Promise<Gateway> | undefined;
  readonly #plainApi: PlainApi;
  #isDraining = false;

  constructor(parts: ClientHttpParts) {
    this.#parts = parts;
    this.#plainApi = new PlainApi(parts);
    this.#ownRoutes.add('/', () => text(200, overview(parts.routes.paths)));
    this.#log = new LogThrottle(parts.clock, LOG_INTERVAL_MS);
    this.#closeLog = new CloseLog(parts.clock, parts.logger);
    this.#server = createServer({
      ...LIMITS,
      // Some requests are a stream that goes on for as long as the client likes; whoever reads a whole one has a limit.
      requestTimeout: 0,
      connectionsCheckingInterval: CHECK_MS,
    });
    const turns = new Turns(
      (exchange) => this.#take(exchange),
      (exchange, refusal) => this.#refuse(exchange, refusal),
    );
    this.#server.on('request', (request, response) => turns.take(exchangeOf(request, response)));
    this.#server.on('upgrade', (request, socket: Socket, head) => this.#upgrade(request, socket, head));
    // It never listens by itself, and looks after its connections only from then on.
    this.#server.emit('listening');
    this.#streams.on('request', (request, response) => {
      // The connection on which it came to this process: see relay.ts.
      Object.defineProperty(request, 'socket', { value: request.stream.session?.socket });
      // They are made to be used in place of each other.
      this.#take(exchangeOf(request as unknown as IncomingMessage, response as unknown as ServerResponse));
    });
  }

  readonly takeConnection = (socket: Socket): void => {
    logLimitCloses(socket, LIMITS, this.#closeLog);
    this.#server.emit('connection', socket);
  };

  readonly takeStream = (...stream: readonly unknown[]): void => {
    this.#streams.emit('stream', ...stream);
  };

  drain(): void {
    this.#isDraining = true;
    this.#server.close();
  }

  #take(exchange: Exchange): void {
    const { request, response } = exchange;
    // What breaks a connection is the client's business.
    for (const side of [request, response]) side.on('error', () => undefined);
    if (request.httpVersionMajor === 1 && this.#isDraining) response.setHeader('connection', 'close');
    response.setHeader('x-content-type-options', 'nosniff');
    const refusal = this.#refusalOf(request);
    if (refusal !== undefined) {
      this.#refuse(exchange, refusal);
      return;
    }
    const { headers, method } = request;
    for (const [name, value] of Object.entries(this.#parts.pages.sharing(headers)))
      if (value !== undefined) response.setHeader(name, value);
    if (method === 'OPTIONS') reply(exchange, text(200, ''));
    else void this.#answer(exchange).catch((error: unknown) => this.#failed(exchange, error));
  }

  #upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    if (!asksForWebSocket(request)) {
      putBack(request, socket, head);
      this.#server.emit('connection', socket);
      return;
    }
    const refusal = this.#refusalOf(request);
    if (refusal !== undefined) {
      this.#refuse(exchangeOn(request, socket), refusal);
      return;
    }
    this.#loadGateway()
      .then((gateway) => {
        if (gateway.upgrade(request, socket, head)) return;
        reply(exchangeOn(request, socket), text(404, 'WebSockets are for the streams below /v3\n'));
      })
      .catch((error: unknown) => this.#failed(exchangeOn(request, socket), error));
  }

  #refusalOf({ headers, socket, url = '' }: IncomingMessage): Answer | undefined {
    const { pages, routes } = this.#parts;
    const refusal = pages.refusalOfOrigin(headers);
    // TLS has proved the name already.
    if (refusal !== undefined || routes.has(url) || socket instanceof TLSSocket) return refusal;
    return pages.refusalOfHost(headers);
  }

  async #answer(exchange: Exchange): Promise<void> {
    const { method = '', url = '' } = exchange.request;
    if (/^\/v3(alpha|beta)?\//.test(url)) {
      await (await this.#loadGateway()).answer(exchange);
      return;
    }
    const plain = this.#plainApi.answer(exchange);
    if (plain !== undefined) return plain;
    const question = { method, target: url };
    const answer = this.#parts.routes.answerTo(question) ?? this.#ownRoutes.answerTo(question);
    reply(exchange, (await answer) ?? text(404, 'not found: GET / lists what there is\n'));
  }

  #loadGateway(): Promise<Gateway> {
    const { door, clock, messageBytesMax } = this.#parts;
    this.#gateway ??= import('./gateway/gateway.js').then(
      (loaded) => new loaded.Gateway({ door, clock, messageBytesMax, closeLog: this.#closeLog }),
    );
    return this.#gateway;
  }

  #failed(exchange: Exchange, error: unknown): void {
    if (error instanceof InvariantError) throw error;
    this.#parts.logger.error('a request failed for no foreseen reason', { method: exchange.request.url, error });
    if (exchange.response.headersSent) exchange.response.destroy();
    else reply(exchange, text(500, 'quorate: internal error\n'));
  }

  #refuse(exchange: Exchange, refusal: Answer): void {
    const { remoteAddress: address = '' } = exchange.request.socket;
    const reason = refusal.body.trim();
    if (this.#log.isDue(`${address} ${reason}`)) this.#parts.logger.warn('caller refused', { caller: address, reason });
    replyAndHangUp(exchange, refusal);
  }
}
