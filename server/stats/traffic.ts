/** Totals the bytes of open and closed connections. The counters of open sockets are read only on demand. */

interface Connection {
  readonly bytesRead: number;
  readonly bytesWritten: number;
  once(event: 'close', listener: () => void): unknown;
}

export class Traffic {
  readonly #open = new Set<Connection>();
  #received = 0;
  #sent = 0;

  track(connection: Connection): void {
    this.#open.add(connection);
    connection.once('close', () => {
      this.#open.delete(connection);
      this.#received += connection.bytesRead;
      this.#sent += connection.bytesWritten;
    });
  }

  get received(): number {
    return [...this.#open].reduce((sum, { bytesRead }) => sum + bytesRead, this.#received);
  }
  get sent(): number {
    return [...this.#open].reduce((sum, { bytesWritten }) => sum + bytesWritten, this.#sent);
  }
}
