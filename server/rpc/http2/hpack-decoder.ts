/** Decodes HPACK, the header compression of HTTP/2: RFC 7541. */
import { constants } from 'node:http2';
import { ConnectionError } from './connection-error.ts';
import { isValidField, type RequestHeaders } from './header-rules.ts';
import { fieldBytes, type HeaderField, HeaderTable } from './hpack-table.ts';
import { huffmanText } from './hpack-huffman.ts';

export type { RequestHeaders };

/** Maximum size of a request's header list, counted as in RFC 7541: names, values and 32 bytes per field. */
export const headerBytesMax = 64 * 1024;
/**
 * The most frames in one header block; a block with more closes the connection. This many full frames exceed
 * `headerBytesMax`, so oversized headers usually hit that size limit first, which fails only their stream.
 */
export const HEADER_PARTS_MAX = 16;
/** Maximum number of header fields, far above what real clients send. */
const HEADERS_MAX = 128;
/** The protocol's default size of the dynamic table. */
const TABLE_BYTES_MAX = 4_096;
const NOTHING = Buffer.alloc(0);

export class HeaderDecoder {
  readonly #table = new HeaderTable(TABLE_BYTES_MAX);
  #block: Buffer = NOTHING;
  #at = 0;

  /**
   * Returns the headers, or the HTTP/2 error code for resetting the stream if they are malformed or exceed a limit.
   * Throws ConnectionError on a compression error, because later blocks cannot be decoded either.
   */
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
      // Keep decoding a rejected block: later blocks may refer to the fields that it adds to the dynamic table.
      if (refusal !== undefined) continue;
      if (count > HEADERS_MAX || bytes > headerBytesMax) refusal = constants.NGHTTP2_ENHANCE_YOUR_CALM;
      else if (!add(headers, field, hasRegularField)) refusal = constants.NGHTTP2_PROTOCOL_ERROR;
      hasRegularField ||= !field.name.startsWith(':');
    }
    // The block is a view of a whole socket read, which an idle connection must not keep.
    this.#block = NOTHING;
    return refusal ?? headers;
  }

  /** Decodes the next field. Returns undefined for a dynamic table size update. */
  #next(isFirst: boolean): HeaderField | undefined {
    const first = this.#block[this.#at] ?? 0;
    if (first >= 0x80) return this.#indexed(this.#integer(0x7f));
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

  #indexed(number: number): HeaderField {
    const field = this.#table.at(number);
    if (field === undefined) throw corrupt();
    return field;
  }

  #literal(mask: number): HeaderField {
    const number = this.#integer(mask);
    const name = number === 0 ? this.#text() : this.#indexed(number).name;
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

  /** Decodes a prefixed integer. `mask` selects the bits of the first byte that belong to it. */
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

/**
 * Adds `field` to `headers`. Returns false if it is malformed, is a pseudo-header after a regular field, or repeats a
 * pseudo-header or `content-length`.
 */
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
  return new ConnectionError(constants.NGHTTP2_COMPRESSION_ERROR, 'the header block cannot be decompressed');
}
