/** A fake Kubernetes Service for clients: a TCP proxy that assigns connections round-robin to the ready pods. */
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { GATEWAY } from './isolation.ts';

export class ClientService {
  readonly #server: Server;
  readonly #connections = new Set<Socket>();
  #count = 0;

  private constructor(port: number, ready: () => readonly string[]) {
    this.#server = createServer((client) => {
      const addresses = ready();
      this.#count += 1;
      const address = addresses[this.#count % addresses.length];
      if (address === undefined) client.resetAndDestroy();
      else this.#join(client, connect(port, address));
    });
  }

  static async start(port: number, ready: () => readonly string[]): Promise<ClientService> {
    const service = new ClientService(port, ready);
    service.#server.listen(port, GATEWAY);
    await once(service.#server, 'listening');
    return service;
  }

  stop(): void {
    this.#server.close();
    for (const connection of this.#connections) connection.destroy();
  }

  #join(client: Socket, pod: Socket): void {
    for (const one of [client, pod]) {
      this.#connections.add(one);
      one.setNoDelay(true);
      one.once('close', () => this.#connections.delete(one));
    }
    const nothing = (): void => undefined;
    pipeline(client, pod, nothing);
    pipeline(pod, client, nothing);
  }
}
