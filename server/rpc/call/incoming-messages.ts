/** What a caller streams, for whoever takes one message after the other: no more is read than a few of them. */
import type { MessageStream, StreamReader } from './message-stream.js';

/** Messages that nobody has taken yet. More are read once they are. */
const WAITING_MAX = 4;
const ignore = (): void => undefined;

export class IncomingMessages implements StreamReader, AsyncIterable<Buffer> {
  readonly #stream: Pick<MessageStream, 'pause' | 'resume'>;
  readonly #waiting: Buffer[] = [];
  #isWhole = false;
  #isBroken = false;
  /** Wakes whoever waits for more. */
  #wake = ignore;

  constructor(stream: Pick<MessageStream, 'pause' | 'resume'>) {
    this.#stream = stream;
  }

  message(bytes: Buffer): void {
    this.#waiting.push(bytes);
    if (this.#waiting.length >= WAITING_MAX) this.#stream.pause();
    this.#wake();
  }

  halfClosed(): void {
    this.#isWhole = true;
    this.#wake();
  }

  drained(): void {
    // The answer is one message.
  }

  closed(): void {
    this.#isBroken = true;
    this.#wake();
  }

  /** Throws when the caller goes away before it has said that this was all. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer, undefined> {
    for (;;) {
      const next = this.#waiting.shift();
      if (next !== undefined) {
        if (this.#waiting.length === 0) this.#stream.resume();
        yield next;
      } else if (this.#isBroken) {
        // Node.js ends a stream before it takes it back.
        throw new Error('the sender went away');
      } else if (this.#isWhole) return undefined;
      else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
  }
}
