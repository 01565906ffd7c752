/**
 * An in-memory connection for two Node.js HTTP/2 sessions in one process.
 *
 * Writes complete without waiting for the reader. A session does not read while its own write is pending, so waiting
 * would deadlock; HTTP/2 flow control bounds the buffered data instead. Data is delivered asynchronously, because
 * Node.js crashes if a session receives data during its own write.
 */
import { Duplex } from 'node:stream';

class End extends Duplex {
  other: End | undefined;

  override _read(): void {
    // Nothing to do: the other end pushes data as it is written.
  }

  override _write(bytes: Buffer, _encoding: string, written: () => void): void {
    this.#deliver(bytes);
    written();
  }

  override _final(ended: () => void): void {
    this.#deliver(null);
    ended();
  }

  override _destroy(error: Error | null, destroyed: (error: Error | null) => void): void {
    // An error makes the other session discard its open streams. After a plain close, Node.js tries to finish them,
    // and its writes to the closed connection can fail an internal assertion, as an uncaught exception.
    this.other
      ?.on('error', () => undefined)
      .destroy(Object.assign(new Error('connection reset'), { code: 'ECONNRESET' }));
    destroyed(error);
  }

  #deliver(bytes: Buffer | null): void {
    setImmediate(() => {
      if (this.other?.destroyed === false) this.other.push(bytes);
    });
  }
}

export function duplexPair(): readonly [Duplex, Duplex] {
  const near = new End();
  const far = new End();
  near.other = far;
  far.other = near;
  return [near, far];
}
