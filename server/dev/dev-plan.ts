/** Turns the arguments of `quorate dev` into the flags and the environment of each member. It starts and writes nothing. */
import { join } from 'node:path';
import { CommandLine } from '../config/command-line.ts';
import { ConfigError, loadConfig, type ServerConfig, throwIfAny } from '../config/config.ts';
import { optionNames, type OptionName } from '../config/config-options.ts';
import { collectGiven, type Environment, environmentName } from '../config/config-sources.ts';
import { isLoopback } from '../lib/endpoint-url.ts';

export interface DevMember {
  readonly name: string;
  readonly clientPort: number;
  readonly peerPort: number;
  /** The flags of the member's process. */
  readonly args: readonly string[];
}

/** The flags that determine the members and their ports. A data directory records them. */
export interface DevLayout {
  readonly members: number;
  /** Undefined for the default ports. */
  readonly port?: number | undefined;
}

export interface DevPlan {
  readonly action: 'run';
  readonly layout: DevLayout;
  readonly members: readonly DevMember[];
  /** The parent of the members' data directories, or undefined if the members keep their data in memory. */
  readonly dataDir: string | undefined;
  /** False with `--console=off`. */
  readonly hasConsole: boolean;
  readonly environment: Environment;
  /** The environment variables and config file entries that the members do not use. */
  readonly ignored: readonly string[];
}

export const DEV_HOST = '127.0.0.1';
const IN_MEMORY = ':memory:';
/** The client ports without `--port`. The examples in the documentation use them. */
const DEFAULT_PORTS = [2379, 22_379, 32_379];
const PORT_MAX = 65_535;
const OWN_FLAGS = { members: 'value', port: 'value', 'data-dir': 'value' } as const;
/** The options that `quorate dev` sets for each member. */
const FIXED_OPTIONS = [
  'name',
  'data-dir',
  'listen-client-urls',
  'advertise-client-urls',
  'listen-peer-urls',
  'initial-advertise-peer-urls',
  'initial-cluster',
] as const satisfies readonly OptionName[];
const LOG_DEFAULTS: readonly (readonly [OptionName, string])[] = [
  ['log-level', 'warn'],
  ['log-format', 'console'],
];

/** `args` holds the arguments after the word `dev`. Throws ConfigError if a flag is invalid. */
export function planDev(
  args: readonly string[],
  environment: Environment,
): DevPlan | { readonly action: 'help' | 'version' } {
  const inherited = Object.fromEntries(Object.entries(environment).filter(([name]) => !/^(QUORATE|ETCD)_/i.test(name)));
  const own = new CommandLine(args, OWN_FLAGS);
  const { action, own: given } = collectGiven(own.others, inherited);
  if (action !== 'run') return { action };
  const fixed = FIXED_OPTIONS.flatMap((name) => given.values.get(name)?.source ?? []);
  const fixedFlags = fixed.filter((source) => source.startsWith('--'));
  throwIfAny(fixedFlags.map((flag) => `${flag} is set by quorate dev: use --port, or run quorate without dev`));

  const layout = parseLayout(own.get('members') ?? '1', own.get('port'));
  const dataDir = own.get('data-dir') === IN_MEMORY ? undefined : own.get('data-dir');
  const logFlags = LOG_DEFAULTS.filter(([name]) => !given.values.has(name)).map(
    ([name, value]) => `--${name}=${value}`,
  );
  const members = planMembers(layout, dataDir, [...logFlags, ...own.others]);
  const configs = members.flatMap((member) => {
    const loaded = loadConfig(member.args, inherited);
    return loaded.action === 'run' ? [loaded.config] : [];
  });
  for (const config of configs) throwIfAny(listenerProblems(config));
  return {
    action,
    layout,
    members,
    dataDir,
    hasConsole: configs[0]?.console !== 'off',
    environment: inherited,
    ignored: [...settingVariables(environment), ...fixed],
  };
}

function parseLayout(count: string, port: string | undefined): DevLayout {
  if (count !== '1' && count !== '3') throw new ConfigError([`--members: ${JSON.stringify(count)}: must be 1 or 3`]);
  const members = Number(count);
  if (port === undefined) return { members };
  const max = PORT_MAX + 1 - 2 * members;
  if (/^[1-9]\d*$/.test(port) && Number(port) <= max) return { members, port: Number(port) };
  const rule = `must be an integer from 1 to ${max}, the first of ${2 * members} consecutive ports`;
  throw new ConfigError([`--port: ${JSON.stringify(port)}: ${rule}`]);
}

function planMembers(
  { members: count, port }: DevLayout,
  dataDir: string | undefined,
  sharedArgs: readonly string[],
): readonly DevMember[] {
  const url = (number: number): string => `http://${DEV_HOST}:${number}`;
  const members = DEFAULT_PORTS.slice(0, count).map((defaultPort, index) => {
    const clientPort = port === undefined ? defaultPort : port + 2 * index;
    return { name: `m${index + 1}`, clientPort, peerPort: clientPort + 1 };
  });
  return members.map((member) => {
    const values: Record<(typeof FIXED_OPTIONS)[number], string> = {
      name: member.name,
      'data-dir': dataDir === undefined ? IN_MEMORY : join(dataDir, member.name),
      'listen-client-urls': url(member.clientPort),
      'advertise-client-urls': url(member.clientPort),
      'listen-peer-urls': url(member.peerPort),
      'initial-advertise-peer-urls': url(member.peerPort),
      'initial-cluster': members.map(({ name, peerPort }) => `${name}=${url(peerPort)}`).join(','),
    };
    return { ...member, args: [...FIXED_OPTIONS.map((name) => `--${name}=${values[name]}`), ...sharedArgs] };
  });
}

function listenerProblems({ listenMetricsUrls, listenClientHttpUrls = [] }: ServerConfig): readonly string[] {
  return [...listenMetricsUrls, ...listenClientHttpUrls]
    .filter((endpoint) => !isLoopback(endpoint))
    .map(({ url }) => `${url}: quorate dev listens on loopback only`);
}

/** Returns the variables that would configure a member. Variables of the client, such as QUORATE_ENDPOINTS, do not. */
function settingVariables(environment: Environment): readonly string[] {
  return [...optionNames, 'config-file']
    .flatMap((name) => [environmentName(name), environmentName(name, 'ETCD')])
    .filter((variable) => (environment[variable] ?? '') !== '');
}
