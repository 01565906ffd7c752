/** Detects incoming data on a connection, so that a large message on a slow link is not mistaken for silence. */
import type { Connection } from '../transport/transport.js';

/** Up to this many bytes between two checks count as control frames, such as pings, and not as message data. */
const CONTROL_BYTES_MAX = 1_024;

export class TrafficMonitor {
  readonly #connection: Pick<Connection, 'bytesReceived'>;
  #bytes: number;

  constructor(connection: Pick<Connection, 'bytesReceived'>) {
    this.#connection = connection;
    this.#bytes = connection.bytesReceived ?? 0;
  }

  /** Returns whether message data has arrived since the previous call. */
  hasNewData(): boolean {
    const { bytesReceived = 0 } = this.#connection;
    const bytes = bytesReceived - this.#bytes;
    this.#bytes = bytesReceived;
    return bytes > CONTROL_BYTES_MAX;
  }
}
