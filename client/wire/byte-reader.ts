import { DELIMITED, FIXED64, VARINT } from './byte-writer.ts';
import { copyOf } from './bytes.ts';

/** Thrown when received bytes are not a valid protobuf message, or not the expected one. */
export class MalformedMessage extends Error {
  override readonly name = 'MalformedMessage';
}

const TWO_32 = 2 ** 32;
const FIXED32 = 5;

/** A hand-written protobuf decoder for frequent messages. Throws MalformedMessage on invalid input. */
export class ByteReader {
  readonly buffer: Buffer;
  at: number;
  /** The offset at which the current message or nested message ends. */
  end: number;

  constructor(bytes: Uint8Array) {
    this.buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.at = 0;
    this.end = bytes.length;
  }

  get isAtEnd(): boolean {
    return this.at >= this.end;
  }

  /** Reads a field tag: the field number times 8, plus the wire type. */
  tag(): number {
    return this.number();
  }

  /** Reads an unsigned varint. Throws MalformedMessage if it exceeds Number.MAX_SAFE_INTEGER. */
  number(): number {
    const { buffer } = this;
    let byte = this.#byte(buffer);
    if (byte < 128) return byte;
    let value = byte & 127;
    for (let factor = 128; ; factor *= 128) {
      byte = this.#byte(buffer);
      value += (byte & 127) * factor;
      if (byte < 128) break;
      if (factor > TWO_32 * TWO_32) throw new MalformedMessage('varint is longer than 10 bytes');
    }
    if (value > Number.MAX_SAFE_INTEGER) throw new MalformedMessage('integer is above 2^53');
    return value;
  }

  /** Reads a varint as a signed 64-bit integer. */
  bigint(): bigint {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = this.#byte(this.buffer);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return BigInt.asIntN(64, value);
    }
    throw new MalformedMessage('varint is longer than 10 bytes');
  }

  boolean(): boolean {
    return this.bigint() !== 0n;
  }

  /** Starts reading a nested message. Pass the result to `leave` to return to the outer message. */
  enter(): number {
    const outerEnd = this.end;
    this.end = this.#delimitedEnd();
    return outerEnd;
  }

  leave(outerEnd: number): void {
    this.at = this.end;
    this.end = outerEnd;
  }

  /** Reads a `bytes` field and returns a copy. */
  bytes(): Uint8Array {
    const to = this.#delimitedEnd();
    const copy = copyOf(this.buffer, this.at, to);
    this.at = to;
    return copy;
  }

  text(): string {
    const to = this.#delimitedEnd();
    const text = this.buffer.toString('utf8', this.at, to);
    this.at = to;
    return text;
  }

  skip(tag: number): void {
    switch (tag & 7) {
      case VARINT:
        while (this.#byte(this.buffer) > 127);
        return;
      case FIXED64:
        this.at += 8;
        break;
      case DELIMITED:
        this.at = this.#delimitedEnd();
        return;
      case FIXED32:
        this.at += 4;
        break;
      default:
        throw new MalformedMessage(`unknown wire type ${tag & 7}`);
    }
    if (this.at > this.end) throw new MalformedMessage('field extends past the end of its message');
  }

  #byte(buffer: Buffer): number {
    if (this.at >= this.end) throw new MalformedMessage('the message ends too early');
    const byte = buffer[this.at];
    this.at += 1;
    return byte as number;
  }

  #delimitedEnd(): number {
    const to = this.number() + this.at;
    if (to > this.end) throw new MalformedMessage('field extends past the end of its message');
    return to;
  }
}
