import type { SecureContext, Server } from 'node:tls';
import type { Certificates } from './certificates.js';
import { supportsPartialChains } from './pem.js';

/** Sets the certificates of `server` now, and again whenever the files change. */
export function useCertificates(server: Server, certificates: Certificates): void {
  const update = (): void => {
    const { options } = certificates.current;
    server.setSecureContext(options);
    // tls.Server drops `allowPartialTrustChain` when it creates its context, and has no public way to reach that context.
    const { _sharedCreds: created } = server as Server & { readonly _sharedCreds: SecureContext };
    if (options.allowPartialTrustChain !== true || !supportsPartialChains(created)) return;
    (created.context as { setAllowPartialTrustChain(): void }).setAllowPartialTrustChain();
  };
  update();
  certificates.onChange(update);
}
