/**
 * The listeners of one port. They bind every address, limit the number of connections, hand each connection over
 * after its handshake, and can close them all. They do not interpret HTTP or gRPC.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { type EndpointUrl, isSecure } from '../../lib/endpoint-url.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import { bindAll, type BoundAddress } from './bind-all.ts';
import { CloseLog } from './close-log.ts';
import { CONNECTION_BYTES, ConnectionMemory } from './connection-memory.ts';
import { connectionsMax, peerConnectionsMax } from './connection-limits.ts';
import { Acceptor, type AcceptorDeps } from './accept.ts';
import { nameUnixClient } from './unix-socket.ts';
import { limitFor, LocalTally, ownerLabel, withoutReserve } from '../../lib/owners.ts';

/** Minimum time between two warnings about connections dropped for the same limit. */
const dropLogIntervalMs = 10_000;

export interface ListenersDeps extends AcceptorDeps {
  /** Maximum connections per listen address. Default: the limit for peer ports with `isPeerPort`, else for client ports. */
  readonly connectionsMax?: number;
  /** Counts the connections. Default, as on a peer port: a full heap closes none. */
  readonly heap?: HeapAccount | undefined;
}

export class Listeners {
  readonly #deps: ListenersDeps;
  readonly #acceptor: Acceptor;
  readonly #memory: ConnectionMemory | undefined;
  readonly #drops: LogThrottle;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #hosts: LocalTally;
  /** Open connections by listen address. The two sockets of `0.0.0.0` share one count, and so one limit. */
  readonly #open = new Map<string, number>();
  #allClosed = Promise.withResolvers<void>();

  constructor(deps: ListenersDeps) {
    this.#deps = deps;
    this.#hosts = deps.heap?.owners.connections ?? new LocalTally();
    this.#acceptor = new Acceptor(deps);
    this.#memory = deps.heap && new ConnectionMemory(deps.heap, new CloseLog(deps.clock, deps.logger));
    this.#drops = new LogThrottle(deps.clock, dropLogIntervalMs);
  }

  /** Binds every URL and returns them with the bound ports. On failure, closes all and rejects with ListenError. */
  async listen(endpoints: readonly EndpointUrl[]): Promise<readonly EndpointUrl[]> {
    try {
      return await bindAll(endpoints, {
        logger: this.#deps.logger,
        create: ({ path }) => (path === undefined ? createServer() : createServer((socket) => nameUnixClient(socket))),
        onBound: (server, endpoint, address) => this.#serve(server, isSecure(endpoint), address),
      });
    } catch (error) {
      this.stopListening();
      throw error;
    }
  }

  /** Stops accepting connections. Established connections stay open. */
  stopListening(): void {
    for (const server of this.#servers.splice(0)) server.close();
    this.#acceptor.closeQueued();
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

  /** Accepts the connections of a bound server. Servers with an equal `address` share one connection limit. */
  #serve(server: Server, isTls: boolean, address: BoundAddress): void {
    // Accepting can fail later, such as when file descriptors run out. The listener keeps running.
    server.on('error', (error) => this.#deps.logger.error('accepting a connection failed', { error }));
    this.#servers.push(server);
    const most = this.#deps.connectionsMax ?? (this.#deps.isPeerPort ? peerConnectionsMax() : connectionsMax());
    const key = Object.values(address).join(' ');
    const open = (): number => this.#open.get(key) ?? 0;
    const limit = withoutReserve(most);
    this.#hosts.limit = limit;
    server.on('connection', (socket) => {
      // A new connection has neither a user nor a client name yet.
      const owner = ownerLabel('', '', socket.remoteAddress);
      const owned = this.#hosts.of(owner).count;
      const max = Math.min(most, limitFor(owned, limit));
      if (open() >= max) {
        this.#logDrop({ ...address, connectionsMax: max, owner, owned });
        socket.destroy();
        return;
      }
      this.#open.set(key, open() + 1);
      socket.once('close', () => this.#open.set(key, open() - 1));
      this.#accept(socket, isTls, owner);
    });
  }

  #accept(socket: Socket, isTls: boolean, owner: string): void {
    // An unhandled 'error' event, such as a connection reset, would end the process.
    socket.on('error', () => undefined);
    // Disable Nagle's algorithm, which would delay a small response by the 40 ms of the client's delayed ACK.
    socket.setNoDelay();
    this.#hosts.add(owner, 1, CONNECTION_BYTES);
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      this.#hosts.add(owner, -1, -CONNECTION_BYTES);
      this.#settleIfEmpty();
    });
    this.#memory?.add(socket, owner);
    this.#acceptor.receive(socket, isTls);
  }

  #settleIfEmpty(): void {
    if (this.#servers.length === 0 && this.#sockets.size === 0) this.#allClosed.resolve();
  }

  #logDrop(fields: Readonly<Record<string, string | number>>): void {
    if (this.#drops.isDue(String(fields['host'] ?? fields['path'])))
      this.#deps.logger.warn('too many connections: refusing more', fields);
  }
}
