/**
 * Extracts the serial numbers from a certificate revocation list (RFC 5280 §5.1). OpenSSL's own check is not used: it
 * rejects every connection once a list is out of date or one CA has no list. etcd also compares only serial numbers.
 */
import { createRequire } from 'node:module';
import type Forge from 'node-forge';
import { pemBlocks } from '#common/platform/pem.js';

type Field = Forge.asn1.Asn1;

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
  // Loaded lazily: node-forge is slow to load, and most members have no revocation list.
  const { asn1 }: typeof Forge = createRequire(import.meta.url)('node-forge');
  let list: Field;
  try {
    list = asn1.fromDer(der.toString('binary'));
  } catch (error) {
    throw new Error('is not a revocation list, or is truncated', { cause: error });
  }
  const fields = fieldsOf(fieldsOf(list)[0]);
  const issuedAt = fields.findIndex(({ type }) => type === asn1.Type.UTCTIME || type === asn1.Type.GENERALIZEDTIME);
  if (issuedAt === -1) throw new Error('is not a revocation list');
  const entries = fieldsOf(fields.slice(issuedAt).find(({ type }) => type === asn1.Type.SEQUENCE));
  return entries.map((entry) => {
    const serial = fieldsOf(entry)[0]?.value;
    if (typeof serial !== 'string') throw new Error('is not a revocation list: an entry has no serial number');
    return plainSerial(Buffer.from(serial, 'binary').toString('hex'));
  });
}

function fieldsOf(parent: Field | undefined): readonly Field[] {
  return Array.isArray(parent?.value) ? parent.value : [];
}
