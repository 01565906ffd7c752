/**
 * Extracts the serial numbers from a certificate revocation list (RFC 5280 §5.1). OpenSSL's own check is not used: it
 * rejects every connection once a list is out of date or one CA has no list. etcd also compares only serial numbers.
 */
import { pemBlocks } from '#common/platform/pem.js';

/** The DER tag of a SEQUENCE. `TIMES` holds the tags of UTCTime and GeneralizedTime. */
const SEQUENCE = 0x30;
const TIMES: readonly number[] = [0x17, 0x18];

interface Field {
  readonly tag: number;
  /** Offset of the field's content, after its tag and length. */
  readonly start: number;
  readonly end: number;
}

/** Returns the revoked serial numbers in `list` (PEM blocks or DER). Throws on any other content. */
export function revokedSerials(list: Buffer): ReadonlySet<string> {
  const pems = pemBlocks(list, /^X509 CRL$/).map(({ der }) => der);
  return new Set((pems.length > 0 ? pems : [list]).flatMap(serialsIn));
}

/** Normalizes a serial number for comparison: lowercase hexadecimal without leading zeros. */
export function plainSerial(hex: string): string {
  return hex.toLowerCase().replace(/^0+/, '');
}

function serialsIn(der: Buffer): readonly string[] {
  const [signed] = fieldsOf(der, fieldAt(der, 0));
  const fields = signed === undefined ? [] : fieldsOf(der, signed);
  const issuedAt = fields.findIndex(({ tag }) => TIMES.includes(tag));
  if (issuedAt === -1) throw new Error('is not a revocation list');
  const revoked = fields.slice(issuedAt).find(({ tag }) => tag === SEQUENCE);
  if (revoked === undefined) return [];
  return fieldsOf(der, revoked).map((entry) => {
    const serial = fieldAt(der, entry.start);
    return plainSerial(der.toString('hex', serial.start, serial.end));
  });
}

function fieldsOf(der: Buffer, { start, end }: Field): readonly Field[] {
  const fields: Field[] = [];
  for (let at = start; at < end; at = fields.at(-1)?.end ?? end) fields.push(fieldAt(der, at));
  return fields;
}

/** Parses the DER field at `at`. For lengths from 128, the first length byte gives the number of length bytes. */
function fieldAt(der: Buffer, at: number): Field {
  const first = der.readUInt8(at + 1);
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const start = at + 2 + lengthBytes;
  const end = start + (lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes));
  if (end > der.length) throw new Error('is not a revocation list, or is truncated');
  return { tag: der.readUInt8(at), start, end };
}
