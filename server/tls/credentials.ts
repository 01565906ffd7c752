/** Reads the certificate, key, CA and revocation files of one port, and checks that they match. */
import { constants, type X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { readCertificates, readPrivateKey, trustAnchorWarning } from '#common/platform/pem.js';
import { revokedSerials } from './revocation-list.js';
import type { TlsSettings } from './tls-settings.js';

export interface Credentials {
  readonly options: SecureContextOptions;
  readonly context: SecureContext;
  /** This member's own certificate. */
  readonly certificate: X509Certificate | undefined;
  /** The first to expire among `certificate` and its CAs in the configured PEM files. The chain expires with it. */
  readonly firstToExpire: X509Certificate | undefined;
  readonly revoked: ReadonlySet<string>;
  /** A warning, set if the CA file has a certificate without its issuer, which this Node.js version cannot trust. */
  readonly caWarning: string | undefined;
}

/** The fields of TlsSettings that are file paths. */
export const tlsFiles = ['certFile', 'keyFile', 'trustedCaFile', 'crlFile'] as const satisfies (keyof TlsSettings)[];
export type TlsFile = (typeof tlsFiles)[number];

/** A certificate, key, CA or revocation file is unusable. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError';

  /** `text` is the reason. The message is "path: text". */
  constructor(
    readonly file: TlsFile,
    readonly path: string,
    text: string,
    cause?: unknown,
  ) {
    super(`${path}: ${text}`, { cause });
  }
}

/** A larger file means that the path is wrong. The limit allows a revocation list with 100,000 entries. */
const FILE_BYTES_MAX = 16 * 1024 * 1024;

/** Reads and parses the TLS files of one port. Throws CertificateError if a file is unusable. */
export function readCredentials(settings: TlsSettings): Credentials {
  const read = <T>(file: TlsFile, parse: (bytes: Buffer) => T): T | undefined => {
    const path = settings[file];
    if (path === '') return undefined;
    try {
      return parse(readWhole(path));
    } catch (error) {
      throw error instanceof CertificateError ? error : new CertificateError(file, path, plainReason(error), error);
    }
  };
  const cert = read('certFile', readCertificates);
  const certificate = cert?.all[0];
  const key = read('keyFile', (bytes) => {
    const { pem, key: privateKey } = readPrivateKey(bytes);
    if (certificate?.checkPrivateKey(privateKey) === false)
      throw new Error(`is not the key of the certificate in ${settings.certFile}`);
    return pem;
  });
  const ca = read('trustedCaFile', readCertificates);
  const revoked = read('crlFile', revokedSerials) ?? new Set<string>();
  const options: SecureContextOptions = {
    ...(cert !== undefined && key !== undefined && { cert: cert.pem, key }),
    ...(ca !== undefined && { ca: ca.pem, allowPartialTrustChain: true }),
    ...(settings.ciphers !== '' && { ciphers: settings.ciphers }),
    minVersion: settings.minVersion,
    maxVersion: settings.maxVersion,
    // Disable session tickets: a resumed session skips the certificate, which may have been revoked since.
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
  const firstToExpire =
    certificate &&
    chainOf(certificate, [...(cert?.all ?? []), ...(ca?.all ?? [])]).toSorted((a, b) => expiryOf(a) - expiryOf(b))[0];
  const caWarning = ca && trustAnchorWarning(ca);
  return { options, context: contextOf(options, settings), certificate, firstToExpire, revoked, caWarning };
}

/** Returns the certificate's expiry time in Unix milliseconds. */
export function expiryOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

/** Returns the certificate and its issuers. Among renewals of one CA, it picks the last to expire. */
function chainOf(certificate: X509Certificate, known: readonly X509Certificate[]): readonly X509Certificate[] {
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
