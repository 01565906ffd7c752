/** Collects the one message that a unary request is, framed as gRPC frames it, and holds no more than that. */
import { append } from '../../lib/pieces.js';
import { FRAME_HEADER_BYTES, NOT_COMPRESSED } from './message-frame.js';

const NOTHING = Buffer.alloc(0);

export class OneMessage {
  readonly #bytesMax: number;
  /** A copy, also of a message that comes as a whole: a chunk is a view of all that was read from the network. */
  #framed: Buffer = NOTHING;
  #bytes = 0;

  /** `bytesMax`: of a message. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Ends with the first chunk that makes it `tooLarge`: what comes after is not to be added. */
  add(chunk: Buffer): void {
    this.#framed = append(this.#framed, this.#bytes, chunk, FRAME_HEADER_BYTES + (this.#saidLength ?? 0));
    this.#bytes += chunk.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The length that it says it has, or has already, if that is more than it may be. */
  get tooLarge(): number | undefined {
    const length = Math.max(this.#saidLength ?? 0, this.#bytes - FRAME_HEADER_BYTES);
    return length > this.#bytesMax ? length : undefined;
  }

  /** The message, when it is just one, not compressed. */
  whole(): Buffer | undefined {
    if (this.#saidLength !== this.#bytes - FRAME_HEADER_BYTES || this.#framed[0] !== NOT_COMPRESSED) return undefined;
    return this.#framed.subarray(FRAME_HEADER_BYTES, this.#bytes);
  }

  get #saidLength(): number | undefined {
    return this.#bytes < FRAME_HEADER_BYTES ? undefined : this.#framed.readUInt32BE(1);
  }
}
