/** A pool with one connection per member address, created on first use. */
import type { Connection, Transport } from './transport.js';

export class Connections {
  readonly #transport: Transport;
  readonly #byAddress = new Map<string, Connection>();
  #isClosed = false;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  to(address: string): Connection {
    let connection = this.#byAddress.get(address);
    if (connection === undefined) {
      connection = this.#transport.connect(address);
      this.#byAddress.set(address, connection);
      // A retry can still arrive after `close`. Give it a closed connection, so that it fails.
      if (this.#isClosed) connection.close();
    }
    return connection;
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#byAddress.values()) connection.close();
  }
}
