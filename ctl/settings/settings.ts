/**
 * Resolves the connection settings, and records the source of each. Flags override the environment, which overrides the
 * current context. A context selected with `--context` overrides the environment, because the user chose that cluster
 * explicitly.
 */
import {
  type ConnectionSettings,
  DEFAULT_ENDPOINT,
  readVariables,
  VARIABLES,
} from '../../common/connection-settings.ts';
import { parseDurationOption, type ParsedOptions } from '../core/options.ts';
import { Failure } from '../core/failure.ts';
import type { Environment } from '../core/host.ts';
import { type ContextField, type Contexts, contextFields } from './contexts.ts';

export interface Setting {
  readonly value: string;
  /** The value's source: `--endpoints`, `QUORATE_ENDPOINTS`, `context prod` or `default`. */
  readonly from: string;
}

/** All settings. Only a ContextField can be stored in a context. */
export type SettingName = ContextField | keyof ConnectionSettings | 'output';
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

/** Credentials, which must not be sent to a cluster other than the one that they were configured for. */
const credentialSettings: readonly SettingName[] = ['user', 'password', 'passwordFile', 'certFile', 'keyFile'];

const defaults: Readonly<Partial<Record<SettingName, string>>> = {
  endpoints: DEFAULT_ENDPOINT,
  timeout: '5s',
  output: 'table',
};

export interface SettingSources {
  readonly opts: ParsedOptions;
  readonly environment: Environment;
  readonly contexts: Contexts;
  /** True for the commands that list or edit contexts, which must work while the selected context does not exist. */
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
  else {
    // A variable of etcdctl must not change the TLS mode of a context's cluster.
    const usesContext = (): boolean => !settings.has('endpoints') && context?.endpoints !== undefined;
    for (const [key, variable, value] of fromEnvironment(environment))
      if (!key.startsWith('insecure') || !usesContext()) add(key, value, variable);
  }
  add('timeout', environment['QUORATE_TIMEOUT'], 'QUORATE_TIMEOUT');
  add('output', environment['QUORATE_OUTPUT'], 'QUORATE_OUTPUT');
  if (named === undefined) addContext();
  for (const [key, value] of Object.entries(defaults)) add(key as SettingName, value, 'default');
  return settings;
}

/**
 * Returns the settings from the environment. Endpoints and credentials come from ETCDCTL_ variables only if no QUORATE_
 * variable sets any of them, so that the settings of two clusters never mix.
 */
function fromEnvironment(environment: Environment): readonly (readonly [SettingName, string, string])[] {
  const prefix = Object.keys(readVariables(environment, 'QUORATE')).length > 0 ? 'QUORATE' : 'ETCDCTL';
  const values = Object.entries(readVariables(environment, prefix)) as [keyof ConnectionSettings, string][];
  return values.map(([key, value]) => [key, `${prefix}_${VARIABLES[key]}`, value]);
}

function isSet(value: string | undefined): string | undefined {
  return value === '' ? undefined : value;
}

/** Returns the request timeout in milliseconds. */
export function requestTimeoutMs(settings: Settings): number {
  const { value = '5s', from = '' } = settings.get('timeout') ?? {};
  return parseDurationOption(from === '--timeout' ? from : `the timeout (${from})`, value);
}
