/** Whether a connection brings data: a message is heard of only once it is whole, and a large one may take long on a slow line. */
import type { Connection } from '../transport/transport.js';

/** More than this between two looks is part of a message. */
const CONTROL_BYTES_MAX = 1_024;

export class TrafficMonitor {
  readonly #connection: Pick<Connection, 'bytesReceived'>;
  #bytes: number;

  constructor(connection: Pick<Connection, 'bytesReceived'>) {
    this.#connection = connection;
    this.#bytes = connection.bytesReceived ?? 0;
  }

  /** Whether data came since the last look. */
  hasNewData(): boolean {
    const { bytesReceived = 0 } = this.#connection;
    const bytes = bytesReceived - this.#bytes;
    this.#bytes = bytesReceived;
    return bytes > CONTROL_BYTES_MAX;
  }
}
