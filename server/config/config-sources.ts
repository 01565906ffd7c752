/**
 * Collects raw option values: flags override environment variables, which override the config file. Values are
 * validated later. An unknown flag or key is an error, so that a misspelled option does not silently keep its default.
 */
import { messageOf } from '../lib/quorate-error.ts';
import { PASSWORD_VARIABLES } from './bitnami-password.ts';
import { type MappingEntry, readConfigFile } from './config-file.ts';
import { isOptionName, optionNames, optionsSchema, type OptionName } from './config-options.ts';
import { classifyEtcdOption, renamedOptions } from './etcd-options.ts';
import { readFlags, serverFlags } from './flags.ts';
import { suggestion } from './nearest-name.ts';
import { removedOptions } from './removed-options.ts';
import { EMPTY_PASSWORD_FILE } from './root-password.ts';
import {
  checkOwnVariables,
  ignoredVariable,
  isServiceVariable,
  misspells,
  refusedVariable,
} from './unknown-variables.ts';

/** A raw option value and its source: "--name", "QUORATE_NAME" or "/etc/quorate.yml:3: name". */
export interface GivenValue {
  readonly value: unknown;
  readonly source: string;
}

export interface Settings {
  readonly values: ReadonlyMap<OptionName, GivenValue>;
  readonly problems: readonly string[];
  /** Errors for etcd options that would bootstrap an unintended cluster if they were ignored. */
  readonly refusals: readonly string[];
  readonly warnings: readonly string[];
}

export interface Given {
  readonly action: 'run' | 'help' | 'version';
  /** From flags, QUORATE_* variables and the config file that one of those names. */
  readonly own: Settings;
  /** From ETCD_* variables and the file that ETCD_CONFIG_FILE names. */
  readonly etcd: Settings;
  /** The variable or config key that gives `--initial-root-password-file` an empty value, if there is one. */
  readonly emptyPasswordSource?: string | undefined;
}

export type Environment = Readonly<Record<string, string | undefined>>;

const PLACEHOLDER = /\{\{.*\}\}/s;
const UNRENDERED = 'has a {{ placeholder }} in place of its value: render the template';

/** The option values, errors and warnings from one source: the flags, the variables, a config file or etcd's environment. */
class Collection implements Settings {
  readonly values = new Map<OptionName, GivenValue>();
  readonly problems: string[] = [];
  readonly refusals: string[] = [];
  readonly warnings: string[] = [];
  emptyPasswordSource: string | undefined;

  /** Records an empty variable or config key if it is the password file, whose absence leaves a cluster open. */
  noteEmpty(name: string | undefined, source: string): void {
    if (name === 'initial-root-password-file') this.emptyPasswordSource = source;
  }

  /**
   * Records one option. `source` is its spelling for messages. `canonical`, the YAML reading of `value`, is used only
   * if the option rejects `value` and accepts `canonical`: `no` is false for a boolean, but stays "no" for a name.
   */
  take(name: string, value: string | readonly string[], source: string, canonical?: string): void {
    if ([value].flat().some((text) => PLACEHOLDER.test(text))) {
      this.problems.push(`${source} ${UNRENDERED}`);
      return;
    }
    const option = isOptionName(name) ? { name } : Object.hasOwn(renamedOptions, name) && renamedOptions[name];
    if (option !== false && option !== undefined) {
      if (meansDefault(option.name, option.isDuration === true, value)) {
        this.values.set(option.name, { value: undefined, source });
        return;
      }
      const [written, other] = [value, canonical].map((text) =>
        option.isDuration === true && /^\d+$/.test(String(text)) ? `${String(text)}ns` : text,
      );
      const accepts = (text: unknown): boolean => optionsSchema.shape[option.name].safeParse(text).success;
      const isOther = other !== undefined && !accepts(written) && accepts(other);
      this.values.set(option.name, { value: isOther ? other : written, source });
      return;
    }
    const verdict = classifyEtcdOption(name, value);
    if (removedOptions.has(name)) this.problems.push(`${source} ${removedOptions.get(name)}`);
    else if (verdict === undefined)
      this.problems.push(`${source} is unknown${suggestion(name, optionNames)}: see --help`);
    else (verdict.isRefused ? this.refusals : this.warnings).push(`${source} ${verdict.text}`);
  }
}

/** Options for which etcd accepts an empty value, as from a template. An empty path, name or URL stays an error. */
const MAY_BE_EMPTY: readonly OptionName[] = [
  'auth-token',
  'auto-compaction-mode',
  'auto-compaction-retention',
  'log-format',
  'log-level',
  'tls-min-version',
];

/** Returns whether `value` is etcd's spelling of "use the default": empty, or a duration of zero. */
function meansDefault(name: OptionName, isDuration: boolean, value: string | readonly string[]): boolean {
  return isDuration ? /^0(ns|us|ms|s|m|h)?$/.test(String(value)) : value === '' && MAY_BE_EMPTY.includes(name);
}

export function collectGiven(args: readonly string[], environment: Environment): Given {
  const flags = new Collection();
  const { action, configFile } = collectFlags(args, flags);
  if (action !== 'run') return { action, own: new Collection(), etcd: new Collection() };
  const file = new Collection();
  const path = configFile || unquote(environment['QUORATE_CONFIG_FILE'] ?? '');
  if (path !== '') readFile(path, file);
  const variables = readEnvironment(environment);
  const own = {
    values: new Map([...file.values, ...variables.values, ...flags.values]),
    problems: [...flags.problems, ...variables.problems, ...file.problems],
    refusals: [...flags.refusals, ...file.refusals],
    warnings: [...flags.warnings, ...file.warnings, ...variables.warnings],
  };
  const etcd = readEtcdEnvironment(environment, path);
  const emptyPasswordSource = variables.emptyPasswordSource ?? file.emptyPasswordSource ?? etcd.emptyPasswordSource;
  return { action, own, etcd, emptyPasswordSource };
}

