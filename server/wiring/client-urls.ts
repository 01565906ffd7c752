/** Chooses the client URLs that a member advertises, and publishes them in the member list. */
import { identityProblem } from '#common/platform/server-identity.js';
import type { ServerConfig } from '../config/config.js';
import { isSecure } from '../lib/endpoint-url.js';
import type { Logger } from '../lib/logger.js';
import type { AdminMember } from '../member/admin-member.js';
import type { Certificates } from '../tls/certificates.js';

export interface ClientUrlDeps {
  readonly admin: Pick<AdminMember, 'publish'>;
  /** The certificates of the client port. */
  readonly certificates: Certificates | undefined;
  /** The listen URLs with the ports that were bound. */
  readonly boundUrls: readonly string[];
  /** The URLs are published after this promise resolves. */
  readonly after: Promise<void> | undefined;
  readonly logger: Logger;
}

/** Publishes the URLs in the background, and again whenever a reloaded certificate changes them. */
export function publishClientUrls(config: ServerConfig, deps: ClientUrlDeps): void {
  const { advertiseClientDomain = '', shortClientUrls = [] } = config;
  if (advertiseClientDomain !== '' && shortClientUrls.length === 0)
    deps.logger.warn('--advertise-client-domain is ignored, because --advertise-client-urls is set');
  let last: string | undefined;
  let publishing = deps.after ?? Promise.resolve();
  const publish = (): void => {
    const urls = advertisedUrls(config, deps);
    if (urls.join() === last) return;
    last = urls.join();
    publishing = publishing.then(() => deps.admin.publish(config.name, urls));
  };
  publish();
  deps.certificates?.onChange(publish);
}

function advertisedUrls(config: ServerConfig, { certificates, boundUrls, logger }: ClientUrlDeps): readonly string[] {
  const { advertiseClientUrls, shortClientUrls = [], clientTls } = config;
  const [first] = advertiseClientUrls;
  if (first === undefined) return boundUrls;
  const certificate = shortClientUrls.length > 0 && isSecure(first) ? certificates?.current.certificate : undefined;
  if (certificate === undefined || identityProblem(first.host, certificate.toLegacyObject()) === undefined)
    return advertiseClientUrls.map(({ url }) => url);
  const advertised = shortClientUrls.map(({ url }) => url);
  logger.warn(
    `the certificate is not valid for ${first.host}: advertising the short name, which resolves only in this namespace`,
    { certFile: clientTls.certFile, advertised },
  );
  return advertised;
}
