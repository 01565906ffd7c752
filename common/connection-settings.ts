/** Reads connection settings by the rules of etcdctl, for the SDK, quoratectl and `quorate import-etcd`. */
import { parseBoolean } from './flag-values.ts';

export type Environment = Readonly<Record<string, string | undefined>>;
export type Prefix = 'QUORATE' | 'ETCDCTL';

export const DEFAULT_ENDPOINT = '127.0.0.1:2379';
export const NO_DISCOVERY = 'ETCDCTL_DISCOVERY_SRV is not supported: list the members in ETCDCTL_ENDPOINTS';
export const NO_VERIFICATION = "TLS verification is disabled: the members' certificates are not checked";

const COMMON_VARIABLES = {
  endpoints: 'ENDPOINTS',
  user: 'USER',
  password: 'PASSWORD',
  passwordFile: 'PASSWORD_FILE',
  caFile: 'CACERT',
  certFile: 'CERT',
  keyFile: 'KEY',
} as const;

/** The variable of each setting, without its prefix. Those that are not common exist only with ETCDCTL. */
export const VARIABLES = {
  ...COMMON_VARIABLES,
  insecureSkipVerify: 'INSECURE_SKIP_TLS_VERIFY',
  insecureTransport: 'INSECURE_TRANSPORT',
  discoverySrv: 'DISCOVERY_SRV',
} as const;

export type ConnectionSettings = { readonly [Name in keyof typeof VARIABLES]?: string | undefined };

/** Reads the non-empty variables of one prefix. A mix could send one cluster's password to another cluster. */
export function readVariables(environment: Environment, prefix: Prefix): ConnectionSettings {
  const variables = Object.entries(prefix === 'ETCDCTL' ? VARIABLES : COMMON_VARIABLES);
  const values = variables.map(([name, variable]) => [name, environment[`${prefix}_${variable}`] ?? ''] as const);
  return Object.fromEntries(values.filter(([, value]) => value !== ''));
}

export interface TlsChoice {
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly insecureSkipVerify?: boolean;
}

/**
 * Returns the TLS settings, or undefined for plaintext. `isSecure` is the choice of the endpoints' scheme, if they have
 * one. The scheme wins, because the configured certificates may be for another cluster.
 */
export function chooseTls(settings: ConnectionSettings, isSecure: boolean | undefined): TlsChoice | undefined {
  const { caFile, certFile, keyFile } = settings;
  const files = Object.entries({ caFile, certFile, keyFile }).filter(([, path]) => path !== undefined);
  if (!(isSecure ?? (files.length > 0 || parseBoolean(settings.insecureTransport) === false))) return undefined;
  const insecureSkipVerify = parseBoolean(settings.insecureSkipVerify) === true;
  return { ...Object.fromEntries(files), ...(insecureSkipVerify && { insecureSkipVerify }) };
}

export interface Login {
  readonly user: string;
  readonly password: string;
  /** The other reading of an ambiguous login, to try if the cluster rejects this one. */
  readonly fallback?: Login;
}

/** Splits the form `NAME:PASSWORD`. The password is undefined if the text has no colon. */
export function splitLogin(text: string): readonly [user: string, password: string | undefined] {
  const colon = text.indexOf(':');
  return colon === -1 ? [text, undefined] : [text.slice(0, colon), text.slice(colon + 1)];
}

/**
 * Returns the login, or undefined without a user or a password. In etcdctl a separate password keeps a name such as
 * `system:node` whole, but releases up to 0.2 split the name, so the login has both readings. The whole name comes first
 * only in etcdctl's own settings: members log rejected names, and this one may contain a password.
 */
export function chooseLogin(
  { user, password, passwordFile }: ConnectionSettings,
  prefix: Prefix,
  readFile: (path: string) => string,
): Login | undefined {
  if (user === undefined) return undefined;
  const [name, inline] = splitLogin(user);
  const split = inline === undefined ? undefined : { user: name, password: inline };
  let separate = password;
  try {
    if (passwordFile !== undefined) separate ??= readFile(passwordFile);
  } catch (error: unknown) {
    if (split === undefined) throw error;
  }
  if (separate === undefined) return split;
  const whole = { user, password: separate };
  if (split === undefined) return whole;
  const isWholeFirst = prefix === 'ETCDCTL' && password !== undefined && password !== inline;
  return isWholeFirst ? { ...whole, fallback: split } : { ...split, fallback: whole };
}
