/**
 * The sockets of a door: listens on every address, hands each connection over once the caller may speak, bounds how many there are, and
 * can end them all. Knows nothing about what is spoken on them.
 */
import { lookup } from 'node:dns/promises';
import { createServer, type Server, type Socket } from 'node:net';
import type { Clock } from '../../lib/clock.js';
import { createDeferred } from '../../lib/deferred.js';
import { type EndpointUrl, endpointUrl, isSecure, schemeOf } from '../../lib/endpoint-url.js';
import type { Logger } from '../../lib/logger.js';
import { LogThrottle } from '../../lib/log-throttle.js';
import type { Certificates } from '../../tls/certificates.js';
import { CallerCounts, connectionsOfOneMax } from './connection-counts.js';
import { connectionsMax } from './connection-limits.js';
import { Reception } from './accept.js';

/** An address that cannot be listened on; `cause` is what the system said. */
export class ListenError extends Error {
  override readonly name = 'ListenError';

  constructor(address: string, cause: Error) {
    super(`cannot listen on ${address}: ${cause.message}`, { cause });
  }
}

/** Refused connections are logged this often at most. */
const dropLogIntervalMs = 10_000;

export interface ListenersPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  /** For addresses that begin with https. */
  readonly certificates?: Certificates | undefined;
  readonly onConnection: (socket: Socket) => void;
  /** See ReceptionParts. */
  readonly onHttp1?: ((socket: Socket) => void) | undefined;
  /** On each address. Default: as many as clients may have. */
  readonly connectionsMax?: number;
}

export class Listeners {
  readonly #ports: ListenersPorts;
  readonly #reception: Reception;
  readonly #drops: LogThrottle;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #counts = new CallerCounts();
  #allClosed = createDeferred<void>();

  constructor(ports: ListenersPorts) {
    const { clock, logger, certificates, onConnection, onHttp1 } = ports;
    this.#ports = ports;
    this.#reception = new Reception({ clock, logger, certificates, onReady: onConnection, onHttp1 });
    this.#drops = new LogThrottle(clock, dropLogIntervalMs);
  }

  /** Returns the URLs with the ports that were taken. Rejects with ListenError, and then listens nowhere. */
  async listen(endpoints: readonly EndpointUrl[]): Promise<readonly EndpointUrl[]> {
    const taken: EndpointUrl[] = [];
    for (const endpoint of endpoints) {
      try {
        taken.push(await this.#listenOn(endpoint));
      } catch (error) {
        this.stopListening();
        throw new ListenError(
          `${endpoint.host} port ${endpoint.port}`,
          error instanceof Error ? error : new Error(String(error)),
        );
      }
    }
    return taken;
  }

  /** No new connections; those that stand stay. */
  stopListening(): void {
    for (const server of this.#servers.splice(0)) server.close();
  }

  /** Resolves when the last connection has ended. */
  allClosed(): Promise<void> {
    this.#settleIfEmpty();
    return this.#allClosed.promise;
  }

  destroyConnections(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** A name like localhost may have several addresses, and this machine perhaps not all of them. */
  async #listenOn(endpoint: EndpointUrl): Promise<EndpointUrl> {
    const { host } = endpoint;
    const failures: unknown[] = [];
    let port: number | undefined;
    for (const { address } of await lookup(host, { all: true })) {
      try {
        port = await this.#bind(address, port ?? endpoint.port, isSecure(endpoint));
      } catch (error) {
        failures.push(error);
      }
    }
    if (port === undefined) throw failures[0];
    if (failures.length > 0) this.#ports.logger.info('listening on a part of the addresses', { host, port, failures });
    return endpointUrl(host, port, schemeOf(endpoint));
  }

  /** Resolves with the port. */
  async #bind(host: string, port: number, speaksTls: boolean): Promise<number> {
    const server = createServer((socket) => this.#accept(socket, speaksTls));
    const { connectionsMax: most = connectionsMax() } = this.#ports;
    // A connection beyond it is closed at once.
    server.maxConnections = most;
    server.on('drop', () => this.#logDrop({ host, port, connectionsMax: most }));
    const listening = createDeferred<void>();
    server.once('error', listening.reject);
    server.listen({ host, port }, listening.resolve);
    await listening.promise;
    server.off('error', listening.reject);
    // Accepting can fail later, when the process runs out of descriptors; the listener itself goes on.
    server.on('error', (error) => this.#ports.logger.error('accepting a connection failed', { error }));
    this.#servers.push(server);
    const bound = server.address();
    return typeof bound === 'object' && bound !== null ? bound.port : port;
  }

  #accept(socket: Socket, speaksTls: boolean): void {
    // What breaks a connection is the peer's business; without a listener it would end the process.
    socket.on('error', () => undefined);
    // Else a small answer waits until the caller's system has confirmed the one before, which takes it 40 ms.
    socket.setNoDelay();
    const { remoteAddress: caller = '' } = socket;
    if (!this.#counts.add(caller)) {
      this.#logDrop({ caller, connectionsOfOneMax });
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      this.#counts.remove(caller);
      this.#settleIfEmpty();
    });
    this.#reception.receive(socket, speaksTls);
  }

  #settleIfEmpty(): void {
    if (this.#servers.length === 0 && this.#sockets.size === 0) this.#allClosed.resolve();
  }

  #logDrop(facts: Readonly<Record<string, string | number>>): void {
    if (this.#drops.isDue(String(facts['host'] ?? facts['caller'])))
      this.#ports.logger.warn('too many connections: refusing more', facts);
  }
}
