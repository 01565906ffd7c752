/** Loads the TLS certificates of the client and peer ports. */
import type { ServerConfig } from '../config/config.ts';
import type { Advisory } from '../lib/advisory.ts';
import { type Clock, systemClock } from '../lib/clock.ts';
import { type EndpointUrl, isSecure, isWildcard } from '../lib/endpoint-url.ts';
import type { Logger } from '../lib/logger.ts';
import { openDataDirectory } from '../storage/data-dir/data-directory.ts';
import { Certificates } from '../tls/certificates.ts';
import { peerTrustAdvisory, sharesClientCa } from '../tls/peer-trust.ts';
import { renewalAdvisory } from '../tls/renewal.ts';
import { SelfSignedFiles } from '../tls/self-signed.ts';
import { hasTls, type TlsSettings } from '../tls/tls-settings.ts';

/** The certificates of each port; undefined for a port without TLS. */
export interface PortCertificates {
  /** Used on the client port and on the metrics port. */
  readonly client: Certificates | undefined;
  readonly peer: Certificates | undefined;
  advisories(): readonly Advisory[];
  close(): void;
}

/** Loads the certificates and starts polling their files. If it rejects (CertificateError), no polling continues. */
export async function openCertificates(
  config: ServerConfig,
  logger: Logger,
  clock: Clock = systemClock,
): Promise<PortCertificates> {
  const { clientTls, peerTls } = config;
  const forClients = [...config.listenClientUrls, ...(config.listenClientHttpUrls ?? []), ...config.listenMetricsUrls];
  const forPeers = [...config.listenPeerUrls, ...config.initialAdvertisePeerUrls];
  const isForClients = forClients.some(isSecure);
  const advertised = [...config.advertiseClientUrls, ...(config.shortClientUrls ?? [])];
  const generate = async (
    settings: TlsSettings,
    served: readonly EndpointUrl[],
    isVerified: boolean,
  ): Promise<SelfSignedFiles | undefined> => {
    if (!settings.isSelfSigned) return undefined;
    // Open the data directory first, so that it is created with the right mode and its own checks.
    await openDataDirectory(config.dataDir);
    const named = served.filter((endpoint) => !isWildcard(endpoint)).map(({ host }) => host);
    const hosts = [...new Set(['localhost', ...named])];
    const files = new SelfSignedFiles({
      settings,
      hosts,
      validYears: config.selfSignedYears,
      isVerified,
      clock,
      logger,
    });
    await files.ensure();
    return files;
  };
  const clientFiles = isForClients ? await generate(clientTls, [...forClients, ...advertised], true) : undefined;
  const peerFiles = await generate(peerTls, forPeers, peerTls.requiresCallerCert);
  const open = (settings: TlsSettings, generated: SelfSignedFiles | undefined): Certificates =>
    new Certificates({ settings, generated, clock, logger });
  const client = isForClients ? open(clientTls, clientFiles) : undefined;
  let peer: Certificates | undefined;
  const close = (): void => [client, peer].forEach((certificates) => certificates?.close());
  try {
    peer = hasTls(peerTls) ? open(peerTls, peerFiles) : undefined;
    const listening = config.listenPeerUrls.some(isSecure) ? peer : undefined;
    if (client !== undefined && listening !== undefined) guardPeerPort(client, listening);
    return { client, peer, advisories: watchAdvisories(client, listening, clock, logger), close };
  } catch (error) {
    close();
    throw error;
  }
}

/**
 * Keeps the certificates of applications off the peer port for as long as it trusts their CA. Throws CertificateError if
 * this member's own certificate would be rejected.
 */
function guardPeerPort(client: Certificates, peer: Certificates): void {
  const update = (): void => {
    peer.requiresHostCertificate = sharesClientCa(client, peer);
  };
  update();
  for (const port of [client, peer]) port.onChange(update);
  const { ownHostError } = peer;
  if (ownHostError !== undefined) throw ownHostError;
}

/** Logs the new advisories now and after each reload. Returns a function that lists the current ones. */
function watchAdvisories(
  client: Certificates | undefined,
  peer: Certificates | undefined,
  clock: Clock,
  logger: Logger,
): PortCertificates['advisories'] {
  const ports = [client, peer].filter((port) => port !== undefined);
  let logged: readonly string[] = [];
  const advisories = (): readonly Advisory[] => {
    const renewals = ports.map(({ current, settings }) =>
      renewalAdvisory(current, settings.certFile, clock.wallTime()),
    );
    const peerTrust = client && peer && peerTrustAdvisory(client, peer);
    return [peerTrust, ...renewals].filter((advisory) => advisory !== undefined);
  };
  const update = (): void => {
    const texts = advisories().map(({ problem, effect, advice }) => `${problem}, so ${effect}: ${advice}`);
    for (const text of texts) if (!logged.includes(text)) logger.warn(text);
    logged = texts;
  };
  update();
  for (const port of ports) port.onChange(update);
  return advisories;
}
