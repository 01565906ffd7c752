/** Reads the certificate, key, CA and revocation files of one port, and checks that they match. */
import { constants, type X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { readCertificates, readPrivateKey } from '../../common/platform/pem.ts';
import { revokedSerials } from './revocation-list.ts';
import type { TlsSettings } from './tls-settings.ts';

export interface Credentials {
  readonly options: SecureContextOptions;
  readonly context: SecureContext;
  /** This member's own certificate. */
  readonly certificate: X509Certificate | undefined;
  /** The certificates that this member presents, starting with `certificate`. */
  readonly chain: readonly X509Certificate[];
  /** `certificate` and, with auto-TLS, its predecessors and successors in the same file, in the order of expiry. */
  readonly generations: readonly X509Certificate[];
  /** The trusted CA certificates. */
  readonly authorities: readonly X509Certificate[];
  /** The first to expire among `certificate` and its CAs in the configured PEM files. The chain expires with it. */
  readonly firstToExpire: X509Certificate | undefined;
}

/** The fields of TlsSettings that are file paths. */
export const tlsFiles = ['certFile', 'keyFile', 'trustedCaFile', 'crlFile'] as const satisfies (keyof TlsSettings)[];
export type TlsFile = (typeof tlsFiles)[number];

/** A certificate, key, CA or revocation file is unusable. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError';
  readonly file: TlsFile;
  readonly path: string;

  /** `text` is the reason. The message is "path: text". */
  constructor(file: TlsFile, path: string, text: string, cause?: unknown) {
    super(`${path}: ${text}`, { cause });
    this.file = file;
    this.path = path;
  }
}

/** A larger file means that the path is wrong. The limit allows a revocation list with 100,000 entries. */
const FILE_BYTES_MAX = 16 * 1024 * 1024;

/** Reads the certificate, key and CA files of one port. Throws CertificateError if a file is unusable. */
export function readCredentials(settings: TlsSettings): Credentials {
  const cert = parseFile(settings, 'certFile', readCertificates);
  const certificate = cert?.all[0];
  const key = parseFile(settings, 'keyFile', (bytes) => {
    const { pem, key: privateKey } = readPrivateKey(bytes);
    if (certificate?.checkPrivateKey(privateKey) === false)
      throw new Error(`is not the key of the certificate in ${settings.certFile}`);
    return pem;
  });
  const ca = parseFile(settings, 'trustedCaFile', readCertificates);
  const [, ...others] = cert?.all ?? [];
  const renewals = others.filter((one) => settings.isSelfSigned && certificate && hasSameKey(one, certificate));
  const chain = cert?.all.filter((one) => !renewals.includes(one)) ?? [];
  const generations = [...chain.slice(0, 1), ...renewals].toSorted(byExpiry);
  const authorities = ca?.all ?? [];
  const options: SecureContextOptions = {
    ...(cert !== undefined &&
      key !== undefined && { cert: renewals.length === 0 ? cert.pem : chain.map(String).join(''), key }),
    ...(ca !== undefined && { ca: ca.pem, allowPartialTrustChain: true }),
    ...(settings.ciphers !== '' && { ciphers: settings.ciphers }),
    minVersion: settings.minVersion,
    maxVersion: settings.maxVersion,
    // Disable session tickets: a resumed session skips the certificate, which may have been revoked since.
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
  const firstToExpire = certificate && chainOf(certificate, [...chain, ...authorities]).toSorted(byExpiry)[0];
  const context = contextOf(options, settings);
  return { options, context, certificate, chain, generations, authorities, firstToExpire };
}

/** Reads the revocation list of one port, if it has one. Throws CertificateError if the list is unusable. */
export function readRevokedSerials(settings: TlsSettings, parse = revokedSerials): ReadonlySet<string> | undefined {
  return parseFile(settings, 'crlFile', parse);
}

/** Returns the certificate's expiry time in Unix milliseconds. */
export function expiryOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

function byExpiry(a: X509Certificate, b: X509Certificate): number {
  return expiryOf(a) - expiryOf(b);
}

/** Compares the encoded keys, because `KeyObject.equals` can leave an OpenSSL error behind if their types differ. */
export function hasSameKey(a: X509Certificate, b: X509Certificate): boolean {
  const encoding = { type: 'spki', format: 'der' } as const;
  return a.publicKey.export(encoding).equals(b.publicKey.export(encoding));
}

/** Returns the certificate and its issuers. Among renewals of one CA, it picks the last to expire. */
export function chainOf(certificate: X509Certificate, known: readonly X509Certificate[]): readonly X509Certificate[] {
  if (isIssuedBy(certificate, certificate)) return [certificate];
  const authorities = known.filter((one) => isIssuedBy(certificate, one));
  const [newest] = authorities.toSorted((a, b) => expiryOf(b) - expiryOf(a));
  const others = known.filter((one) => one !== newest);
  return newest === undefined ? [certificate] : [certificate, ...chainOf(newest, others)];
}

function isIssuedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
}

/** Creates the secure context. OpenSSL rejects some certificates that parse, for example if the key is too short. */
function contextOf(options: SecureContextOptions, { certFile }: TlsSettings): SecureContext {
  try {
    return createSecureContext(options);
  } catch (error) {
    throw new CertificateError('certFile', certFile, plainReason(error), error);
  }
}

/** Returns undefined if the file is not configured. */
function parseFile<T>(settings: TlsSettings, file: TlsFile, parse: (bytes: Buffer) => T): T | undefined {
  const path = settings[file];
  if (path === '') return undefined;
  try {
    return parse(readWhole(path));
  } catch (error) {
    throw new CertificateError(file, path, plainReason(error), error);
  }
}

function readWhole(path: string): Buffer {
  const { size } = statSync(path);
  if (size > FILE_BYTES_MAX) throw new Error(`has ${size} bytes, more than ${FILE_BYTES_MAX}`);
  return readFileSync(path);
}

function plainReason(error: unknown): string {
  const { code = '', message = String(error) } = error instanceof Error ? (error as NodeJS.ErrnoException) : {};
  if (code === 'ENOENT') return 'there is no such file';
  if (code === 'EACCES') return 'permission denied';
  return code.startsWith('ERR_OSSL') ? `is rejected by OpenSSL (${message})` : message;
}
