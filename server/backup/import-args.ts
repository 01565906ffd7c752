/** The flags of `quorate import-etcd` that select a running etcd. They have the names and variables of etcdctl's. */
import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import {
  chooseLogin,
  chooseTls,
  type ConnectionSettings,
  DEFAULT_ENDPOINT,
  NO_DISCOVERY,
  readVariables,
  type TlsChoice,
} from '../../common/connection-settings.ts';
import { decodeSavedSecret } from '../../common/saved-text.ts';
import { CommandLine } from '../config/command-line.ts';
import { ConfigError } from '../config/config.ts';
import type { Environment } from '../config/config-sources.ts';
import { type EndpointUrl, isSecure, parseClientUrl } from '../lib/endpoint-url.ts';
import { messageOf } from '../lib/quorate-error.ts';
import type { SourceSettings } from './etcd-source.ts';
import { readRestoreArgs, RESTORE_FLAGS, type RestoreArgs } from './restore-args.ts';

const SOURCE_FLAGS = {
  endpoints: 'value',
  cacert: 'value',
  cert: 'value',
  key: 'value',
  user: 'value',
  password: 'secret',
} as const;

export interface ImportArgs extends RestoreArgs {
  /** The running etcd. With a file, only `--endpoints` selects one, because etcd may already be stopped. */
  readonly source: SourceSettings | undefined;
}

/** Parses the flags and reads the certificate files. Throws ConfigError. */
export function parseImportArgs(args: readonly string[], environment: Environment): ImportArgs {
  const line = new CommandLine(args, { ...RESTORE_FLAGS, ...SOURCE_FLAGS }, { takesFile: true });
  return { ...readRestoreArgs(line), source: readSource(line, environment) };
}

function readSource(line: CommandLine<string>, environment: Environment): SourceSettings | undefined {
  const variables = readVariables(environment, 'ETCDCTL');
  const listed = line.all('endpoints').join() || (line.file === '' ? defaultEndpoints(variables) : undefined);
  const given = Object.keys(SOURCE_FLAGS).filter((name) => line.get(name) !== undefined);
  if (listed === undefined) {
    if (given.length > 0) throw new ConfigError(given.map((name) => `--${name} needs --endpoints`));
    return undefined;
  }
  const settings: ConnectionSettings = {
    ...variables,
    caFile: line.get('cacert') ?? variables.caFile,
    certFile: line.get('cert') ?? variables.certFile,
    keyFile: line.get('key') ?? variables.keyFile,
    user: line.get('user') ?? variables.user,
    password: line.get('password') ?? variables.password,
  };
  const texts = listed
    .split(',')
    .map((text) => text.trim())
    .filter((text) => text !== '');
  const prefersTls = chooseTls(settings, undefined) !== undefined;
  const endpoints = texts.map((text) => orConfigError('--endpoints', () => parseEndpoint(text, prefersTls)));
  const plain = endpoints.find((endpoint) => !isSecure(endpoint));
  if (plain !== undefined && ['cacert', 'cert', 'key'].some((name) => given.includes(name)))
    throw new ConfigError([`--endpoints: ${plain.url} does not use TLS, but --cacert, --cert or --key is set`]);
  if (settings.user === undefined && given.includes('password')) throw new ConfigError(['--password needs --user']);
  const tls = chooseTls(settings, endpoints.some(isSecure));
  return { endpoints, tls: tls === undefined ? {} : loadTls(tls), login: readLogin(settings) };
}

function defaultEndpoints(variables: ConnectionSettings): string | undefined {
  if (variables.endpoints !== undefined || Object.keys(variables).length === 0) return variables.endpoints;
  if (variables.discoverySrv !== undefined) throw new ConfigError([NO_DISCOVERY]);
  return DEFAULT_ENDPOINT;
}

/** As in etcdctl, the TLS settings decide for `unix://` and for an endpoint without a scheme. */
function parseEndpoint(text: string, prefersTls: boolean): EndpointUrl {
  const url = text.replace(/^(unixs?):(?!\/\/|\d+$)/i, '$1://');
  if (!url.includes('://')) return parseClientUrl(`${prefersTls ? 'https' : 'http'}://${url}`);
  return parseClientUrl(prefersTls ? url.replace(/^unix:/i, 'unixs:') : url);
}

function loadTls({ caFile, certFile, keyFile, insecureSkipVerify = false }: TlsChoice): SourceSettings['tls'] {
  const [ca, cert, key] = Object.entries({ cacert: caFile, cert: certFile, key: keyFile }).map(([name, path]) =>
    path === undefined ? undefined : orConfigError(`--${name}`, () => readFileSync(path)),
  );
  if ((cert === undefined) !== (key === undefined)) throw new ConfigError(['--cert and --key must be set together']);
  const secureContext = orConfigError('--cacert, --cert and --key', () =>
    createSecureContext({ ca, cert, key, allowPartialTrustChain: ca !== undefined }),
  );
  return { secureContext, ...(insecureSkipVerify && { rejectUnauthorized: false }) };
}

function readLogin(settings: ConnectionSettings): SourceSettings['login'] {
  const login = chooseLogin(settings, 'ETCDCTL', (path) =>
    orConfigError('ETCDCTL_PASSWORD_FILE', () => decodeSavedSecret(readFileSync(path))),
  );
  if (login !== undefined || settings.user === undefined) return login;
  throw new ConfigError(['--user needs a password: use NAME:PASSWORD or ETCDCTL_PASSWORD']);
}

function orConfigError<T>(flag: string, read: () => T): T {
  try {
    return read();
  } catch (error: unknown) {
    throw new ConfigError([`${flag}: ${messageOf(error)}`]);
  }
}
