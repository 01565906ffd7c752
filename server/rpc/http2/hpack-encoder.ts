/** Encodes headers as HPACK literals, without compression. They are few, and this needs no dynamic table. */
import type { OutgoingHttpHeaders } from 'node:http2';

/** The first byte of a "literal header field without indexing" with a new name: RFC 7541, section 6.2.2. */
const LITERAL = 0;
const LENGTH_MASK = 0x7f;

export function encodeHeaders(headers: OutgoingHttpHeaders): Buffer {
  const parts: Buffer[] = [];
  for (const [name, value] of Object.entries(headers)) {
    for (const one of Array.isArray(value) ? value : [value]) {
      if (one !== undefined) parts.push(Buffer.of(LITERAL), ...text(name), ...text(String(one)));
    }
  }
  return Buffer.concat(parts);
}

function text(value: string): readonly Buffer[] {
  const bytes = Buffer.from(value, 'latin1');
  return [lengthOf(bytes.length), bytes];
}

function lengthOf(length: number): Buffer {
  if (length < LENGTH_MASK) return Buffer.of(length);
  const bytes = [LENGTH_MASK];
  let rest = length - LENGTH_MASK;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128);
  return Buffer.of(...bytes, rest);
}
