/** Reasons for rejecting a remote certificate. Each text completes a sentence that starts with "the certificate". */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { plainSerial } from './revocation-list.js';
import type { TlsSettings } from './tls-settings.js';

const UNKNOWN_AUTHORITY = 'is signed by an untrusted CA';

/** Keyed by the OpenSSL verification code that Node.js reports. */
const problems: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'has expired',
  CERT_NOT_YET_VALID: 'is not valid yet',
  INVALID_PURPOSE: 'has the wrong purpose: its extended key usage must include clientAuth and serverAuth',
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_AUTHORITY,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_AUTHORITY,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_AUTHORITY,
};

/** Rejects a valid certificate because its name is not allowed or because it was revoked. */
export class CertificateRefusal extends Error {
  override readonly name = 'CertificateRefusal';
}

/** Returns why the certificate was rejected, or undefined if `error` is not a certificate error. */
export function certificateProblem(error: Error): string | undefined {
  return error instanceof CertificateRefusal ? error.message : problems[(error as NodeJS.ErrnoException).code ?? ''];
}

/** Returns why the certificate of an incoming connection is rejected, or undefined if it is accepted. */
export function callerProblem(
  socket: TLSSocket,
  settings: TlsSettings,
  revoked: ReadonlySet<string>,
): string | undefined {
  const certificate = socket.getPeerX509Certificate();
  // `authorized` is not enough: it can be true without a certificate if Node.js takes the session for a resumed one.
  if (certificate === undefined) return 'is missing: this port requires mutual TLS';
  if (!socket.authorized) {
    // On a server socket, `authorizationError` is the OpenSSL code, not an Error.
    const code = String(socket.authorizationError);
    return problems[code] ?? `is not valid: ${code}`;
  }
  return revocationProblem(() => socket.getPeerCertificate(true), revoked) ?? nameProblem(certificate, settings);
}

/** Checks a certificate chain against the revoked serial numbers. `chain` is lazy, because building it is slow. */
export function revocationProblem(chain: () => PeerCertificate, revoked: ReadonlySet<string>): string | undefined {
  if (revoked.size === 0) return undefined;
  return serialsOf(chain()).some((serial) => revoked.has(serial)) ? 'was revoked' : undefined;
}

/** Checks a certificate against the allowed common names and host names. As in etcd, both ends do this. */
export function nameProblem(
  certificate: X509Certificate,
  { allowedCns, allowedHostnames }: TlsSettings,
): string | undefined {
  const { CN: name } = certificate.toLegacyObject().subject as { readonly CN?: string | readonly string[] };
  if (allowedCns.length > 0 && (typeof name !== 'string' || !allowedCns.includes(name)))
    return `has the common name ${JSON.stringify(name ?? '')}, which is not allowed here`;
  const hasName = (host: string): boolean =>
    (isIP(host) === 0 ? certificate.checkHost(host, { subject: 'never' }) : certificate.checkIP(host)) !== undefined;
  if (allowedHostnames.length > 0 && !allowedHostnames.some(hasName))
    return `matches none of the host names allowed here: it has ${certificate.subjectAltName ?? 'no subjectAltName'}`;
  return undefined;
}

/** Returns the serial numbers of a certificate and of its known issuers. */
function serialsOf(presented: PeerCertificate): readonly string[] {
  const serials: string[] = [];
  const seen = new Set<PeerCertificate>();
  for (let one: PeerCertificate | undefined = presented; one !== undefined && !seen.has(one); ) {
    seen.add(one);
    serials.push(plainSerial(one.serialNumber));
    one = (one as { readonly issuerCertificate?: PeerCertificate }).issuerCertificate;
  }
  return serials;
}
