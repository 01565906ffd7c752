/**
 * The HTTP server for probes and metrics on their own addresses. It runs from before the member opens its data
 * directory until after shutdown. Each connection serves one request, so shutdown has no idle connections to wait for.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { type EndpointUrl, isSecure } from '../lib/endpoint-url.ts';
import { type Logger, silentLogger } from '../lib/logger.ts';
import type { Health } from '../member/health.ts';
import type { CloseLog, RemoteAddress } from '../rpc/listener/close-log.ts';
import { bindAll } from '../rpc/listener/bind-all.ts';
import { nameUnixClient, UNIX_CLIENT } from '../rpc/listener/unix-socket.ts';
import { type Certificates, useCertificates } from '../tls/certificates.ts';
import { logLimitCloses } from './limit-closes.ts';
import { addProbes } from './probes.ts';
import { reply, replyInternalError } from './reply.ts';
import { Routes, text } from './routes.ts';

/** Maximum connections per address. Further connections are closed at once. */
const CONNECTIONS_MAX = 1_024;
/** The time allowed for a whole request to arrive. */
const REQUEST_MS = 5_000;

const serverOptions = {
  maxHeaderSize: 8 * 1024,
  headersTimeout: REQUEST_MS,
  requestTimeout: REQUEST_MS,
  connectionsCheckingInterval: 1_000,
} as const;

export class ProbeServer {
  /** The routes of this server. The client port serves them too. */
  readonly routes = new Routes();
  readonly #servers: Server[] = [];
  readonly #urls: string[] = [];
  readonly #certificates: Certificates | undefined;
  readonly #closeLog: CloseLog | undefined;
  #health: Health | undefined;

  /** `diskCallMs` returns the age of the oldest pending disk operation, or 0. `certificates` are for `https` URLs. */
  constructor(diskCallMs: () => number, certificates?: Certificates, closeLog?: CloseLog) {
    this.#closeLog = closeLog;
    this.#certificates = certificates;
    addProbes(this.routes, () => this.#health, diskCallMs);
  }

  /** The URLs being served, with port 0 replaced by the port that was bound. */
  get urls(): readonly string[] {
    return this.#urls;
  }

  /** Binds every URL. Rejects with ListenError if one cannot be bound; `close` then releases the others. */
  async listen(urls: readonly EndpointUrl[], logger = silentLogger): Promise<void> {
    const bound = await bindAll(urls, {
      logger,
      // Probes of the host name would otherwise reach the other process.
      failsIfInUse: true,
      create: (endpoint) => this.#createServer(endpoint, logger),
      onBound: (server) => this.#servers.push(server),
    });
    for (const { url } of bound) this.#urls.push(url);
  }

  /** Makes the probes report the member's health from now on, instead of "starting". */
  serve(health: Health): void {
    this.#health = health;
  }

  async close(): Promise<void> {
    const closed = this.#servers.splice(0).map(
      (server) =>
        new Promise<void>((resolve) => {
          server.close(() => resolve());
          server.closeAllConnections();
        }),
    );
    await Promise.all(closed);
  }

  #createServer(endpoint: EndpointUrl, logger: Logger): Server {
    const server = isSecure(endpoint) ? this.#createSecureServer() : createServer(serverOptions);
    server.on('request', (request, response) => {
      response.setHeader('connection', 'close');
      this.#answer(request, response).catch((error: unknown) =>
        replyInternalError({ request, response }, error, logger),
      );
    });
    server.maxConnections = CONNECTIONS_MAX;
    const { path } = endpoint;
    const event = isSecure(endpoint) ? 'secureConnection' : 'connection';
    if (path !== undefined) server.on(event, (socket: Socket) => nameUnixClient(socket));
    const log = this.#closeLog;
    if (log !== undefined) {
      server.on(event, (socket: Socket) => logLimitCloses(socket, serverOptions, log));
      // For a Unix socket, the event has no argument.
      server.on('drop', (remote: RemoteAddress = { remoteAddress: UNIX_CLIENT, remotePort: 0 }) =>
        log.warn(remote, 'drop', `more than ${CONNECTIONS_MAX} connections`),
      );
    }
    // Accepting can fail later, such as when file descriptors run out. The listener keeps running.
    server.on('error', () => undefined);
    return server;
  }

  #createSecureServer(): Server {
    const certificates = this.#certificates;
    const server = createSecureServer({
      ...serverOptions,
      handshakeTimeout: REQUEST_MS,
      requestCert: certificates?.settings.requiresCallerCert === true,
      // The client certificate is checked per request instead, so that a rejected client gets the reason.
      rejectUnauthorized: false,
    });
    if (certificates !== undefined) useCertificates(server, certificates);
    return server;
  }

  async #answer({ method = '', url = '', socket }: IncomingMessage, response: ServerResponse): Promise<void> {
    const refusal = socket instanceof TLSSocket ? this.#certificates?.refusalOf(socket) : undefined;
    const answer =
      refusal === undefined
        ? ((await this.routes.respondTo(method, url)) ??
          text(404, `not found: the available paths are ${this.routes.paths.join(', ')}\n`))
        : text(403, `${refusal}\n`);
    reply({ response }, answer);
  }
}
