/** Reads the endpoints, TLS files and credentials for `connect()` from environment variables. */
import { invalidArgument } from './quorate-error.js';

type Environment = Readonly<Record<string, string | undefined>>;

interface EnvironmentSettings {
  readonly endpoints: string;
  readonly tls?: { readonly caFile?: string; readonly certFile?: string; readonly keyFile?: string };
  readonly auth?: { readonly user: string; readonly password: string };
}

/**
 * Reads either the QUORATE_* or the ETCDCTL_* variables, never a mix, so that one cluster's password is not sent to
 * another cluster. `read` returns the content of a password file.
 */
export function environmentSettings(environment: Environment, read: (path: string) => string): EnvironmentSettings {
  const prefix = ['QUORATE', 'ETCDCTL'].find((name) => isSet(environment[`${name}_ENDPOINTS`]));
  if (prefix === undefined) {
    throw invalidArgument("no endpoint given: pass 'host:port' to connect, or set QUORATE_ENDPOINTS");
  }
  const valueOf = (name: string): string | undefined => {
    const value = environment[`${prefix}_${name}`];
    return isSet(value) ? value : undefined;
  };
  const endpoints = valueOf('ENDPOINTS') ?? '';
  const files = { caFile: valueOf('CACERT'), certFile: valueOf('CERT'), keyFile: valueOf('KEY') };
  const given = Object.fromEntries(Object.entries(files).filter(([, path]) => path !== undefined));
  // As in etcdctl, an http:// endpoint disables TLS even if certificate variables are set.
  const hasTls = Object.keys(given).length > 0 && !/^\s*http:/i.test(endpoints);
  const [user, ...rest] = (valueOf('USER') ?? '').split(':');
  if (user === undefined || user === '') return { endpoints, ...(hasTls && { tls: given }) };
  const file = valueOf('PASSWORD_FILE');
  const password = rest.length > 0 ? rest.join(':') : (valueOf('PASSWORD') ?? (file && read(file)));
  if (password === undefined) {
    const detail = `${prefix}_USER is set without a password: set ${prefix}_PASSWORD or ${prefix}_PASSWORD_FILE`;
    throw invalidArgument(detail);
  }
  return { endpoints, ...(hasTls && { tls: given }), auth: { user, password } };
}

function isSet(value: string | undefined): boolean {
  return value !== undefined && value !== '';
}
