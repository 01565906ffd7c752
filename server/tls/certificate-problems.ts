/** Reasons for rejecting a remote certificate. Each text completes a sentence that starts with "the certificate". */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { TlsSettings } from './tls-settings.ts';

const UNKNOWN_AUTHORITY = 'is signed by an untrusted CA';

/** The object identifiers of the extended key usages. */
const USAGES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' } as const;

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

/**
 * Returns why the certificate of an incoming connection is rejected, or undefined if it is accepted. `requiresHost` is
 * true on a peer port that shares its CA with the client port and has no allowed names.
 */
export function callerProblem(socket: TLSSocket, settings: TlsSettings, requiresHost: boolean): string | undefined {
  const certificate = socket.getPeerX509Certificate();
  // `authorized` is not enough: it can be true without a certificate if Node.js takes the session for a resumed one.
  if (certificate === undefined) return 'is missing: this port requires mutual TLS';
  if (!socket.authorized) {
    // On a server socket, `authorizationError` is the OpenSSL code, not an Error.
    const code = String(socket.authorizationError);
    return problems[code] ?? `is not valid: ${code}`;
  }
  return requiresHost ? hostCertificateProblem(certificate) : nameProblem(certificate, settings);
}

/** Returns whether the extended key usage allows `usage`. A certificate without that extension allows every usage. */
export function allowsUsage(certificate: X509Certificate, usage: keyof typeof USAGES): boolean {
  return certificate.toLegacyObject().ext_key_usage?.includes(USAGES[usage]) ?? true;
}

/** Rejects an application's certificate from the members' CA. Only a member needs a host name and `serverAuth`. */
export function hostCertificateProblem(certificate: X509Certificate): string | undefined {
  const rule = 'which the peer port requires because it shares its CA with the client port';
  // Node.js escapes the commas inside a name, so a name of another type cannot match.
  const namesHost = /(^|, )(DNS|IP Address):/.test(certificate.subjectAltName ?? '');
  if (!namesHost) return `lacks a DNS or IP subject alternative name, ${rule}`;
  return allowsUsage(certificate, 'serverAuth') ? undefined : `lacks the extended key usage serverAuth, ${rule}`;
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
