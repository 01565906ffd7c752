/** A long-lived stream of a client, such as a watch stream. Closing the client closes all of them. */
import type { Revision } from '../../core/ids.js';

export interface OpenStream {
  close(): void;
  /** Restarts the stream, because the cluster's history was replaced and its current revision is `revision`. */
  resetHistory(revision: Revision): void;
}

export class OpenStreams {
  readonly #streams = new Set<OpenStream>();
  #isClosed = false;

  /** Registers a stream. Returns false if the client is closed, in which case the stream must not be opened. */
  add(stream: OpenStream): boolean {
    if (!this.#isClosed) this.#streams.add(stream);
    return !this.#isClosed;
  }

  remove(stream: OpenStream): void {
    this.#streams.delete(stream);
  }

  resetHistory(revision: Revision): void {
    for (const stream of this.#streams) stream.resetHistory(revision);
  }

  close(): void {
    this.#isClosed = true;
    for (const stream of this.#streams) stream.close();
  }
}
