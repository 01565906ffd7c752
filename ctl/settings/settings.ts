/**
 * Resolves the connection settings, and records the source of each. Flags override the environment, which overrides the
 * current context. A context selected with `--context` overrides the environment, because the user chose that cluster
 * explicitly.
 */
import { durationOf, type ParsedOptions } from '../core/options.js';
import { Failure } from '../core/failure.js';
import type { Environment } from '../core/host.js';
import { type ContextField, type Contexts, contextFields } from './contexts.js';

export interface Setting {
  readonly value: string;
  /** The value's source: `--endpoints`, `QUORATE_ENDPOINTS`, `context prod` or `default`. */
  readonly from: string;
}

/** All settings. `password` and `output` cannot be stored in a context. */
export type SettingName = ContextField | 'password' | 'output';
export type Settings = ReadonlyMap<SettingName, Setting>;

export const flagOf: Readonly<Record<ContextField, string>> = {
  endpoints: 'endpoints',
  user: 'user',
  passwordFile: 'password-file',
  caFile: 'cacert',
  certFile: 'cert',
  keyFile: 'key',
  timeout: 'timeout',
};

const variables: Readonly<Record<SettingName, string>> = {
  endpoints: 'ENDPOINTS',
  user: 'USER',
  password: 'PASSWORD',
  passwordFile: 'PASSWORD_FILE',
  caFile: 'CACERT',
  certFile: 'CERT',
  keyFile: 'KEY',
  timeout: 'TIMEOUT',
  output: 'OUTPUT',
};

/** Credentials, which must not be sent to a cluster other than the one that they were configured for. */
const credentialSettings: readonly SettingName[] = ['user', 'password', 'passwordFile', 'certFile', 'keyFile'];
const connectionSettings: readonly SettingName[] = ['endpoints', 'caFile', ...credentialSettings];

const defaults: Readonly<Partial<Record<SettingName, string>>> = {
  endpoints: '127.0.0.1:2379',
  timeout: '5s',
  output: 'table',
};

export interface SettingSources {
  readonly opts: ParsedOptions;
  readonly environment: Environment;
  readonly contexts: Contexts;
  /** True for the `context` commands, which may name a context that does not exist yet. */
  readonly makesContexts?: boolean;
}

/** Merges flags, environment, context and defaults. Empty values are skipped. Throws Failure for an unknown context. */
export function settingsFrom({ opts, environment, contexts, makesContexts = false }: SettingSources): Settings {
  const named = opts.text('context');
  const name = named ?? isSet(environment['QUORATE_CONTEXT']) ?? contexts.current;
  const context = name === undefined ? undefined : contexts.byName.get(name);
  if (name !== undefined && context === undefined && !makesContexts) {
    const known = [...contexts.byName.keys()].join(', ') || 'none';
    throw new Failure('notFound', `there is no context ${JSON.stringify(name)}`, {
      hint: `contexts: ${known}`,
    });
  }
  const settings = new Map<SettingName, Setting>();
  const add = (key: SettingName, value: string | undefined, from: string): void => {
    if (value !== undefined && value !== '' && !settings.has(key)) settings.set(key, { value, from });
  };
  /** Adds the context's settings. Its credentials are left out if a flag or variable overrides its endpoints. */
  const addContext = (): void => {
    const isElsewhere = settings.has('endpoints') && context?.endpoints !== undefined;
    const hasLogin = settings.has('user');
    for (const field of contextFields) {
      if (credentialSettings.includes(field) && (isElsewhere || (hasLogin && field === 'passwordFile'))) continue;
      add(field, context?.[field], `context ${name}`);
    }
  };
  for (const field of contextFields) add(field, opts.text(flagOf[field]), `--${flagOf[field]}`);
  add('output', opts.text('output'), '--output');
  if (named !== undefined) addContext();
  for (const [key, variable, value] of fromEnvironment(environment)) {
    if (named === undefined || !connectionSettings.includes(key)) add(key, value, variable);
  }
  if (named === undefined) addContext();
  for (const [key, value] of Object.entries(defaults)) add(key as SettingName, value, 'default');
  return settings;
}

/**
 * Returns the settings from the environment. Endpoints and credentials come from ETCDCTL_ variables only if no QUORATE_
 * variable sets any of them, so that the settings of two clusters never mix.
 */
function fromEnvironment(environment: Environment): readonly (readonly [SettingName, string, string])[] {
  const valueOf = (prefix: string, key: SettingName): string | undefined =>
    isSet(environment[`${prefix}_${variables[key]}`]);
  const isOwn = connectionSettings.some((key) => valueOf('QUORATE', key) !== undefined);
  const prefixOf = (key: SettingName): string => (connectionSettings.includes(key) && !isOwn ? 'ETCDCTL' : 'QUORATE');
  return (Object.keys(variables) as SettingName[]).flatMap((key) => {
    const value = valueOf(prefixOf(key), key);
    return value === undefined ? [] : [[key, `${prefixOf(key)}_${variables[key]}`, value] as const];
  });
}

function isSet(value: string | undefined): string | undefined {
  return value === '' ? undefined : value;
}

/** Returns the request timeout in milliseconds. */
export function timeoutOf(settings: Settings): number {
  const { value = '5s', from = '' } = settings.get('timeout') ?? {};
  return durationOf(from === '--timeout' ? from : `the timeout (${from})`, value);
}

/** Splits etcdctl's `NAME:PASSWORD` form. The password is undefined if the text has no colon. */
export function splitLogin(text: string): readonly [user: string, password: string | undefined] {
  const colon = text.indexOf(':');
  return colon === -1 ? [text, undefined] : [text.slice(0, colon), text.slice(colon + 1)];
}
