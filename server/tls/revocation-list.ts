/**
 * Extracts the serial numbers from a certificate revocation list (RFC 5280 §5.1). OpenSSL's own check is not used: it
 * rejects every connection once a list is out of date or one CA has no list. etcd also compares only serial numbers.
 *
 * A running member reloads the list on its event loop, so the entries stay in their DER bytes, outside the heap. An ASN.1
 * library builds an object for each field: node-forge needs 670 ms for 100,000 entries, close to an election timeout.
 */
import { pemBlocks } from '#common/platform/pem.js';

export interface RevokedSerials {
  /** Takes a hexadecimal serial number. Case and leading zeros do not matter. */
  has(serial: string): boolean;
}

const INTEGER = 0x02;
const SEQUENCE = 0x30;
/** The DER tags of UTCTime and GeneralizedTime. */
const TIMES: readonly number[] = [0x17, 0x18];
const MALFORMED = 'is not a revocation list, or is truncated';
const EMPTY_SLOT = 0;

/** The offsets of a field's content, without its tag and length. */
interface Span {
  readonly start: number;
  readonly end: number;
}

interface Field extends Span {
  readonly tag: number;
}

/** Returns the revoked serial numbers in `list` (PEM blocks or DER). Throws on any other content. */
export function revokedSerials(list: Buffer): RevokedSerials {
  const pems = pemBlocks(list, /^X509 CRL$/).map(({ der }) => der);
  const indexes = (pems.length > 0 ? pems : [list]).map((der) => new SerialIndex(der));
  return { has: (serial) => indexes.some((index) => index.has(serial)) };
}

/** A hash table with linear probing. Each slot holds the offset of an entry's content in the list. */
class SerialIndex implements RevokedSerials {
  readonly #der: Buffer;
  readonly #slots: Uint32Array;

  constructor(der: Buffer) {
    const entries = entriesOf(der);
    let count = 0;
    for (let at = entries.start; at < entries.end; at = fieldAt(der, at, entries.end).end) count += 1;
    this.#der = der;
    this.#slots = new Uint32Array(2 * count + 1);
    for (let at = entries.start; at < entries.end; ) {
      const { start, end } = fieldAt(der, at, entries.end);
      at = end;
      const serial = fieldAt(der, start, end);
      if (serial.tag !== INTEGER) throw new Error('is not a revocation list: an entry has no serial number');
      this.#slots[this.#slotOf(der, serial)] = start;
    }
  }

  has(serial: string): boolean {
    const bytes = Buffer.from(serial.length % 2 === 0 ? serial : `0${serial}`, 'hex');
    return this.#slots[this.#slotOf(bytes, { start: 0, end: bytes.length })] !== EMPTY_SLOT;
  }

  /** Returns the slot that holds a serial number, or else the empty slot where it belongs. */
  #slotOf(bytes: Buffer, serial: Span): number {
    const { start, end } = withoutLeadingZeros(bytes, serial);
    // FNV-1a.
    let hash = 0x811c9dc5;
    for (let at = start; at < end; at++) hash = Math.imul(hash ^ (bytes[at] ?? 0), 0x01000193);
    for (let slot = (hash >>> 0) % this.#slots.length; ; slot = (slot + 1) % this.#slots.length) {
      const offset = this.#slots[slot] ?? EMPTY_SLOT;
      if (offset === EMPTY_SLOT) return slot;
      const other = withoutLeadingZeros(this.#der, fieldAt(this.#der, offset, this.#der.length));
      // The last byte rules out most collisions without the slower native call.
      const mayMatch = start === end || bytes[end - 1] === this.#der[other.end - 1];
      if (mayMatch && bytes.compare(this.#der, other.start, other.end, start, end) === 0) return slot;
    }
  }
}

/** Returns the span of `revokedCertificates`, which is empty if the list revokes nothing. */
function entriesOf(der: Buffer): Span {
  const list = fieldAt(der, 0, der.length);
  if (list.end !== der.length) throw new Error(MALFORMED);
  let isAfterIssueTime = false;
  const signed = fieldAt(der, list.start, list.end);
  for (let at = signed.start; at < signed.end; ) {
    const field = fieldAt(der, at, signed.end);
    at = field.end;
    if (isAfterIssueTime && field.tag === SEQUENCE) return field;
    isAfterIssueTime ||= TIMES.includes(field.tag);
  }
  if (!isAfterIssueTime) throw new Error('is not a revocation list');
  return { start: 0, end: 0 };
}

/** Parses the field at `at`, which must end by `limit`. From 128, the first length byte counts the length bytes. */
function fieldAt(der: Buffer, at: number, limit: number): Field {
  const first = der[at + 1] ?? 0;
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const start = at + 2 + lengthBytes;
  if (start > limit || lengthBytes > 4) throw new Error(MALFORMED);
  const end = start + (lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes));
  if (end > limit) throw new Error(MALFORMED);
  return { tag: der[at] ?? 0, start, end };
}

function withoutLeadingZeros(bytes: Buffer, { start, end }: Span): Span {
  let first = start;
  while (first < end && bytes[first] === 0) first += 1;
  return { start: first, end };
}
