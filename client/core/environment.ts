/** Reads the endpoints, TLS files and credentials for `connect()` from environment variables. */
import {
  chooseLogin,
  chooseTls,
  type ConnectionSettings,
  DEFAULT_ENDPOINT,
  type Environment,
  type Login,
  NO_DISCOVERY,
  type Prefix,
  readVariables,
  splitLogin,
  type TlsChoice,
  VARIABLES,
} from '../../common/connection-settings.ts';
import { parseEndpoints } from '../../common/endpoints.ts';
import { invalidArgument } from './quorate-error.ts';

interface FileLogin {
  readonly user: string;
  readonly passwordFile: string;
}

interface EnvironmentSettings {
  readonly endpoints: string;
  readonly tls?: TlsChoice;
  readonly auth?: Login | FileLogin | (Omit<Login, 'fallback'> & { readonly fallback: FileLogin });
}

/** Reads the QUORATE_* variables if they have endpoints, or else etcdctl's. */
export function environmentSettings(environment: Environment): EnvironmentSettings {
  const prefix = readVariables(environment, 'QUORATE').endpoints === undefined ? 'ETCDCTL' : 'QUORATE';
  if (prefix === 'ETCDCTL') checkNoStrayVariables(environment);
  const settings = readVariables(environment, prefix);
  if (Object.keys(settings).length === 0)
    throw invalidArgument("no endpoint given: pass 'host:port' to connect, or set QUORATE_ENDPOINTS");
  if (settings.endpoints === undefined && settings.discoverySrv !== undefined) throw invalidArgument(NO_DISCOVERY);
  const { endpoints = DEFAULT_ENDPOINT, user = '' } = settings;
  const tls = chooseTls(settings, parseEndpoints(endpoints, invalidArgument).isSecure);
  // A template such as `$NAME:$PASSWORD` leaves a colon when both variables are unset.
  if (splitLogin(user)[0] === '') return { endpoints, ...(tls && { tls }) };
  const auth = loginOf(settings, prefix);
  if (auth === undefined)
    throw invalidArgument(
      `${prefix}_USER is set without a password: set ${prefix}_PASSWORD or ${prefix}_PASSWORD_FILE`,
    );
  return { endpoints, ...(tls && { tls }), auth };
}

/** Like `chooseLogin`, but returns the path of a password file, which the client reads for each login. */
function loginOf(settings: ConnectionSettings, prefix: Prefix): EnvironmentSettings['auth'] {
  const { user = '', password, passwordFile } = settings;
  const login = chooseLogin(settings, prefix, () => '');
  if (password !== undefined || passwordFile === undefined) return login;
  return login?.fallback === undefined ? { user, passwordFile } : { ...login, fallback: { user, passwordFile } };
}

/** Rejects QUORATE_* variables without endpoints. Ignoring them would drop their TLS settings or login. */
function checkNoStrayVariables(environment: Environment): void {
  const settings = Object.keys(readVariables(environment, 'QUORATE')) as (keyof ConnectionSettings)[];
  if (settings.length === 0) return;
  const names = settings.map((setting) => `QUORATE_${VARIABLES[setting]}`).join(', ');
  throw invalidArgument(`QUORATE_ENDPOINTS is not set: set it, or unset ${names} to use the ETCDCTL_ variables`);
}
