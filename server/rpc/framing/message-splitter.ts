/** Takes the messages of a stream out of the chunks in which they come, framed as gRPC frames them. */
import { append } from '../../lib/pieces.js';
import { FRAME_HEADER_BYTES, NOT_COMPRESSED } from './message-frame.js';
import { tooLargeText } from './message-size.js';

export class FramingError extends Error {
  override readonly name = 'FramingError';

  constructor(
    message: string,
    /** The message would be larger than it may be. */
    readonly isTooLarge: boolean,
  ) {
    super(message);
  }
}

const NOTHING = Buffer.alloc(0);

export class MessageSplitter {
  readonly #bytesMax: number;
  /** The message that is coming, with its header. */
  #framed: Buffer = NOTHING;
  #bytes = 0;
  /** Of that, once its header is there. */
  #expected: number | undefined;

  /** `bytesMax`: of a message. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** That wait for the rest of their message. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The messages that `chunk` completes: copies, since a chunk is a view of all that was read from the network. Throws
   * FramingError when one is compressed or too large, before it is collected; nothing is to be added after that.
   */
  add(chunk: Buffer): readonly Buffer[] {
    const messages: Buffer[] = [];
    let rest = chunk;
    while (rest.length > 0) {
      // As most of them come: then memory for all of it is taken at once.
      if (this.#bytes === 0 && rest.length >= FRAME_HEADER_BYTES) {
        this.#expected = FRAME_HEADER_BYTES + this.#lengthFrom(rest);
      }
      rest = this.#collect(rest);
      if (this.#bytes === this.#expected) messages.push(this.#take());
    }
    return messages;
  }

  /** Call at the end of the stream. Throws FramingError if the last message is incomplete. */
  end(): void {
    if (this.#bytes > 0) throw new FramingError(`the stream ended after ${this.#bytes} bytes of a message`, false);
  }

  /** Answers what is left: nothing as long as the message is not whole. */
  #collect(bytes: Buffer): Buffer {
    const expected = this.#expected ?? FRAME_HEADER_BYTES;
    const missing = expected - this.#bytes;
    const piece = bytes.subarray(0, missing);
    this.#framed = append(this.#framed, this.#bytes, piece, expected);
    this.#bytes += piece.length;
    if (this.#bytes === FRAME_HEADER_BYTES) this.#expected = FRAME_HEADER_BYTES + this.#lengthFrom(this.#framed);
    return bytes.subarray(missing);
  }

  #take(): Buffer {
    const message = this.#framed.subarray(FRAME_HEADER_BYTES, this.#bytes);
    this.#framed = NOTHING;
    this.#bytes = 0;
    this.#expected = undefined;
    return message;
  }

  #lengthFrom(framed: Buffer): number {
    if (framed[0] !== NOT_COMPRESSED) throw new FramingError('a message that is compressed, or no message', false);
    const length = framed.readUInt32BE(1);
    if (length <= this.#bytesMax) return length;
    throw new FramingError(tooLargeText(length, this.#bytesMax), true);
  }
}
