/** Loads the TLS certificates of the client and peer ports. */
import type { ServerConfig } from '../config/config.js';
import { systemClock } from '../lib/clock.js';
import { type EndpointUrl, isSecure, isWildcard } from '../lib/endpoint-url.js';
import type { Logger } from '../lib/logger.js';
import { openDataDirectory } from '../storage/data-dir/data-directory.js';
import { Certificates } from '../tls/certificates.js';
import { ensureSelfSigned } from '../tls/self-signed.js';
import { hasTls, type TlsSettings } from '../tls/tls-settings.js';

/** The certificates of each port; undefined for a port without TLS. */
export interface PortCertificates {
  /** Used on the client port and on the metrics port. */
  readonly client: Certificates | undefined;
  readonly peer: Certificates | undefined;
  close(): void;
}

/** Loads the certificates and starts polling their files. If it rejects (CertificateError), no polling continues. */
export async function openCertificates(config: ServerConfig, logger: Logger): Promise<PortCertificates> {
  const { clientTls, peerTls } = config;
  const forClients = [...config.listenClientUrls, ...(config.listenClientHttpUrls ?? []), ...config.listenMetricsUrls];
  const forPeers = [...config.listenPeerUrls, ...config.initialAdvertisePeerUrls];
  const isForClients = forClients.some(isSecure);
  const advertised = [...config.advertiseClientUrls, ...(config.shortClientUrls ?? [])];
  if (isForClients) await generateSelfSigned(clientTls, [...forClients, ...advertised], config, logger);
  await generateSelfSigned(peerTls, forPeers, config, logger);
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

/** Generates a self-signed certificate if auto-TLS is on and there is no valid one. */
async function generateSelfSigned(
  settings: TlsSettings,
  served: readonly EndpointUrl[],
  { dataDir, selfSignedYears: validYears }: ServerConfig,
  logger: Logger,
): Promise<void> {
  if (!settings.isSelfSigned) return;
  // Open the data directory first, so that it is created with the right mode and its own checks.
  await openDataDirectory(dataDir);
  const named = served.filter((endpoint) => !isWildcard(endpoint)).map(({ host }) => host);
  const hosts = [...new Set(['localhost', ...named])];
  const isNew = await ensureSelfSigned(settings, { hosts, validYears, wallTime: systemClock.wallTime() });
  if (isNew) logger.info('generated a self-signed certificate', { certFile: settings.certFile, hosts });
}
