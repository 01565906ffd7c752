/** The streams that a client has begun and not ended. Closing the client ends them all, of whatever kind they are. */
import type { Revision } from '../../core/ids.js';

export interface OpenStream {
  close(): void;
  /** The members tell another history, which stands at `revision`. */
  beginAnew(revision: Revision): void;
}

export class OpenStreams {
  readonly #streams = new Set<OpenStream>();
  #isClosed = false;

  /** False: the client is closed, and the stream must not begin. */
  add(stream: OpenStream): boolean {
    if (!this.#isClosed) this.#streams.add(stream);
    return !this.#isClosed;
  }

  remove(stream: OpenStream): void {
    this.#streams.delete(stream);
  }

  beginAnew(revision: Revision): void {
    for (const stream of this.#streams) stream.beginAnew(revision);
  }

  close(): void {
    this.#isClosed = true;
    for (const stream of this.#streams) stream.close();
  }
}
