/** Detects `tls` settings that are probably mistakes. They only cause warnings, so existing programs keep running. */
import { type NamesOf, unknownOptionsWarning } from '../core/option-names.js';
import type { TlsOptions } from '../transport/tls-credentials.js';

const NAMES: NamesOf<TlsOptions> = {
  ca: true,
  cert: true,
  key: true,
  caFile: true,
  certFile: true,
  keyFile: true,
  serverName: true,
};

/** Returns a warning or undefined per check. `isSecure`: the endpoints use https; undefined if they have no scheme. */
export function tlsWarnings(
  tls: TlsOptions | boolean | undefined,
  isSecure: boolean | undefined,
): readonly (string | undefined)[] {
  if (tls === undefined) return [];
  if (tls === false) {
    return [isSecure === true ? 'the endpoints use https, but tls is false: all traffic is unencrypted' : undefined];
  }
  const { cert, certFile, key, keyFile }: TlsOptions = tls === true ? {} : tls;
  return [
    isSecure === false ? 'the endpoints use http, but tls is set: the client connects with TLS only' : undefined,
    unknownOptionsWarning('tls', tls, NAMES),
    ((certFile ?? cert) === undefined) === ((keyFile ?? key) === undefined)
      ? undefined
      : 'tls needs both the client certificate and its key: with only one, no certificate is presented',
  ];
}
