/** Splits a streaming request body into its consecutive JSON objects as the bytes arrive. */
import { BadJson } from './json-request.ts';

const [QUOTE, BACKSLASH, OPEN, CLOSE] = Buffer.from('"\\{}');
const SPACE = Buffer.from(' \t\r\n');

export class JsonSplitter {
  readonly #bytesMax: number;
  /** The pieces of the current, incomplete object. */
  #pieces: Buffer[] = [];
  #bytes = 0;
  #depth = 0;
  #isInText = false;
  #isEscaped = false;

  /** `bytesMax` is the maximum size of one object. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Returns the objects that `chunk` completes. Throws BadJson if a value is not an object or is too large. */
  add(chunk: Buffer): readonly string[] {
    const objects: string[] = [];
    let from = 0;
    for (let at = 0; at < chunk.length; at += 1) {
      const byte = chunk[at] ?? 0;
      if (this.#depth === 0) {
        from = at;
        if (SPACE.includes(byte)) continue;
        if (byte !== OPEN)
          throw new BadJson(`a request is a JSON object: it cannot begin with "${String.fromCharCode(byte)}"`);
      }
      if (!this.#endsWith(byte)) continue;
      this.#keep(chunk.subarray(from, at + 1));
      objects.push(Buffer.concat(this.#pieces).toString());
      this.#pieces = [];
      this.#bytes = 0;
    }
    if (this.#depth > 0) this.#keep(chunk.subarray(from));
    return objects;
  }

  /** Marks the end of the body. Throws BadJson if an object is incomplete. */
  end(): void {
    if (this.#depth > 0) throw new BadJson('unexpected end of a JSON object');
  }

  #keep(piece: Buffer): void {
    this.#pieces.push(piece);
    this.#bytes += piece.length;
    if (this.#bytes > this.#bytesMax) throw new BadJson(`a request has at most ${this.#bytesMax} bytes`);
  }

  /** Advances the scanner by one byte. Returns true if the byte closes a top-level object. */
  #endsWith(byte: number): boolean {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (this.#isInText && byte === BACKSLASH) this.#isEscaped = true;
    else if (byte === QUOTE) this.#isInText = !this.#isInText;
    else if (!this.#isInText && byte === OPEN) this.#depth += 1;
    else if (!this.#isInText && byte === CLOSE) {
      this.#depth -= 1;
      return this.#depth === 0;
    }
    return false;
  }
}
