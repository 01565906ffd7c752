/** The certificates of a member's ports, for as long as it runs. */
import type { ServerConfig } from '../config/config.js';
import { systemClock } from '../lib/clock.js';
import { type EndpointUrl, isSecure, isWildcard } from '../lib/endpoint-url.js';
import type { Logger } from '../lib/logger.js';
import { openDataDirectory } from '../storage/data-dir/data-directory.js';
import { Certificates } from '../tls/certificates.js';
import { ensureSelfSigned } from '../tls/self-signed.js';
import { hasTls, type TlsSettings } from '../tls/tls-settings.js';

/** Each is undefined where there is no TLS. */
export interface PortCertificates {
  /** For clients and health probes. */
  readonly client: Certificates | undefined;
  readonly peer: Certificates | undefined;
  close(): void;
}

/** Rejects with CertificateError, and leaves nothing behind then. */
export async function openCertificates(config: ServerConfig, logger: Logger): Promise<PortCertificates> {
  const { clientTls, peerTls } = config;
  const forClients = [...config.listenClientUrls, ...config.listenMetricsUrls];
  const forPeers = [...config.listenPeerUrls, ...config.initialAdvertisePeerUrls];
  const isForClients = forClients.some(isSecure);
  if (isForClients) await makeOwn(clientTls, [...forClients, ...config.advertiseClientUrls], config, logger);
  await makeOwn(peerTls, forPeers, config, logger);
  const open = (settings: TlsSettings): Certificates => new Certificates({ settings, clock: systemClock, logger });
  const client = isForClients ? open(clientTls) : undefined;
  try {
    const peer = hasTls(peerTls) ? open(peerTls) : undefined;
    return { client, peer, close: () => [client, peer].forEach((certificates) => certificates?.close()) };
  } catch (error) {
    client?.close();
    throw error;
  }
}

/** Nothing, where certificates are given. */
async function makeOwn(
  settings: TlsSettings,
  served: readonly EndpointUrl[],
  { dataDir, selfSignedYears: validYears }: ServerConfig,
  logger: Logger,
): Promise<void> {
  if (!settings.isSelfSigned) return;
  // It must not be made on the way to the files: its owner has more to say about it.
  await openDataDirectory(dataDir);
  const named = served.filter((endpoint) => !isWildcard(endpoint)).map(({ host }) => host);
  const hosts = [...new Set(['localhost', ...named])];
  const isNew = await ensureSelfSigned(settings, { hosts, validYears, wallTime: systemClock.wallTime() });
  if (isNew) logger.info('made a certificate', { certFile: settings.certFile, hosts });
}
