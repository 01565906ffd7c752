/** Translates cipher suite names from the IANA form, which Go and etcd use, to the OpenSSL form. */
import { getCiphers } from 'node:tls';

/** The TLS 1.3 suites, which Go enables regardless of the configured list. */
const TLS13_SUITES = ['TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256'];

const known: ReadonlySet<string> = new Set(getCiphers().map((name) => name.toUpperCase()));

/** Returns the OpenSSL name of a suite, or undefined if this Node.js does not support it. */
export function cipherSuite(name: string): string | undefined {
  const given = name.toUpperCase();
  // Go accepts the ChaCha20 suites with and without the _SHA256 suffix.
  const short = given.replace(/POLY1305_SHA256$/, 'POLY1305');
  const ours = short
    .replace(/^TLS_(RSA_WITH_)?/, '')
    .replace('_WITH_', '_')
    .replace('_CBC', '')
    .replace(/AES_(\d+)/, 'AES$1')
    .replaceAll('_', '-');
  return [given, ours].find((candidate) => known.has(candidate));
}

/** Builds the OpenSSL cipher string. Adds the TLS 1.3 suites if none is listed, or TLS 1.3 would be disabled. */
export function cipherList(suites: readonly string[]): string {
  if (suites.length === 0) return '';
  const isTls13 = (suite: string): boolean => suite.startsWith('TLS_');
  return [...suites, ...(suites.some(isTls13) ? [] : TLS13_SUITES)].join(':');
}
