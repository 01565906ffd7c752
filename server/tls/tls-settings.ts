import type { SecureVersion } from 'node:tls';

/** The TLS settings of a member's client port or peer port. A path is empty if the file is not configured. */
export interface TlsSettings {
  /** The certificate that this member presents, followed by any intermediate CA certificates. */
  readonly certFile: string;
  readonly keyFile: string;
  /** The certificate for outgoing connections. Default: `certFile`. */
  readonly dialing?: Pick<TlsSettings, 'certFile' | 'keyFile'>;
  /** The CA certificates that verify remote certificates. */
  readonly trustedCaFile: string;
  /** The certificate revocation list. */
  readonly crlFile: string;
  /** Whether every incoming connection must present a certificate (mutual TLS). */
  readonly requiresCallerCert: boolean;
  /** A remote certificate must have one of these common names. Empty allows any. */
  readonly allowedCns: readonly string[];
  readonly allowedHostnames: readonly string[];
  /** The member generates its own certificate (auto-TLS), which encrypts connections but authenticates no member. */
  readonly isSelfSigned: boolean;
  readonly minVersion: SecureVersion;
  readonly maxVersion: SecureVersion;
  /** An OpenSSL cipher string. Empty means the Node.js defaults. */
  readonly ciphers: string;
}

/** Returns whether a certificate or a trusted CA is configured. */
export function hasTls({ certFile, trustedCaFile, dialing }: TlsSettings): boolean {
  return certFile !== '' || trustedCaFile !== '' || dialing !== undefined;
}

/** Returns the settings of outgoing connections, or undefined if they have no certificate of their own. */
export function dialSettings({ dialing, ...shared }: TlsSettings): TlsSettings | undefined {
  return dialing && { ...shared, ...dialing };
}
