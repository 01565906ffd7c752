/**
 * A connection within this process: what is written to one end is read from the other, as HTTP/2 sessions of Node.js need it. Such a
 * session reads nothing while a write of its own waits, so two of them would wait for each other: no write waits for the reader, and
 * their windows bound what is on its way. And nothing arrives before the writer is done: Node.js would end the process.
 */
import { Duplex } from 'node:stream';

class End extends Duplex {
  other: End | undefined;

  override _read(): void {
    // The other end pushes.
  }

  override _write(bytes: Buffer, _encoding: string, written: () => void): void {
    this.#tell(bytes);
    written();
  }

  override _final(ended: () => void): void {
    this.#tell(null);
    ended();
  }

  override _destroy(error: Error | null, destroyed: (error: Error | null) => void): void {
    this.other?.destroy();
    destroyed(error);
  }

  #tell(bytes: Buffer | null): void {
    setImmediate(() => {
      if (this.other?.destroyed === false) this.other.push(bytes);
    });
  }
}

export function joinedEnds(): readonly [Duplex, Duplex] {
  const near = new End();
  const far = new End();
  near.other = far;
  far.other = near;
  return [near, far];
}
