/**
 * Collects raw option values: flags override environment variables, which override the config file. Values are
 * validated later. An unknown flag or key is an error, so that a misspelled option does not silently keep its default.
 */
import { parseArgs } from 'node:util';
import { messageOf } from '../lib/quorate-error.js';
import { readConfigFile } from './config-file.js';
import { isOptionName, isSwitch, optionNames, optionsSchema, type OptionName } from './config-options.js';
import { etcdFlags, classifyEtcdOption, renamedOptions } from './etcd-options.js';
import { suggestion } from './nearest-name.js';

/** A raw option value and its source: "--name", "QUORATE_NAME" or "/etc/quorate.yml:3: name". */
export interface GivenValue {
  readonly value: unknown;
  readonly source: string;
}

export interface Given {
  readonly action: 'run' | 'help' | 'version';
  readonly values: ReadonlyMap<OptionName, GivenValue>;
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

export type Environment = Readonly<Record<string, string | undefined>>;

/** The option values, errors and warnings from one source: the flags or the config file. */
class Collection {
  readonly values = new Map<OptionName, GivenValue>();
  readonly problems: string[] = [];
  readonly warnings: string[] = [];

  /**
   * Records one option. `source` is its spelling for messages. `canonical`, the YAML reading of `value`, is used only
   * if the option rejects `value` and accepts `canonical`: `no` is false for a boolean, but stays "no" for a name.
   */
  take(name: string, value: string | readonly string[], source: string, canonical?: string): void {
    const option = isOptionName(name) ? { name } : Object.hasOwn(renamedOptions, name) && renamedOptions[name];
    if (option !== false && option !== undefined) {
      const [written, other] = [value, canonical].map((text) =>
        option.isDuration === true && /^\d+$/.test(String(text)) ? `${String(text)}ns` : text,
      );
      const accepts = (text: unknown): boolean => optionsSchema.shape[option.name].safeParse(text).success;
      const isOther = other !== undefined && !accepts(written) && accepts(other);
      this.values.set(option.name, { value: isOther ? other : written, source });
      return;
    }
    const verdict = classifyEtcdOption(name, value);
    if (verdict === 'ignored') this.warnings.push(`${source} is an etcd option that quorate does not support: ignored`);
    if (verdict === 'refused') {
      this.problems.push(`${source} is not supported: list the members of the cluster in initial-cluster`);
    }
    if (verdict === undefined) this.problems.push(`${source} is unknown${suggestion(name, optionNames)}: see --help`);
  }
}

export function collectGiven(args: readonly string[], environment: Environment): Given {
  const flags = new Collection();
  const { action, configFile } = readFlags(args, flags);
  if (action !== 'run') return { action, values: new Map(), problems: [], warnings: [] };
  const file = new Collection();
  const path = configFile || unquote(environment['QUORATE_CONFIG_FILE'] ?? '');
  if (path !== '') readFile(path, file);
  return {
    action,
    values: new Map([...file.values, ...readEnvironment(environment), ...flags.values]),
    problems: [...flags.problems, ...file.problems],
    warnings: [...flags.warnings, ...file.warnings, ...unknownVariables(environment), ...variablesOfEtcd(environment)],
  };
}

export function environmentName(option: string): string {
  return `QUORATE_${option.toUpperCase().replaceAll('-', '_')}`;
}

/** Strips the surrounding spaces and quotes that env files, systemd units and manifests leave in a value. */
function unquote(text: string): string {
  const trimmed = text.trim();
  const [, , straight, curly] = /^(?:(["'])(.*)\1|[“„‘](.*)[”“’])$/s.exec(trimmed) ?? [];
  return (straight ?? curly ?? trimmed).trim();
}

/** Maps each accepted flag to whether it is a boolean, which needs no value. */
const flagSwitches: ReadonlyMap<string, boolean> = new Map([
  ...etcdFlags,
  ...optionNames.map((name) => [name, isSwitch(name)] as const),
  ['config-file', false],
]);

/** Collects the flags. The returned `configFile` is empty if `--config-file` was not given. */
function readFlags(args: readonly string[], into: Collection): { action: Given['action']; configFile: string } {
  const { tokens } = parseArgs({ args: args.map(twoDashes), options: flagSyntax(), strict: false, tokens: true });
  let action: Given['action'] = 'run';
  let configFile = '';
  for (const token of tokens) {
    if (token.kind === 'positional')
      into.problems.push(`"${token.value}" is not a flag: this command takes flags only`);
    if (token.kind !== 'option') continue;
    const { name, rawName } = token;
    const value = token.value ?? (flagSwitches.get(name) === true ? 'true' : undefined);
    if (name === 'help' || name === 'version') action = name;
    else if (!flagSwitches.has(name)) into.take(name, '', rawName);
    else if (value === undefined || (token.inlineValue === false && value.startsWith('--')))
      into.problems.push(`${rawName} needs a value`);
    else if (name === 'config-file') configFile = unquote(value);
    else into.take(name, unquote(value), rawName);
  }
  return { action, configFile };
}

/** Rewrites `-name` to `--name`. etcd accepts a single dash, and old systemd units use it. */
function twoDashes(arg: string): string {
  const name = /^-([a-z][a-z-]+)(=|$)/.exec(arg)?.[1];
  return name !== undefined && flagSwitches.has(name) ? `-${arg}` : arg;
}

function flagSyntax() {
  const syntax: Record<string, { type: 'string' | 'boolean'; short?: string }> = {
    help: { type: 'boolean', short: 'h' },
    version: { type: 'boolean' },
  };
  for (const [name, isAlone] of flagSwitches) syntax[name] = { type: isAlone ? 'boolean' : 'string' };
  return syntax;
}

/** Reads the QUORATE_* variables. An empty variable counts as unset, so that a deployment can blank it out. */
function readEnvironment(environment: Environment): [OptionName, GivenValue][] {
  return optionNames.flatMap((name): [OptionName, GivenValue][] => {
    const source = environmentName(name);
    const value = unquote(environment[source] ?? '');
    return value === '' ? [] : [[name, { value, source }]];
  });
}

/** Variables of quoratectl, which a member ignores without a warning. */
const CTL_VARIABLES = ['CONTEXT', 'ENDPOINTS', 'OUTPUT', 'PASSWORD', 'PASSWORD_FILE', 'TIMEOUT', 'USER'].map(
  (name) => `QUORATE_${name}`,
);

/** Without QUORATE_ENDPOINTS these cause a warning: the operator may expect them to enable TLS on the member. */
const CTL_TLS_VARIABLES = ['QUORATE_CACERT', 'QUORATE_CERT', 'QUORATE_KEY'];

/** Warns of unknown QUORATE_* variables. They are not errors, because Kubernetes sets some for its Services. */
function unknownVariables(environment: Environment): string[] {
  const known = [...optionNames, 'config-file'].map(environmentName);
  const ofCtl = environment['QUORATE_ENDPOINTS'] ? [...CTL_VARIABLES, ...CTL_TLS_VARIABLES] : CTL_VARIABLES;
  return Object.keys(environment)
    .filter((name) => /^QUORATE_(?!(SERVICE|PORT)(_|$))/i.test(name) && !known.includes(name))
    .filter((name) => !ofCtl.includes(name))
    .map((name) => `${name} is not a known environment variable${suggestion(name, known)}: ignored`);
}

/** Returns warnings for ETCD_* variables left from an etcd deployment. Quorate ignores them and uses its defaults. */
function variablesOfEtcd(environment: Environment): string[] {
  return optionNames
    .map((name) => [environmentName(name).replace('QUORATE', 'ETCD'), environmentName(name)] as const)
    .filter(([theirs, ours]) => (environment[theirs] ?? '') !== '' && (environment[ours] ?? '') === '')
    .map(([theirs, ours]) => `${theirs} is an etcd variable and is ignored: set ${ours}`);
}

function readFile(path: string, into: Collection): void {
  try {
    // A key without a value is skipped. etcd's sample config file has many such keys.
    for (const { key, place, value, canonical } of readConfigFile(path)) {
      if (value === '') continue;
      into.take(key, typeof value === 'string' ? unquote(value) : value.map(unquote), `${place}: ${key}`, canonical);
    }
  } catch (error) {
    into.problems.push(messageOf(error));
  }
}
