/** Splits the incoming bytes of a stream into length-prefixed gRPC messages. */
import { append } from '../../lib/pieces.ts';
import { FRAME_HEADER_BYTES, NOT_COMPRESSED, tooLargeText } from './message-frame.ts';

export class FramingError extends Error {
  override readonly name = 'FramingError';
  /** True if the message exceeds the size limit; false if it is malformed. */
  readonly isTooLarge: boolean;

  constructor(message: string, isTooLarge: boolean) {
    super(message);
    this.isTooLarge = isTooLarge;
  }
}

const NOTHING = Buffer.alloc(0);

export class MessageSplitter {
  readonly #bytesMax: number;
  /** The partially received message, including its header. */
  #framed: Buffer = NOTHING;
  #bytes = 0;
  /** The full size of the partly received message, including its header. Undefined until the header arrives. */
  #expected: number | undefined;

  /** `bytesMax` is the maximum size of one message. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The number of bytes buffered for an incomplete message. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Adds a chunk and returns the messages that it completes. They are copies, because a chunk is a view of a whole
   * network read. Throws FramingError on the header of a compressed or oversized message; add nothing after that.
   */
  add(chunk: Buffer): readonly Buffer[] {
    const messages: Buffer[] = [];
    let rest = chunk;
    while (rest.length > 0) {
      // Common case: the chunk contains the whole header, so the buffer can be sized for the message right away.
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

  /** Appends `bytes` to the current message, and returns the remainder that belongs after it. */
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
    if (framed[0] !== NOT_COMPRESSED)
      throw new FramingError('the message is compressed or has an invalid header', false);
    const length = framed.readUInt32BE(1);
    if (length <= this.#bytesMax) return length;
    throw new FramingError(tooLargeText(length, this.#bytesMax), true);
  }
}
