/** Converts the settings into connection options for the SDK. */
import { readFileSync, statSync } from 'node:fs';
import { type Credentials, type FileCredentials, QuorateError, type TlsOptions } from '../../client/index.ts';
import {
  chooseLogin,
  chooseTls,
  type ConnectionSettings,
  DEFAULT_ENDPOINT,
  NO_DISCOVERY,
  NO_VERIFICATION,
  readVariables,
} from '../../common/connection-settings.ts';
import { type Endpoints, parseEndpoints } from '../../common/endpoints.ts';
import { decodeSavedSecret } from '../../common/saved-text.ts';
import { Failure, usageError } from '../core/failure.ts';
import type { Host } from '../core/host.ts';
import { type Settings, requestTimeoutMs } from '../settings/settings.ts';

export interface Target extends Pick<Endpoints, 'addresses'> {
  readonly tls: TlsOptions | undefined;
  readonly auth: Credentials | FileCredentials | undefined;
  readonly timeoutMs: number;
  /** Timeout per member when all are queried. It is short by default, so that a dead member barely delays output. */
  readonly memberTimeoutMs: number;
}

const MEMBER_TIMEOUT_MS = 2_000;

export async function resolveTarget(settings: Settings, host: Host): Promise<Target> {
  // Checked first, because the errors of parseEndpoints quote the endpoint with its password.
  const endpoints = settings.get('endpoints')?.value.split(',') ?? [];
  if (endpoints.some((text) => text.includes('@') && !/^\s*unixs?:\//i.test(text))) {
    throw usageError('--endpoints must not contain a user or password', 'use --user and --password-file');
  }
  const { addresses, isSecure } = parseEndpoints(
    settings.get('endpoints')?.value,
    (detail) => new QuorateError('INVALID_ARGUMENT', { detail }),
  );
  const values: ConnectionSettings = Object.fromEntries([...settings].map(([name, { value }]) => [name, value]));
  const tls = chooseTls(values, isSecure);
  if (settings.get('endpoints')?.from === 'default') warnOfUnusedEndpoints(host);
  if (tls?.insecureSkipVerify === true) host.printError(`quoratectl: ${NO_VERIFICATION}\n`);
  if ((tls?.certFile === undefined) !== (tls?.keyFile === undefined))
    throw usageError('a client certificate needs its private key: give both --cert and --key');
  return {
    addresses,
    tls,
    auth: await credentialsFrom(settings, values, host),
    timeoutMs: requestTimeoutMs(settings),
    memberTimeoutMs: settings.get('timeout')?.from === 'default' ? MEMBER_TIMEOUT_MS : requestTimeoutMs(settings),
  };
}

function warnOfUnusedEndpoints(host: Host): void {
  const { endpoints = DEFAULT_ENDPOINT, discoverySrv } = readVariables(host.environment, 'ETCDCTL');
  const warn = (reason: string): void => host.printError(`quoratectl: using ${DEFAULT_ENDPOINT}. ${reason}\n`);
  if (endpoints !== DEFAULT_ENDPOINT)
    warn('ETCDCTL_ENDPOINTS is ignored with --context or with a QUORATE_ login or certificate: pass --endpoints');
  else if (discoverySrv !== undefined) warn(NO_DISCOVERY);
}

async function credentialsFrom(settings: Settings, values: ConnectionSettings, host: Host): Promise<Target['auth']> {
  const { user, password, passwordFile } = values;
  if (user === undefined) {
    const source = settings.get('passwordFile') ?? settings.get('password');
    // etcdctl accepts a password without a user.
    if (source === undefined || source.from === 'ETCDCTL_PASSWORD') return undefined;
    throw usageError(`${source.from} sets a password, but no user is set`, 'add --user NAME');
  }
  const login = chooseLogin(values, settings.get('user')?.from === 'ETCDCTL_USER' ? 'ETCDCTL' : 'QUORATE', passwordIn);
  // A long-running command must follow a rotation. A pipe has been read already.
  if (login?.user === user && password === undefined && passwordFile !== undefined && statSync(passwordFile).isFile())
    return { user, passwordFile };
  if (login !== undefined) return login;
  if (host.isInputTerminal) return { user, password: await host.readSecret(`Password for ${user}: `) };
  throw usageError(
    `no password was given for ${user}`,
    'give --password-file FILE, or set QUORATE_PASSWORD_FILE or QUORATE_PASSWORD',
  );
}

function passwordIn(file: string): string {
  try {
    return decodeSavedSecret(readFileSync(file));
  } catch (error) {
    throw new Failure('usage', `cannot read the password: ${String(error)}`, { cause: error });
  }
}
