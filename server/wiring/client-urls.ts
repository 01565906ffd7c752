/** Chooses the client URLs that a member advertises, and publishes them in the member list. */
import { identityProblem } from '../../common/platform/server-identity.ts';
import type { ServerConfig } from '../config/config.ts';
import { isSecure } from '../lib/endpoint-url.ts';
import type { AdminMember } from '../member/admin-member.ts';
import type { ProcessParts } from './parts.ts';

/**
 * Publishes the URLs in the background once `after` has resolved, and again whenever a reloaded certificate changes
 * them. `boundUrls` are the listen URLs with the ports that were bound.
 */
export function publishClientUrls(
  context: ProcessParts,
  config: ServerConfig,
  admin: AdminMember,
  boundUrls: readonly string[],
  after: Promise<void> = Promise.resolve(),
): void {
  const { advertiseClientDomain, shortClientUrls } = config;
  if (advertiseClientDomain !== '' && shortClientUrls.length === 0)
    context.logger.warn('--advertise-client-domain is ignored, because --advertise-client-urls is set');
  let last: string | undefined;
  let publishing = after;
  const publish = (): void => {
    const urls = advertisedUrls(context, config, boundUrls);
    if (urls.join() === last) return;
    last = urls.join();
    context.certificates.client?.advertise('client', urls);
    publishing = publishing.then(() => admin.publish(config.name, urls));
  };
  publish();
  context.certificates.client?.onChange(publish);
}

function advertisedUrls(context: ProcessParts, config: ServerConfig, boundUrls: readonly string[]): readonly string[] {
  const certificates = context.certificates.client;
  const { advertiseClientUrls, shortClientUrls, clientTls } = config;
  const [first] = advertiseClientUrls;
  if (first === undefined) return boundUrls;
  const certificate = shortClientUrls.length > 0 && isSecure(first) ? certificates?.current.certificate : undefined;
  if (certificate === undefined || identityProblem(first.host, certificate.toLegacyObject()) === undefined)
    return advertiseClientUrls.map(({ url }) => url);
  const advertised = shortClientUrls.map(({ url }) => url);
  context.logger.warn(
    `the certificate is not valid for ${first.host}: advertising the short name, which resolves only in this namespace`,
    { certFile: clientTls.certFile, advertised },
  );
  return advertised;
}
