/**
 * Plain HTTP on the client port. Checks the Origin and Host headers, and routes each request by path to the JSON
 * gateway, the REST API, the web console or the probes. The client port's listeners accept and limit the connections.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { UNIX_CLIENT } from '../rpc/listener/unix-socket.ts';
import { LogThrottle } from '../lib/log-throttle.ts';
import { GATEWAY_CODE_BYTES } from '../lib/memory-budget.ts';
import { CloseLog } from '../rpc/listener/close-log.ts';
import type { OriginCheck } from './origin-check.ts';
import { ConsoleHttp, type ConsoleDeps } from './console/console-http.ts';
import type { Gateway } from './gateway/gateway.ts';
import { logLimitCloses } from './limit-closes.ts';
import { restApi, type RestApiDeps } from './rest/rest-api.ts';
import { type Exchange, createExchange, reply, replyInternalError, replyAndDiscardRequest } from './reply.ts';
import { type Answer, Routes, text } from './routes.ts';
import { pipelined } from './pipelining.ts';
import { exchangeOn, isWebSocketHandshake } from './upgrades.ts';

export interface ClientHttpDeps extends RestApiDeps {
  /** The probe and metrics routes, which every HTTP port serves. */
  readonly routes: Routes;
  readonly originCheck: OriginCheck;
  /** Default: the web console is not served. */
  readonly webConsole?: ConsoleDeps | undefined;
}

/** The maximum size of the request headers, the same as for gRPC clients. */
const HEADER_BYTES_MAX = 64 * 1024;
const HEADERS_MS = 10_000;
/** The keep-alive timeout. It exceeds that of common clients, so the server never closes just as a request is sent. */
const IDLE_MS = 300_000;
const LIMITS = { maxHeaderSize: HEADER_BYTES_MAX, headersTimeout: HEADERS_MS, keepAliveTimeout: IDLE_MS };
const CHECK_MS = 1_000;
/** Minimum time between two warnings about the same client and reason. */
const LOG_INTERVAL_MS = 60_000;

export class ClientHttp {
  readonly #deps: ClientHttpDeps;
  readonly #log: LogThrottle;
  readonly #closeLog: CloseLog;
  /** The routes that only the client port serves. */
  readonly #ownRoutes = new Routes();
  readonly #server: Server;
  /** Never listens. It only wraps HTTP/2 streams in Node's HTTP/1.1-compatible request and response objects. */
  readonly #streams = createHttp2Server();
  /** Loaded on first use, because most members never receive a gateway request. */
  #gateway: Promise<Gateway> | undefined;
  readonly #onGatewayLoaded: () => void;
  readonly #restApi: ReturnType<typeof restApi>;
  readonly #console: ConsoleHttp | undefined;
  #isDraining = false;

