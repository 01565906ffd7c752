/** The headers of requests, out of the form in which HTTP/2 compresses them: RFC 7541. */
import { constants } from 'node:http2';
import { ConnectionError } from './connection-error.js';
import { isValidField, type RequestHeaders } from './header-rules.js';
import { fieldBytes, type HeaderField, HeaderTable } from './hpack-table.js';
import { huffmanText } from './hpack-huffman.js';

export type { RequestHeaders };

/** Of all headers of a request, as the standard counts. */
export const headerBytesMax = 64 * 1024;
/** Frames, of the headers of a request. So many hold more than is accepted: too much costs one call, not all of them. */
export const HEADER_PARTS_MAX = 16;
/** Far above what clients have. */
const HEADERS_MAX = 128;
/** What clients may use without being asked to use less. */
const TABLE_BYTES_MAX = 4_096;

export class HeaderDecoder {
  readonly #table = new HeaderTable(TABLE_BYTES_MAX);
  #block: Buffer = Buffer.alloc(0);
  #at = 0;

  /** Or the code of HTTP/2 with which the request is refused: there are too many, or malformed ones. Throws ConnectionError when no later block can be read either. */
  decode(block: Buffer): RequestHeaders | number {
    this.#block = block;
    this.#at = 0;
    const headers: Record<string, string | undefined> = Object.create(null);
    let bytes = 0;
    let count = 0;
    let hasRegularField = false;
    let refusal: number | undefined;
    while (this.#at < block.length) {
      const field = this.#next(count === 0);
      if (field === undefined) continue;
      bytes += fieldBytes(field);
      count += 1;
      // Also of headers that are refused each one is read: the next block may refer to it.
      if (refusal !== undefined) continue;
      if (count > HEADERS_MAX || bytes > headerBytesMax) refusal = constants.NGHTTP2_ENHANCE_YOUR_CALM;
      else if (!add(headers, field, hasRegularField)) refusal = constants.NGHTTP2_PROTOCOL_ERROR;
      hasRegularField ||= !field.name.startsWith(':');
    }
    return refusal ?? headers;
  }

  /** Undefined: it was no field, but what the client says of its table. */
  #next(isFirst: boolean): HeaderField | undefined {
    const first = this.#block[this.#at] ?? 0;
    if (first >= 0x80) return this.#known(this.#integer(0x7f));
    if (first >= 0x40) {
      const field = this.#literal(0x3f);
      this.#table.add(field);
      return field;
    }
    if (first < 0x20) return this.#literal(0x0f);
    const bytesMax = this.#integer(0x1f);
    if (!isFirst || bytesMax > TABLE_BYTES_MAX) throw corrupt();
    this.#table.resize(bytesMax);
    return undefined;
  }

  #known(number: number): HeaderField {
    const field = this.#table.at(number);
    if (field === undefined) throw corrupt();
    return field;
  }

  #literal(mask: number): HeaderField {
    const number = this.#integer(mask);
    const name = number === 0 ? this.#text() : this.#known(number).name;
    const value = this.#text();
    return { name, value, isMalformed: !isValidField(name, value) };
  }

  #text(): string {
    const isCoded = (this.#block[this.#at] ?? 0) >= 0x80;
    const end = this.#integer(0x7f) + this.#at;
    if (end > this.#block.length) throw corrupt();
    const bytes = this.#block.subarray(this.#at, end);
    this.#at = end;
    const text = isCoded ? huffmanText(bytes) : bytes.toString('latin1');
    if (text === undefined) throw corrupt();
    return text;
  }

  /** `mask`: the bits of the first byte that belong to it. */
  #integer(mask: number): number {
    let value = this.#byte() & mask;
    if (value < mask) return value;
    for (let scale = 1; scale <= 128 ** 3; scale *= 128) {
      const byte = this.#byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    throw corrupt();
  }

  #byte(): number {
    const byte = this.#block[this.#at];
    if (byte === undefined) throw corrupt();
    this.#at += 1;
    return byte;
  }
}

/** Returns false if the field is invalid, misplaced, or repeated although it must be unique. */
function add(headers: Record<string, string | undefined>, field: HeaderField, followsRegularField: boolean): boolean {
  const { name, value, isMalformed } = field;
  if (isMalformed) return false;
  const before = headers[name];
  if (name.startsWith(':') && (before !== undefined || followsRegularField)) return false;
  if (before !== undefined && name === 'content-length') return false;
  headers[name] = before === undefined ? value : `${before}${name === 'cookie' ? '; ' : ', '}${value}`;
  return true;
}

export function tooManyHeaders(): ConnectionError {
  const message = `headers in more than ${HEADER_PARTS_MAX} frames`;
  return new ConnectionError(constants.NGHTTP2_ENHANCE_YOUR_CALM, message);
}

function corrupt(): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_COMPRESSION_ERROR, 'headers that cannot be decompressed');
}
