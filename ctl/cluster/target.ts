/** Converts the settings into connection options for the SDK. */
import { readFile } from 'node:fs/promises';
import { type Credentials, type Endpoints, parseEndpoints, type TlsOptions } from '@quorate/client';
import { decodeSavedSecret } from '@quorate/client/internal/saved-text';
import { Failure } from '../core/failure.js';
import type { Host } from '../core/host.js';
import { loginOf, type Settings, timeoutOf } from '../settings/settings.js';

export interface Target extends Pick<Endpoints, 'addresses'> {
  readonly tls: TlsOptions | undefined;
  readonly auth: Credentials | undefined;
  readonly timeoutMs: number;
  /** Timeout per member when all are queried. It is short by default, so that a dead member barely delays output. */
  readonly memberTimeoutMs: number;
}

const MEMBER_TIMEOUT_MS = 2_000;

export async function targetOf(settings: Settings, host: Host): Promise<Target> {
  // Checked first, because the errors of parseEndpoints quote the endpoint with its password.
  if (settings.get('endpoints')?.value.includes('@') === true) {
    throw new Failure('usage', '--endpoints must not contain a user or password', {
      hint: 'use --user and --password-file',
    });
  }
  const { addresses, isSecure } = parseEndpoints(settings.get('endpoints')?.value);
  const files = {
    caFile: settings.get('caFile')?.value,
    certFile: settings.get('certFile')?.value,
    keyFile: settings.get('keyFile')?.value,
  };
  const tlsFiles = Object.fromEntries(Object.entries(files).filter(([, path]) => path !== undefined));
  // As in etcdctl, an `http` endpoint turns TLS off even if certificates are configured, for example for another
  // cluster.
  const hasTls = isSecure ?? Object.keys(tlsFiles).length > 0;
  if (hasTls && (files.certFile === undefined) !== (files.keyFile === undefined))
    throw new Failure('usage', 'a client certificate needs its private key: give both --cert and --key');
  return {
    addresses,
    tls: hasTls ? tlsFiles : undefined,
    auth: await credentialsFrom(settings, host),
    timeoutMs: timeoutOf(settings),
    memberTimeoutMs: settings.get('timeout')?.from === 'default' ? MEMBER_TIMEOUT_MS : timeoutOf(settings),
  };
}

async function credentialsFrom(settings: Settings, host: Host): Promise<Credentials | undefined> {
  const login = loginOf(settings);
  if (login === undefined) return undefined;
  const { user, password, passwordFile } = login;
  if (password !== undefined) return { user, password };
  if (passwordFile !== undefined) return { user, password: await passwordIn(passwordFile) };
  if (host.isInputTerminal) return { user, password: await host.readSecret(`Password for ${user}: `) };
  throw new Failure('usage', `no password was given for ${user}`, {
    hint: 'give --password-file FILE, or set QUORATE_PASSWORD_FILE or QUORATE_PASSWORD',
  });
}

async function passwordIn(file: string): Promise<string> {
  try {
    return decodeSavedSecret(await readFile(file));
  } catch (error) {
    throw new Failure('usage', `cannot read the password: ${String(error)}`, { cause: error });
  }
}
