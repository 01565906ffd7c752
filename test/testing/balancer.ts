/** A TCP load balancer between the clients and the members of a test cluster. Create it before the clients. */
import { onTestFinished, vi } from 'vitest';
import type { Client } from '../../client/index.ts';
import type { Connection, Transport } from '../../client/transport/transport.ts';
import { ClientTransport } from '../../testing/client-transport.ts';
import type { VirtualCluster } from '../../testing/cluster.ts';
import type { TestCluster } from '../../testing/index.ts';
import type { ClientStream } from '../../testing/virtual/client-stream.ts';

// oxlint-disable-next-line typescript/unbound-method -- It is called with a transport as `this`.
const connectDirectly = ClientTransport.prototype.connect;

interface OpenConnection {
  readonly transport: Transport;
  readonly streams: ClientStream[];
}

export class Balancer {
  readonly #cluster: VirtualCluster;
  /** Oldest first. */
  readonly #open = new Map<Connection, OpenConnection>();
  readonly #refusals = new Map<Transport, number>();
  #refuses: (transport: Transport) => boolean = () => false;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster as VirtualCluster;
    const relay = (transport: ClientTransport, address: string): Connection => this.#relay(transport, address);
    const spy = vi.spyOn(ClientTransport.prototype, 'connect');
    spy.mockImplementation(function (this: ClientTransport, address) {
      return relay(this, address);
    });
    onTestFinished(() => spy.mockRestore());
  }

  /** Refuses the new connections of `client`, or of all clients. */
  refuse(client?: Client): void {
    this.#refuses = (transport) => client === undefined || transport === this.#transportOf(client);
  }

  accept(): void {
    this.#refuses = () => false;
  }

  refusalsOf(client: Client): number {
    return this.#refusals.get(this.#transportOf(client)) ?? 0;
  }

  /** Closes all connections of `client`, or of all clients. */
  disconnect(client?: Client): void {
    for (const [connection, { transport }] of this.#open)
      if (client === undefined || transport === this.#transportOf(client)) this.#close(connection);
  }

  /** Closes only the members' side of the connections of `client`, which notices nothing. */
  disconnectMembers(client: Client): void {
    for (const [connection, { transport, streams }] of this.#open) {
      if (transport !== this.#transportOf(client)) continue;
      this.#open.delete(connection);
      for (const stream of streams) stream.disconnect();
    }
  }

  /** Closes a connection every `gapMs`. With `downMs`, it refuses new ones until that long after the last close. */
  async restart({ gapMs = 0, downMs = 0 }): Promise<void> {
    if (downMs > 0) this.refuse();
    for (const connection of [...this.#open.keys()]) {
      const wasUsed = this.#close(connection);
      if (wasUsed && gapMs > 0) await this.#cluster.advance(gapMs);
    }
    await this.#cluster.advance(downMs);
    this.accept();
  }

  #close(connection: Connection): boolean {
    const streams = this.#open.get(connection)?.streams.filter(({ isIntact }) => isIntact) ?? [];
    this.#open.delete(connection);
    for (const stream of streams) {
      stream.disconnect();
      stream.notifyIfBroken();
    }
    return streams.length > 0;
  }

  #relay(transport: ClientTransport, address: string): Connection {
    const direct = connectDirectly.call(transport, address);
    const refused = connectDirectly.call(transport, 'no member');
    const route = (): Connection => {
      if (!this.#open.has(direct) && this.#refuses(transport)) {
        this.#refusals.set(transport, 1 + (this.#refusals.get(transport) ?? 0));
        return refused;
      }
      if (!this.#open.has(direct)) this.#open.set(direct, { transport, streams: [] });
      return direct;
    };
    return {
      unary: (...call) => route().unary(...call),
      stream: (...call) => {
        const stream = route().stream(...call);
        this.#open.get(direct)?.streams.push(stream as ClientStream);
        return stream;
      },
      close: () => direct.close(),
    };
  }

  #transportOf(client: Client): Transport {
    return this.#cluster.processOf(client).transport;
  }
}
