/** Who else could use this member: told to whoever asks for its status, for as long as it is so. */
import type { ServerConfig } from '../config/config.js';
import { isLoopback, isSecure } from '../lib/endpoint-url.js';

/** `hasUsers`: whether clients have to log in. */
export function exposuresOf(
  { listenClientUrls, clientTls }: Pick<ServerConfig, 'listenClientUrls' | 'clientTls'>,
  hasUsers: boolean,
): readonly string[] {
  return listenClientUrls
    .filter((endpoint) => !isLoopback(endpoint))
    .flatMap((endpoint) => {
      const asksForCertificates = isSecure(endpoint) && clientTls.requiresCallerCert;
      return [
        ...(isSecure(endpoint)
          ? []
          : [`${endpoint.url} has no TLS: others on the network can read passwords and data`]),
        ...(hasUsers || asksForCertificates ? [] : [`${endpoint.url} lets everybody in: see etcdctl auth enable`]),
      ];
    });
}
