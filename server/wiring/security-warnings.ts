import type { ServerConfig } from '../config/config.js';
import { isLoopback, isSecure } from '../lib/endpoint-url.js';

/** Returns a warning for each non-loopback client URL without TLS or authentication. Status responses include them. */
export function securityWarnings(
  { listenClientUrls, clientTls }: Pick<ServerConfig, 'listenClientUrls' | 'clientTls'>,
  hasUsers: boolean,
): readonly string[] {
  return listenClientUrls
    .filter((endpoint) => !isLoopback(endpoint))
    .flatMap((endpoint) => {
      const requiresCertificates = isSecure(endpoint) && clientTls.requiresCallerCert;
      return [
        ...(isSecure(endpoint)
          ? []
          : [`${endpoint.url} has no TLS: others on the network can read passwords and data`]),
        ...(hasUsers || requiresCertificates
          ? []
          : [`${endpoint.url} accepts unauthenticated clients: see etcdctl auth enable`]),
      ];
    });
}
