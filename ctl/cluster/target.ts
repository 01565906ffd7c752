/** Converts the settings into connection options for the SDK. */
import { readFile } from 'node:fs/promises';
import { type Credentials, type Endpoints, parseEndpoints, type TlsOptions } from '@quorate/client';
import { decodeSavedSecret } from '@quorate/client/internal/saved-text';
import { Failure, usageError } from '../core/failure.js';
import type { Host } from '../core/host.js';
import { type Settings, splitLogin, timeoutOf } from '../settings/settings.js';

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
  const endpoints = settings.get('endpoints')?.value.split(',') ?? [];
  if (endpoints.some((text) => text.includes('@') && !/^\s*unixs?:\//i.test(text))) {
    throw usageError('--endpoints must not contain a user or password', 'use --user and --password-file');
  }
  const { addresses, isSecure } = parseEndpoints(settings.get('endpoints')?.value);
  const files = {
    caFile: settings.get('caFile')?.value,
    certFile: settings.get('certFile')?.value,
    keyFile: settings.get('keyFile')?.value,
  };
  const tlsFiles = Object.fromEntries(Object.entries(files).filter(([, path]) => path !== undefined));
  // As in etcdctl, an `http` endpoint turns TLS off: the configured certificates may be for another cluster.
  const hasTls = isSecure ?? Object.keys(tlsFiles).length > 0;
  if (hasTls && (files.certFile === undefined) !== (files.keyFile === undefined))
    throw usageError('a client certificate needs its private key: give both --cert and --key');
  return {
    addresses,
    tls: hasTls ? tlsFiles : undefined,
    auth: await credentialsFrom(settings, host),
    timeoutMs: timeoutOf(settings),
    memberTimeoutMs: settings.get('timeout')?.from === 'default' ? MEMBER_TIMEOUT_MS : timeoutOf(settings),
  };
}

async function credentialsFrom(settings: Settings, host: Host): Promise<Credentials | undefined> {
  const login = settings.get('user');
  const [file, given] = [settings.get('passwordFile'), settings.get('password')];
  if (login === undefined) {
    const source = file ?? given;
    if (source === undefined) return undefined;
    throw usageError(`${source.from} sets a password, but no user is set`, 'add --user NAME');
  }
  const [user, password = given?.value] = splitLogin(login.value);
  if (password !== undefined) return { user, password };
  if (file !== undefined) return { user, password: await passwordIn(file.value) };
  if (host.isInputTerminal) return { user, password: await host.readSecret(`Password for ${user}: `) };
  throw usageError(
    `no password was given for ${user}`,
    'give --password-file FILE, or set QUORATE_PASSWORD_FILE or QUORATE_PASSWORD',
  );
}

async function passwordIn(file: string): Promise<string> {
  try {
    return decodeSavedSecret(await readFile(file));
  } catch (error) {
    throw new Failure('usage', `cannot read the password: ${String(error)}`, { cause: error });
  }
}
