/**
 * The serial numbers on a revocation list (RFC 5280 §5.1). Not left to OpenSSL: once a list is out of date, or one authority has none, it
 * would refuse every caller. etcd goes by the numbers alone, too.
 */
import { pemBlocks } from './pem.js';

/** Of the encoding rules DER, as far as a list has them. */
const SEQUENCE = 0x30;
const TIMES: readonly number[] = [0x17, 0x18];

interface Field {
  readonly tag: number;
  /** Of its content. */
  readonly start: number;
  readonly end: number;
}

/** `list`: PEM, perhaps several one after the other, or DER. Throws when it is neither. */
export function revokedSerials(list: Buffer): ReadonlySet<string> {
  const pems = pemBlocks(list, /^X509 CRL$/).map(({ der }) => der);
  return new Set((pems.length > 0 ? pems : [list]).flatMap(serialsIn));
}

/** In the one spelling in which serial numbers are compared: hexadecimal, without zeros in front. */
export function plainSerial(hex: string): string {
  return hex.toLowerCase().replace(/^0+/, '');
}

function serialsIn(der: Buffer): readonly string[] {
  const [signed] = fieldsOf(der, fieldAt(der, 0));
  const fields = signed === undefined ? [] : fieldsOf(der, signed);
  const issuedAt = fields.findIndex(({ tag }) => TIMES.includes(tag));
  if (issuedAt === -1) throw new Error('no revocation list');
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

/** A length of 128 bytes or more has its own length in front. */
function fieldAt(der: Buffer, at: number): Field {
  const first = der.readUInt8(at + 1);
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const start = at + 2 + lengthBytes;
  const end = start + (lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes));
  if (end > der.length) throw new Error('no revocation list, or a part of one');
  return { tag: der.readUInt8(at), start, end };
}
