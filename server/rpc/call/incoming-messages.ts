/** Exposes the request messages of a stream as an async iterator, and buffers only a few of them. */
import type { MessageStream, StreamReader } from './message-stream.ts';

/** The stream is paused when this many messages are buffered, and resumed when the buffer is empty. */
const WAITING_MAX = 4;
const ignore = (): void => undefined;

export class IncomingMessages implements StreamReader, AsyncIterable<Buffer> {
  readonly #stream: Pick<MessageStream, 'pause' | 'resume'>;
  readonly #waiting: Buffer[] = [];
  #isHalfClosed = false;
  #isClosed = false;
  /** Wakes the iterator while it waits for the next event. */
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
    this.#isHalfClosed = true;
    this.#wake();
  }

  drained(): void {
    // The response is a single message, so there is no backpressure to handle.
  }

  closed(): void {
    this.#isClosed = true;
    this.#wake();
  }

  /** Yields each message. Throws if the stream closes before the iterator has seen the sender's half-close. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer, undefined> {
    for (;;) {
      const next = this.#waiting.shift();
      if (next !== undefined) {
        if (this.#waiting.length === 0) this.#stream.resume();
        yield next;
      } else if (this.#isClosed) {
        // Fail even if the sender half-closed first: a Node.js client that cancels sends END_STREAM before RST_STREAM.
        throw new Error('the sender disconnected');
      } else if (this.#isHalfClosed) return undefined;
      else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
  }
}
