/**
 * The listeners of one port. They bind every address, limit the number of connections, hand each connection over
 * after its handshake, and can close them all. They do not interpret HTTP or gRPC.
 */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createDeferred } from '../../lib/deferred.js';
import {
  type EndpointUrl,
  endpointUrl,
  ipv6AddressOf,
  isSecure,
  type ListenAddress,
  schemeOf,
} from '../../lib/endpoint-url.js';
import { LogThrottle } from '../../lib/log-throttle.js';
import type { Logger } from '../../lib/logger.js';
import { messageOf } from '../../lib/quorate-error.js';
import type { HeapAccount } from '../../lib/heap-account.js';
import { CloseLog } from './close-log.js';
import { ConnectionMemory } from './connection-memory.js';
import { ConnectionCounts, connectionsOfOneMax } from './connection-counts.js';
import { connectionsMax, peerConnectionsMax } from './connection-limits.js';
import { Acceptor, type AcceptorParts } from './accept.js';
import { listenOnSocket, nameUnixClient } from './unix-socket.js';

/** A listen address could not be bound. `cause` is the system error. */
export class ListenError extends Error {
  override readonly name = 'ListenError';

  constructor(address: string, cause: unknown) {
    super(`cannot listen on ${address}: ${messageOf(cause)}`, { cause });
  }
}

/** Logs whether the IPv6 socket of a `0.0.0.0` URL was bound. A failure is not an error: the machine may lack IPv6. */
export function logIpv6Bind(bound: Promise<unknown>, { url }: EndpointUrl, logger: Logger): Promise<void> {
  return bound.then(
    () => logger.info('listening on IPv4 and IPv6', { url }),
    (error: unknown) => logger.info('listening on IPv4 only', { url, reason: messageOf(error) }),
  );
}

/** Minimum time between two warnings about connections dropped for the same limit. */
const dropLogIntervalMs = 10_000;

export interface ListenersPorts extends AcceptorParts {
  /** Maximum connections per listen address. Default: the limit for peer ports with `isPeerPort`, else for client ports. */
  readonly connectionsMax?: number;
  /** Counts the connections. Default, as on a peer port: a full heap closes none. */
  readonly heap?: HeapAccount | undefined;
}

export class Listeners {
  readonly #ports: ListenersPorts;
  readonly #acceptor: Acceptor;
  readonly #memory: ConnectionMemory | undefined;
  readonly #drops: LogThrottle;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #counts = new ConnectionCounts();
  /** Open connections by listen address. The two sockets of `0.0.0.0` share one count, and so one limit. */
  readonly #open = new Map<string, number>();
  #allClosed = createDeferred<void>();

  constructor(ports: ListenersPorts) {
    this.#ports = ports;
    this.#acceptor = new Acceptor(ports);
    this.#memory = ports.heap && new ConnectionMemory(ports.heap, new CloseLog(ports.clock, ports.logger));
    this.#drops = new LogThrottle(ports.clock, dropLogIntervalMs);
  }

  /** Binds every URL and returns them with the bound ports. On failure, closes all and rejects with ListenError. */
  async listen(endpoints: readonly EndpointUrl[]): Promise<readonly EndpointUrl[]> {
    const taken: EndpointUrl[] = [];
    for (const endpoint of endpoints) {
      try {
        taken.push(await this.#listenOn(endpoint));
      } catch (error) {
        this.stopListening();
        throw new ListenError(endpoint.path ?? `${endpoint.host} port ${endpoint.port}`, error);
      }
    }
    for (const endpoint of taken) await this.#addIpv6(endpoint);
    return taken;
  }

  /** Stops accepting connections. Established connections stay open. */
  stopListening(): void {
    for (const server of this.#servers.splice(0)) server.close();
  }

  /** Resolves once listening has stopped and the last connection has ended. */
  allClosed(): Promise<void> {
    this.#settleIfEmpty();
    return this.#allClosed.promise;
  }

  destroyConnections(): void {
    this.#acceptor.forgetPending();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Binds every address that the host name resolves to. One is enough: a machine may lack IPv6 for `localhost`. */
  async #listenOn(endpoint: EndpointUrl): Promise<EndpointUrl> {
    const { host, path } = endpoint;
    if (path !== undefined) {
      const server = createServer((socket) => nameUnixClient(socket));
      await listenOnSocket(server, path);
      this.#serve(server, isSecure(endpoint), { path });
      return endpoint;
    }
    const failures: unknown[] = [];
    let port: number | undefined;
    for (const { address } of await lookup(host, { all: true })) {
      try {
        port = await this.#bind({ host: address, port: port ?? endpoint.port }, isSecure(endpoint));
      } catch (error) {
        failures.push(error);
      }
    }
    if (port === undefined) throw failures[0];
    if (failures.length > 0)
      this.#ports.logger.info('could not bind every address of the host', { host, port, failures });
    return endpointUrl(host, port, schemeOf(endpoint));
  }

  async #addIpv6(endpoint: EndpointUrl): Promise<void> {
    const address = ipv6AddressOf(endpoint);
    if (address === undefined) return;
    await logIpv6Bind(this.#bind(address, isSecure(endpoint), endpoint.host), endpoint, this.#ports.logger);
  }

  /** Binds one IP address and resolves with the bound port. Its connections count against the limit of `host`. */
  async #bind(address: ListenAddress, isTls: boolean, host = address.host): Promise<number> {
    const server = createServer();
    await once(server.listen(address), 'listening');
    const { port } = server.address() as AddressInfo;
    this.#serve(server, isTls, { host, port });
    return port;
  }

  /** Accepts the connections of a bound server. Servers with an equal `address` share one connection limit. */
  #serve(server: Server, isTls: boolean, address: { host: string; port: number } | { path: string }): void {
    // Accepting can fail later, such as when file descriptors run out. The listener keeps running.
    server.on('error', (error) => this.#ports.logger.error('accepting a connection failed', { error }));
    this.#servers.push(server);
    const most = this.#ports.connectionsMax ?? (this.#ports.isPeerPort ? peerConnectionsMax() : connectionsMax());
    const key = Object.values(address).join(' ');
    const open = (): number => this.#open.get(key) ?? 0;
    server.on('connection', (socket) => {
      if (open() >= most) {
        this.#logDrop({ ...address, connectionsMax: most });
        socket.destroy();
        return;
      }
      this.#open.set(key, open() + 1);
      socket.once('close', () => this.#open.set(key, open() - 1));
      this.#accept(socket, isTls);
    });
  }

  #accept(socket: Socket, isTls: boolean): void {
    // An unhandled 'error' event, such as a connection reset, would end the process.
    socket.on('error', () => undefined);
    // Disable Nagle's algorithm, which would delay a small response by the 40 ms of the client's delayed ACK.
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
    this.#memory?.add(socket);
    this.#acceptor.receive(socket, isTls);
  }

  #settleIfEmpty(): void {
    if (this.#servers.length === 0 && this.#sockets.size === 0) this.#allClosed.resolve();
  }

  #logDrop(fields: Readonly<Record<string, string | number>>): void {
    if (this.#drops.isDue(String(fields['host'] ?? fields['path'] ?? fields['caller'])))
      this.#ports.logger.warn('too many connections: refusing more', fields);
  }
}
