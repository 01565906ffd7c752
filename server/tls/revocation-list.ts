/**
 * Extracts the serial numbers from a certificate revocation list (RFC 5280 §5.1). OpenSSL's own check is not used: it
 * rejects every connection once a list is out of date or one CA has no list. etcd also compares only serial numbers.
 *
 * A running member reloads the list on its event loop. An ASN.1 library builds an object for each field: for 100,000
 * entries, node-forge needs three times as long as this parser, close to an election timeout, and five times the heap.
 */
import { pemBlocks } from '../../common/platform/pem.ts';

const INTEGER = 0x02;
const SEQUENCE = 0x30;
/** The DER tags of UTCTime and GeneralizedTime. */
const TIMES: readonly number[] = [0x17, 0x18];
const MALFORMED = 'is not a revocation list, or is truncated';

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
  const list = fieldAt(der, 0);
  if (list.end !== der.length) throw new Error(MALFORMED);
  const [signed] = fieldsOf(der, list);
  const fields = signed === undefined ? [] : fieldsOf(der, signed);
  const issuedAt = fields.findIndex(({ tag }) => TIMES.includes(tag));
  if (issuedAt === -1) throw new Error('is not a revocation list');
  const revoked = fields.slice(issuedAt).find(({ tag }) => tag === SEQUENCE);
  if (revoked === undefined) return [];
  return fieldsOf(der, revoked).map((entry) => {
    const serial = fieldAt(der, entry.start);
    if (serial.tag !== INTEGER) throw new Error('is not a revocation list: an entry has no serial number');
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
  const first = der[at + 1] ?? 0;
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const start = at + 2 + lengthBytes;
  if (start > der.length || lengthBytes > 4) throw new Error(MALFORMED);
  const end = start + (lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes));
  if (end > der.length) throw new Error(MALFORMED);
  return { tag: der.readUInt8(at), start, end };
}
