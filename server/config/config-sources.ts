/**
 * Collects what was said about each option: flag over environment over config file. Reads and names; judges no value.
 * A name that nobody knows is an error, because an option with a typo must not silently keep its default.
 */
import { parseArgs } from 'node:util';
import { readConfigFile } from './config-file.js';
import { isOptionName, isSwitch, optionNames, optionsSchema, type OptionName } from './config-options.js';
import { etcdFlags, judgeEtcdOption, renamedOptions } from './etcd-options.js';
import { suggestion } from './nearest-name.js';

/** A value as it was given, and where: "--name", "QUORATE_NAME" or "/etc/quorate.yml:3: name". */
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

/** What one of the three places says; `values` of a later one win. */
class Collection {
  readonly values = new Map<OptionName, GivenValue>();
  readonly problems: string[] = [];
  readonly warnings: string[] = [];

  /**
   * `source` names the option for messages, as it stands there. `canonical` is used if the option accepts it and rejects
   * `value`: `no` is false for a switch, and stays "no" for a name.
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
    const verdict = judgeEtcdOption(name, value);
    if (verdict === 'ignored') this.warnings.push(`${source} is an option of etcd that quorate does not have: ignored`);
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
  const path = configFile || tidy(environment['QUORATE_CONFIG_FILE'] ?? '');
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

/** Without the spaces and quotes around it that env files, units and manifests leave there. */
function tidy(text: string): string {
  const trimmed = text.trim();
  const [, , straight, curly] = /^(?:(["'])(.*)\1|[“„‘](.*)[”“’])$/s.exec(trimmed) ?? [];
  return (straight ?? curly ?? trimmed).trim();
}

/** Every flag that may be given, and whether it may stand alone, which then means true. */
const flagSwitches: ReadonlyMap<string, boolean> = new Map([
  ...etcdFlags,
  ...optionNames.map((name) => [name, isSwitch(name)] as const),
  ['config-file', false],
]);

interface Asked {
  readonly action: Given['action'];
  /** Empty: none. */
  readonly configFile: string;
}

function readFlags(args: readonly string[], into: Collection): Asked {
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
    else if (name === 'config-file') configFile = tidy(value);
    else into.take(name, tidy(value), rawName);
  }
  return { action, configFile };
}

/** etcd also takes -name, and old units have it. */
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

/** An empty variable counts as not set, so that a deployment can blank one out. */
function readEnvironment(environment: Environment): [OptionName, GivenValue][] {
  return optionNames.flatMap((name): [OptionName, GivenValue][] => {
    const source = environmentName(name);
    const value = tidy(environment[source] ?? '');
    return value === '' ? [] : [[name, { value, source }]];
  });
}

/** They steer quoratectl. Those for certificates are not here: a member that ignores them may serve without TLS. */
const CTL_VARIABLES = ['CONTEXT', 'ENDPOINTS', 'OUTPUT', 'PASSWORD', 'PASSWORD_FILE', 'TIMEOUT', 'USER'].map(
  (name) => `QUORATE_${name}`,
);

/** Only a warning: Kubernetes sets QUORATE_SERVICE_HOST and the like for a service that is called "quorate". */
function unknownVariables(environment: Environment): string[] {
  const known = [...optionNames, 'config-file'].map(environmentName);
  return Object.keys(environment)
    .filter((name) => /^QUORATE_(?!(SERVICE|PORT)(_|$))/i.test(name) && !known.includes(name))
    .filter((name) => !CTL_VARIABLES.includes(name))
    .map((name) => `${name} is not a variable that quorate knows${suggestion(name, known)}: ignored`);
}

/** They were set for the etcd that Quorate replaces; left alone, its defaults would start another member. */
function variablesOfEtcd(environment: Environment): string[] {
  return optionNames
    .map((name) => [environmentName(name).replace('QUORATE', 'ETCD'), environmentName(name)] as const)
    .filter(([theirs, ours]) => (environment[theirs] ?? '') !== '' && (environment[ours] ?? '') === '')
    .map(([theirs, ours]) => `${theirs} is a variable of etcd: ignored, quorate reads ${ours}`);
}

function readFile(path: string, into: Collection): void {
  try {
    // A key without a value says nothing, as in the file that comes with etcd.
    for (const { key, place, value, canonical } of readConfigFile(path)) {
      if (value === '') continue;
      into.take(key, typeof value === 'string' ? tidy(value) : value.map(tidy), `${place}: ${key}`, canonical);
    }
  } catch (error) {
    into.problems.push(error instanceof Error ? error.message : String(error));
  }
}