export function environmentName(option: string, prefix: 'QUORATE' | 'ETCD' = 'QUORATE'): string {
  return `${prefix}_${option.toUpperCase().replaceAll('-', '_')}`;
}

/** Strips the surrounding spaces and quotes that env files, systemd units and manifests leave in a value. */
function unquote(text: string): string {
  const trimmed = text.trim();
  const [, , straight, curly] = /^(?:(["'])(.*)\1|[“„‘](.*)[”“’])$/s.exec(trimmed) ?? [];
  return (straight ?? curly ?? trimmed).trim();
}

/** Collects the flags. The returned `configFile` is empty if `--config-file` was not given. */
function collectFlags(args: readonly string[], into: Collection): { action: Given['action']; configFile: string } {
  let action: Given['action'] = 'run';
  let configFile = '';
  for (const { name, text, value } of readFlags(args)) {
    if (name === undefined) into.problems.push(`"${text}" is not a flag: this command takes flags only`);
    else if (name === 'help' || name === 'version') {
      if (value === undefined || value === 'true') action = name;
      else into.problems.push(`${text} takes no value`);
    } else if (!serverFlags.has(name)) into.take(name, '', text);
    else if (value === undefined) into.problems.push(`${text} needs a value`);
    else if (name === 'config-file') configFile = unquote(value);
    else if (name === 'initial-root-password-file' && unquote(value) === '')
      into.problems.push(`${text} ${EMPTY_PASSWORD_FILE}`);
    else into.take(name, unquote(value), text);
  }
  return { action, configFile };
}

/** Reads the QUORATE_* variables. An empty variable counts as unset, so that a deployment can blank it out. */
function readEnvironment(environment: Environment): Collection {
  const own = new Collection();
  const variables = Object.fromEntries(Object.entries(environment).map(([name, text = '']) => [name, unquote(text)]));
  const names = [...optionNames, ...removedOptions.keys()];
  for (const name of names) {
    const source = environmentName(name);
    const value = variables[source] ?? '';
    if (value !== '') own.take(name, value, source);
    else if (environment[source] !== undefined) own.noteEmpty(name, source);
  }
  const known = [...names, 'config-file'].map((name) => environmentName(name));
  const unknown = checkOwnVariables(variables, known);
  own.problems.push(...unknown.problems);
  own.warnings.push(...unknown.warnings);
  return own;
}

/** Variables that etcd's images and tools set. */
const NOT_ETCD_SETTINGS = /^ETCD_(VER|VERSION|UNSUPPORTED_ARCH|LOCK_\w+)$/;

/** Reads the ETCD_* variables, and then ETCD_CONFIG_FILE, which overrides them as in etcd. */
function readEtcdEnvironment(environment: Environment, ownConfigFile: string): Collection {
  const etcd = new Collection();
  const flagOf = new Map([...serverFlags.keys()].map((name) => [environmentName(name, 'ETCD'), name]));
  let path = '';
  for (const variable of Object.keys(environment).filter((name) => name.startsWith('ETCD_'))) {
    const name = flagOf.get(variable);
    const value = unquote(environment[variable] ?? '');
    if (environment[variable] === undefined || PASSWORD_VARIABLES.includes(variable)) continue;
    if (value === '') etcd.noteEmpty(name, variable);
    else if (name === 'config-file') path = value;
    else if (name !== undefined) etcd.take(name, value, variable);
    else if (misspells(variable, PASSWORD_VARIABLES, environment))
      etcd.problems.push(refusedVariable(variable, PASSWORD_VARIABLES));
    else if (!NOT_ETCD_SETTINGS.test(variable) && !isServiceVariable(variable))
      etcd.warnings.push(ignoredVariable(variable, [...flagOf.keys()]));
  }
  if (path === '' || path === ownConfigFile) return etcd;
  if (ownConfigFile === '') readFile(path, etcd);
  else etcd.warnings.push(`ETCD_CONFIG_FILE is ignored, because the config file is ${ownConfigFile}`);
  return etcd;
}

function readFile(path: string, into: Collection): void {
  try {
    const entries = readConfigFile(path);
    if (entries.length === 0)
      into.problems.push(`config file ${path} is empty: add the settings, or write {} in it to use the defaults`);
    for (const entry of entries) {
      if (entry.kind === 'mapping') {
        into.problems.push(...mappingProblems(entry));
        continue;
      }
      const { key, place, value, canonical } = entry;
      const source = `${place}: ${key}`;
      const unquoted = typeof value === 'string' ? unquote(value) : value.map(unquote);
      if (unquoted === '') into.noteEmpty(key, source);
      // A key without a value is skipped. etcd's sample config file has many such keys.
      if (value !== '') into.take(key, unquoted, source, canonical);
    }
  } catch (error) {
    into.problems.push(messageOf(error));
  }
}

/** Rejects a mapping that is no section of options. */
function mappingProblems({ key, place, isPlaceholder }: MappingEntry): string[] {
  const source = `${place}: ${key || 'the file'}`;
  if (isPlaceholder) return [`${source} ${UNRENDERED}`];
  const isOption = isOptionName(key) || Object.hasOwn(renamedOptions, key);
  return isOption ? [`${source} must not be a mapping: see --help for the values that it takes`] : [];
}
