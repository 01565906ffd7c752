/**
 * The plain HTTP door: answers probes on addresses of its own, from before a member has looked at its disk until after
 * it has stopped. Each connection carries one request, so that none is left to wait for.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { type EndpointUrl, endpointUrl, isSecure, schemeOf } from '../lib/endpoint-url.js';
import type { Health } from '../member/health.js';
import type { CloseLog, RemoteAddress } from '../rpc/listener/close-log.js';
import { ListenError } from '../rpc/listener/listeners.js';
import type { Certificates } from '../tls/certificates.js';
import { useCertificates } from '../tls/secure-server.js';
import { logLimitCloses } from './limit-closes.js';
import { addProbes } from './probes.js';
import { reply } from './reply.js';
import { Routes, text } from './routes.js';
import { addVersion } from './version.js';

/** A connection beyond it is closed at once. */
const CONNECTIONS_MAX = 1_024;
/** For a whole request to arrive. */
const REQUEST_MS = 5_000;

const serverOptions = {
  maxHeaderSize: 8 * 1024,
  headersTimeout: REQUEST_MS,
  requestTimeout: REQUEST_MS,
  connectionsCheckingInterval: 1_000,
} as const;

export class HttpDoor {
  /** What is added here is answered on the port for clients as well. */
  readonly routes = new Routes();
  readonly #servers: Server[] = [];
  readonly #urls: string[] = [];
  readonly #certificates: Certificates | undefined;
  readonly #closeLog: CloseLog | undefined;
  #health: Health | undefined;

  /**
   * `diskCallMs`: for how long the disk has not answered; 0: it has nothing to do. `certificates`: for addresses that begin with https.
   */
  constructor(diskCallMs: () => number, certificates?: Certificates, closeLog?: CloseLog) {
    this.#closeLog = closeLog;
    this.#certificates = certificates;
    addProbes(this.routes, { health: () => this.#health, diskCallMs });
    addVersion(this.routes);
  }

  /** With the ports that were really taken. */
  get urls(): readonly string[] {
    return this.#urls;
  }

  /** Rejects with ListenError when one cannot be taken; close() frees the others. */
  async listen(urls: readonly EndpointUrl[]): Promise<void> {
    for (const endpoint of urls) this.#urls.push(await this.#listenOn(endpoint));
  }

  /** From now on a member says how it is. */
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

  #listenOn(endpoint: EndpointUrl): Promise<string> {
    const { host, port } = endpoint;
    const server = isSecure(endpoint) ? this.#createSecureServer() : createServer(serverOptions);
    server.on('request', (request, response) => void this.#answer(request, response));
    server.maxConnections = CONNECTIONS_MAX;
    const log = this.#closeLog;
    if (log !== undefined) {
      const event = isSecure(endpoint) ? 'secureConnection' : 'connection';
      server.on(event, (socket: Socket) => logLimitCloses(socket, serverOptions, log));
      server.on('drop', (remote: RemoteAddress) =>
        log.warn(remote, 'drop', `more than ${CONNECTIONS_MAX} connections`),
      );
    }
    return new Promise((resolve, reject) => {
      // Accepting can fail later, when the process runs out of descriptors; the listener itself goes on.
      server.on('error', (error) => reject(new ListenError(`${host} port ${port}`, error)));
      server.listen({ host, port }, () => {
        this.#servers.push(server);
        resolve(endpointUrl(host, (server.address() as AddressInfo).port, schemeOf(endpoint)).url);
      });
    });
  }

  #createSecureServer(): Server {
    const certificates = this.#certificates;
    const server = createSecureServer({
      ...serverOptions,
      handshakeTimeout: REQUEST_MS,
      requestCert: certificates?.settings.requiresCallerCert === true,
      // Whoever shows a wrong one learns why.
      rejectUnauthorized: false,
    });
    if (certificates !== undefined) useCertificates(server, certificates);
    return server;
  }

  async #answer({ method = '', url = '', socket }: IncomingMessage, response: ServerResponse): Promise<void> {
    const refusal = socket instanceof TLSSocket ? this.#certificates?.refusalOf(socket) : undefined;
    const answer =
      refusal === undefined
        ? ((await this.routes.answerTo({ method, target: url })) ??
          text(404, `not found: there are ${this.routes.paths.join(', ')}\n`))
        : text(403, `${refusal}\n`);
    reply({ response }, answer, { connection: 'close' });
  }
}
