/** Predicts why new connections will reject this member's certificate. Open connections hide that until a restart. */
import { identityProblem } from '../../common/platform/server-identity.ts';
import { type EndpointUrl, isSecure, isWildcard, parseEndpointUrl } from '../lib/endpoint-url.ts';
import { allowsUsage } from './certificate-problems.ts';
import type { Credentials } from './credentials.ts';
import type { TlsSettings } from './tls-settings.ts';

export type Port = 'client' | 'peer';

/** Returns a warning for each advertised URL that the certificate does not cover, and for each missing key usage. */
export function ownCertificateWarnings(
  { certificate }: Credentials,
  settings: TlsSettings,
  port: Port,
  urls: readonly string[],
): readonly string[] {
  const endpoints = urls.flatMap(tcpEndpointOf).filter(isSecure);
  if (certificate === undefined || settings.isSelfSigned || endpoints.length === 0) return [];
  const presented = certificate.toLegacyObject();
  const names = certificate.subjectAltName ?? 'no subjectAltName';
  const uncovered = endpoints
    .filter((endpoint) => !isWildcard(endpoint) && identityProblem(endpoint.host, presented) !== undefined)
    .map(({ url }) => `is not valid for the advertised URL ${url} (it has ${names})`);
  const isForDialing = port === 'peer' && settings.requiresCallerCert && settings.dialing === undefined;
  const missing = (['serverAuth', ...(isForDialing ? (['clientAuth'] as const) : [])] as const)
    .filter((usage) => !allowsUsage(certificate, usage))
    .map((usage) => `lacks the extended key usage ${usage}`);
  return [...uncovered, ...missing].map(
    (problem) =>
      `the ${port} port's certificate ${problem}, so ${port}s reject it on new connections: replace ${settings.certFile}`,
  );
}

/** Returns nothing for a URL without a host and port, such as that of a Unix socket. */
function tcpEndpointOf(url: string): readonly EndpointUrl[] {
  try {
    return [parseEndpointUrl(url)];
  } catch {
    return [];
  }
}
