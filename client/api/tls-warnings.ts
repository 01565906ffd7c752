/** What works in the option `tls`, and is hardly meant: to refuse it would stop programs that run today. */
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

/** `isSecure`: what the endpoints say; undefined: nothing. */
export function tlsWarnings(
  tls: TlsOptions | boolean | undefined,
  isSecure: boolean | undefined,
): readonly (string | undefined)[] {
  if (tls === undefined) return [];
  if (tls === false) {
    return [
      isSecure === true ? 'the endpoints say https, but tls is false: everything is sent in plain text' : undefined,
    ];
  }
  const { cert, certFile, key, keyFile }: TlsOptions = tls === true ? {} : tls;
  return [
    isSecure === false ? 'the endpoints say http, but tls is set: only members that speak TLS are reached' : undefined,
    unknownOptionsWarning('tls', tls, NAMES),
    ((certFile ?? cert) === undefined) === ((keyFile ?? key) === undefined)
      ? undefined
      : 'tls needs the certificate of this client and its key together: with one of them it shows none',
  ];
}