  constructor(deps: ClientHttpDeps) {
    this.#deps = deps;
    this.#restApi = restApi(deps);
    this.#onGatewayLoaded = deps.heap.expectCode(GATEWAY_CODE_BYTES);
    this.#console = deps.webConsole && new ConsoleHttp({ ...deps, ...deps.webConsole });
    const more = this.#console === undefined ? [] : ['/console/               the web console'];
    this.#ownRoutes.add('/', () => text(200, overview([...more, ...deps.routes.paths])));
    this.#log = new LogThrottle(deps.clock, LOG_INTERVAL_MS);
    this.#closeLog = new CloseLog(deps.clock, deps.logger);
    this.#server = createServer({
      ...LIMITS,
      // No overall timeout, because streams last indefinitely. `bodyOf` times out non-streaming bodies.
      requestTimeout: 0,
      connectionsCheckingInterval: CHECK_MS,
      shouldUpgradeCallback: isWebSocketHandshake,
    });
    const take = pipelined(
      (exchange) => this.#take(exchange),
      (exchange, refusal) => this.#refuse(exchange, refusal),
      deps.heap,
      this.#closeLog,
    );
    this.#server.on('request', (request, response) => take(createExchange(request, response)));
    this.#server.on('upgrade', (request, socket: Socket, head) => this.#upgrade(request, socket, head));
    // This server never listens, but Node.js starts enforcing connection timeouts only after this event.
    this.#server.emit('listening');
    this.#streams.on('request', (request, response) => {
      // Expose the client's real socket, and not the in-memory connection of rpc/grpc-js/relay.ts.
      Object.defineProperty(request, 'socket', { value: request.stream.session?.socket });
      // Node's HTTP/2 compatibility API mirrors the HTTP/1.1 classes.
      this.#take(createExchange(request as unknown as IncomingMessage, response as unknown as ServerResponse));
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
    // An unhandled 'error' event from a broken connection would end the process.
    for (const side of [request, response]) side.on('error', () => undefined);
    if (request.httpVersionMajor === 1 && this.#isDraining) response.setHeader('connection', 'close');
    response.setHeader('x-content-type-options', 'nosniff');
    const refusal = this.#refusalOf(request);
    if (refusal !== undefined) {
      this.#refuse(exchange, refusal);
      return;
    }
    const { headers, method } = request;
    for (const [name, value] of Object.entries(this.#deps.originCheck.corsHeaders(headers)))
      if (value !== undefined) response.setHeader(name, value);
    if (method === 'OPTIONS') reply(exchange, text(200, ''));
    else void this.#route(exchange).catch((error: unknown) => replyInternalError(exchange, error, this.#deps.logger));
  }

  #upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    // While a body arrives, `socket` is a wrapper stream whose unhandled 'error' event would end the process.
    // `isWebSocketHandshake` excludes bodies by their headers. This check also holds if Node.js drops excess headers.
    if (!request.complete) {
      socket.destroy();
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
        reply(
          exchangeOn(request, socket),
          text(404, 'WebSockets are supported only for the streaming methods under /v3\n'),
        );
      })
      .catch((error: unknown) => replyInternalError(exchangeOn(request, socket), error, this.#deps.logger));
  }

  #refusalOf({ headers, socket, method, url = '' }: IncomingMessage): Answer | undefined {
    const { originCheck, routes } = this.#deps;
    // The console's script has no data, and a browser requests it with an Origin. It must load to show a refusal.
    const isConsoleScript = method === 'GET' && url === '/console/main.js';
    const refusal = isConsoleScript ? undefined : originCheck.checkOrigin(headers);
    // Skip the Host check (against DNS rebinding) for probe routes, and for TLS, which verifies the host name.
    if (refusal !== undefined || routes.has(url) || socket instanceof TLSSocket) return refusal;
    // A browser cannot connect to a Unix socket.
    return socket.remoteAddress === UNIX_CLIENT ? undefined : originCheck.checkHost(headers);
  }

  async #route(exchange: Exchange): Promise<void> {
    const { method = '', url = '' } = exchange.request;
    if (/^\/v3(alpha|beta)?\//.test(url)) {
      await (await this.#loadGateway()).answer(exchange);
      return;
    }
    if (this.#console !== undefined && /^\/console(?:[/?]|$)/.test(url)) return this.#console.answer(exchange);
    if (await this.#restApi(exchange)) return;
    const answer = this.#deps.routes.respondTo(method, url) ?? this.#ownRoutes.respondTo(method, url);
    reply(exchange, (await answer) ?? text(404, 'not found: GET / lists the available paths\n'));
  }

  #loadGateway(): Promise<Gateway> {
    this.#gateway ??= import('./gateway/gateway.ts')
      .then(({ Gateway }) => new Gateway(this.#deps, this.#closeLog))
      .finally(this.#onGatewayLoaded);
    return this.#gateway;
  }

  #refuse(exchange: Exchange, refusal: Answer): void {
    const { remoteAddress: address = '' } = exchange.request.socket;
    const reason = refusal.body.trim();
    if (this.#log.isDue(`${address} ${reason}`)) this.#deps.logger.warn('caller refused', { caller: address, reason });
    replyAndDiscardRequest(exchange, refusal);
  }
}

/** Returns the text of `GET /` on the client port: a list of the HTTP endpoints. */
function overview(paths: readonly string[]): string {
  return `This is a member of a Quorate cluster.

GET     /kv/KEY                 a value; PUT and DELETE change it
POST    /kv/KEY?add=1           add to an integer; ?append writes under a new key
GET     /kv/PREFIX?list         the keys that begin with PREFIX
GET     /watch/KEY              the changes of a key, as server-sent events
POST    /locks/NAME             a lock for a script
GET     /elections/NAME         the leader of an election
POST    /v3/...                 the JSON gateway of etcd
${paths.map((path) => `GET     ${path}`).join('\n')}

docs/reference/http.md describes them. etcd clients use gRPC on this same port.
`;
}
