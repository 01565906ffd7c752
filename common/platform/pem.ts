/**
 * Reads PEM files (RFC 7468) and rewrites them in the strict form that OpenSSL needs. OpenSSL silently skips a block that is
 * indented, or that starts on the last line of the previous block.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { decodeSavedText } from '../saved-text.ts';

export interface PemBlock {
  /** For example `CERTIFICATE`. */
  readonly label: string;
  readonly der: Buffer;
}

export interface PemCertificates {
  readonly pem: string;
  /** At least one, in the order of the file. */
  readonly all: readonly X509Certificate[];
}

export interface PemKey {
  readonly pem: string;
  readonly key: KeyObject;
}

/**
 * Returns the PEM blocks whose label matches `labels`. Throws an Error if such a block cannot be used. The error
 * message is worded so that the caller can prepend the file name.
 */
export function pemBlocks(bytes: Uint8Array, labels: RegExp): readonly PemBlock[] {
  // Comments between the blocks may be in any encoding.
  const [, ...parts] = decodeSavedText(bytes, 'replace').split('-----BEGIN ');
  return parts.flatMap((part, index) => {
    const label = /^([A-Z\d .#]*)-----/.exec(part)?.[1];
    if (label !== undefined && !labels.test(label)) return [];
    const end = part.indexOf(`-----END ${label ?? ''}-----`);
    if (label === undefined || end === -1) throw new Error(`is cut short: PEM block ${index + 1} has no END line`);
    const base64 = part.slice(`${label}-----`.length, end).replace(/\s/g, '');
    if (label.startsWith('ENCRYPTED') || base64.startsWith('Proc-Type:4,ENCRYPTED')) {
      throw new Error('is encrypted with a passphrase: remove it with `openssl pkey -in FILE -out NEW_FILE`');
    }
    const [invalid] = /[^A-Za-z\d+/=]/.exec(base64) ?? [];
    if (invalid === undefined) return [{ label, der: Buffer.from(base64, 'base64') }];
    throw new Error(`has the character ${JSON.stringify(invalid)} in PEM block ${index + 1}, which is not base64`);
  });
}

/** Reads a certificate chain or a CA bundle. Throws like `pemBlocks`, and if there is no certificate. */
export function readCertificates(bytes: Uint8Array): PemCertificates {
  const pems = pemBlocks(bytes, /^(TRUSTED |X509 )?CERTIFICATE$/).map(strictPem);
  if (pems.length === 0) throw new Error(`holds no certificate in PEM${formatHint(bytes)}`);
  const all = pems.map((pem, index) => parsed(`certificate ${index + 1}`, () => new X509Certificate(pem)));
  return { pem: pems.join(''), all };
}

/** Reads the first private key. Throws like `pemBlocks`, and if there is no key. */
export function readPrivateKey(bytes: Uint8Array): PemKey {
  const [pem] = pemBlocks(bytes, /PRIVATE KEY$/).map(strictPem);
  if (pem === undefined) throw new Error(`holds no private key in PEM${formatHint(bytes)}`);
  return { pem, key: parsed('the private key', () => createPrivateKey(pem)) };
}

function strictPem({ label, der }: PemBlock): string {
  return `-----BEGIN ${label}-----\n${der.toString('base64').replace(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`;
}

function parsed<T>(name: string, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw new Error(`is corrupt: ${name} cannot be parsed (${String(error)})`, { cause: error });
  }
}

function formatHint(bytes: Uint8Array): string {
  const labels = new Set(decodeSavedText(bytes, 'replace').match(/(?<=-----BEGIN )[A-Z\d ]{1,40}(?=-----)/g));
  if (labels.size > 0) return `, only ${[...labels].join(', ')}`;
  // The tag of an ASN.1 SEQUENCE, and a length of more than one byte.
  const isDer = bytes[0] === 0x30 && (bytes[1] ?? 0) >= 0x80;
  return isDer ? ': it is in DER or PKCS #12, which `openssl` can convert' : '';
}
