/** The flags of `quorate import-etcd` that select a running etcd. They have the names and variables of etcdctl's. */
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { CommandLine } from '../config/command-line.js';
import { ConfigError } from '../config/config.js';
import type { Environment } from '../config/config-sources.js';
import { type EndpointUrl, isSecure, parseEndpointUrl } from '../lib/endpoint-url.js';
import { messageOf } from '../lib/quorate-error.js';
import type { SourceSettings } from './etcd-source.js';
import { readRestoreArgs, RESTORE_FLAGS, type RestoreArgs } from './restore-args.js';

const SOURCE_FLAGS = {
  endpoints: 'value',
  cacert: 'value',
  cert: 'value',
  key: 'value',
  user: 'value',
  password: 'secret',
} as const;

export interface ImportArgs extends RestoreArgs {
  /** Undefined without `--endpoints`. */
  readonly source: SourceSettings | undefined;
}

/** Parses the flags and reads the certificate files. Throws ConfigError. */
export function parseImportArgs(args: readonly string[], environment: Environment): ImportArgs {
  const line = new CommandLine(args, { ...RESTORE_FLAGS, ...SOURCE_FLAGS }, { takesFile: true });
  return { ...readRestoreArgs(line), source: readSource(line, environment) };
}

function readSource(line: CommandLine<string>, environment: Environment): SourceSettings | undefined {
  const listed = line.all('endpoints').join();
  if (listed === '') {
    const given = Object.keys(SOURCE_FLAGS).filter((name) => line.get(name) !== undefined);
    if (given.length > 0) throw new ConfigError(given.map((name) => `--${name} needs --endpoints`));
    return undefined;
  }
  const setting = (name: string): string => line.get(name) ?? environment[`ETCDCTL_${name.toUpperCase()}`] ?? '';
  const hasFiles = ['cacert', 'cert', 'key'].some((name) => setting(name) !== '');
  const endpoints = listed.split(',').map((text) => endpointOf(text, hasFiles));
  const secureContext = endpoints.some(isSecure) ? contextOf(setting) : undefined;
  return { endpoints, secureContext, login: loginOf(setting('user'), setting('password')) };
}

function endpointOf(text: string, hasFiles: boolean): EndpointUrl {
  if (/^unixs?:\/\//i.test(text)) {
    const advice = 'Save a snapshot with `etcdctl snapshot save` and import the file instead';
    throw new ConfigError([`--endpoints: cannot import from the Unix socket ${text}. ${advice}`]);
  }
  const endpoint = orConfigError('--endpoints', () =>
    parseEndpointUrl(text.includes('://') ? text : `${hasFiles ? 'https' : 'http'}://${text}`),
  );
  if (isSecure(endpoint) || !hasFiles) return endpoint;
  throw new ConfigError([`--endpoints: ${endpoint.url} does not use TLS, but --cacert, --cert or --key is set`]);
}

function contextOf(setting: (name: string) => string): SecureContext {
  const [ca, cert, key] = ['cacert', 'cert', 'key'].map((name) =>
    setting(name) === '' ? undefined : orConfigError(`--${name}`, () => readFileSync(setting(name))),
  );
  if ((cert === undefined) !== (key === undefined)) throw new ConfigError(['--cert and --key must be set together']);
  return orConfigError('--cacert, --cert and --key', () =>
    createSecureContext({ ca, cert, key, allowPartialTrustChain: ca !== undefined }),
  );
}

function loginOf(user: string, password: string): SourceSettings['login'] {
  if (user === '' && password === '') return undefined;
  if (user === '') throw new ConfigError(['--password needs --user']);
  if (password !== '') return { name: user, password };
  const colon = user.indexOf(':');
  if (colon === -1) throw new ConfigError(['--user needs a password: use NAME:PASSWORD or ETCDCTL_PASSWORD']);
  return { name: user.slice(0, colon), password: user.slice(colon + 1) };
}

function orConfigError<T>(flag: string, read: () => T): T {
  try {
    return read();
  } catch (error: unknown) {
    throw new ConfigError([`${flag}: ${messageOf(error)}`]);
  }
}
