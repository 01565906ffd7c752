import type { CallStatus, Stream, StreamHandler } from '../../transport/transport.ts';

/** Lets one consumer read the messages of a gRPC stream at its own pace, with backpressure. */
export class StreamReader {
  readonly stream: Stream;
  readonly #buffered: Uint8Array[] = [];
  #status: CallStatus | undefined;
  #wake: (() => void) | undefined;

  /** The stream is paused when `bufferedMax` messages are unread. `onEnd` may be called before all of them are read. */
  constructor(open: (handler: StreamHandler) => Stream, bufferedMax: number, onEnd?: () => void) {
    this.stream = open({
      onMessage: (bytes) => {
        if (this.#buffered.push(bytes) >= bufferedMax) this.stream.pause();
        this.#wake?.();
      },
      onEnd: (status) => {
        this.#status = status;
        onEnd?.();
        this.#wake?.();
      },
    });
  }

  /** The final status, or undefined while the stream is open. */
  get status(): CallStatus | undefined {
    return this.#status;
  }

  /** Returns the next message, or undefined after the last one. */
  async read(): Promise<Uint8Array | undefined> {
    if (this.#buffered.length === 0 && this.#status === undefined) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#wake = resolve;
      await promise;
    }
    const bytes = this.#buffered.shift();
    if (this.#buffered.length === 0 && this.#status === undefined) this.stream.resume();
    return bytes;
  }
}
