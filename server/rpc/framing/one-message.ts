/** Collects the single length-prefixed gRPC message of a unary request, with a bound on the buffered size. */
import { append } from '../../lib/pieces.ts';
import { FRAME_HEADER_BYTES, NOT_COMPRESSED } from './message-frame.ts';

const NOTHING = Buffer.alloc(0);

export class OneMessage {
  readonly #bytesMax: number;
  /** The bytes received so far. Always a copy, because a chunk is only a view of a larger socket read buffer. */
  #framed: Buffer = NOTHING;
  #bytes = 0;

  /** `bytesMax` is the maximum size of the message. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Appends a chunk. The caller must check `tooLarge` after each chunk, and stop adding once it is set. */
  add(chunk: Buffer): void {
    this.#framed = append(this.#framed, this.#bytes, chunk, FRAME_HEADER_BYTES + (this.#declaredLength ?? 0));
    this.#bytes += chunk.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The message's declared or received length if that exceeds the limit, and otherwise undefined. */
  get tooLarge(): number | undefined {
    const length = Math.max(this.#declaredLength ?? 0, this.#bytes - FRAME_HEADER_BYTES);
    return length > this.#bytesMax ? length : undefined;
  }

  /** Removes and returns the message. Returns undefined unless exactly one complete, uncompressed message has arrived. */
  take(): Buffer | undefined {
    if (this.#declaredLength !== this.#bytes - FRAME_HEADER_BYTES || this.#framed[0] !== NOT_COMPRESSED)
      return undefined;
    const message = this.#framed.subarray(FRAME_HEADER_BYTES, this.#bytes);
    this.#framed = NOTHING;
    this.#bytes = 0;
    return message;
  }

  get #declaredLength(): number | undefined {
    return this.#bytes < FRAME_HEADER_BYTES ? undefined : this.#framed.readUInt32BE(1);
  }
}
