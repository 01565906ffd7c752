/**
 * From flags, environment and config file to a checked ServerConfig: every value allowed, every relation between
 * values holding, ids computed. Every problem is reported at once; nothing is started, opened or written here.
 */
import { inspect } from 'node:util';
import type { z } from 'zod';
import type { TokenKind } from './auth-token.js';
import { clusterIdOf, memberIdOf } from './cluster-ids.js';
import { isOptionName, optionNames, optionsSchema, type OptionName, type OptionValues } from './config-options.js';
import { collectGiven, environmentName, type Environment, type GivenValue } from './config-sources.js';
import type { KeptHistory } from '../member/maintenance/auto-compaction.js';
import { isLoopback, isSecure, isWildcard, type EndpointUrl } from '../lib/endpoint-url.js';
import { suggestion } from './nearest-name.js';
import { compareBigints } from '../lib/bytes.js';
import { laterPeerUrls, numberIn, withPeerService } from './peer-service.js';
import { holdsMember } from '../storage/data-dir/data-directory.js';
import type { TlsSettings } from '../tls/tls-settings.js';
import {
  brokenTls,
  clientTlsOptions,
  idleCertificates,
  peerTlsOptions,
  type Problem,
  tlsSettings,
} from './tls-options.js';

/** Times are milliseconds. Lists are never empty unless their comment says so. */
export interface ServerConfig {
  readonly name: string;
  readonly dataDir: string;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly listenClientUrls: readonly EndpointUrl[];
  /** Empty: what this member listens on, with the ports that were really taken. */
  readonly advertiseClientUrls: readonly EndpointUrl[];
  /** Sites whose pages may use the port for clients. May be empty; `*`: all. */
  readonly corsOrigins: readonly string[];
  /** More names of this member, for HTTP. May be empty; `*`: any. */
  readonly hostWhitelist: readonly string[];
  readonly listenPeerUrls: readonly EndpointUrl[];
  /** Of health probes. Empty: none. */
  readonly listenMetricsUrls: readonly EndpointUrl[];
  readonly initialAdvertisePeerUrls: readonly EndpointUrl[];
  /** The founding members, this one included, ascending by id. */
  readonly initialCluster: readonly InitialMember[];
  /** The domain whose SRV records name the founding members of a new data directory. Empty: `initialCluster` does. */
  readonly discoverySrv: string;
  readonly discoverySrvName: string;
  readonly initialClusterState: 'new' | 'existing';
  /** On an empty disk it asks the cluster to be let in, and in the place of a former member of its name. */
  readonly joinsByItself: boolean;
  /** A pod of a StatefulSet: it leaves the cluster when the set gets smaller, and joins as a new member when its number is wanted again. */
  readonly leavesOnScaleDown: boolean;
  /** Where members may be that have joined the cluster since. They know whether there is one when its founding members have forgotten it. */
  readonly laterPeerUrls: readonly EndpointUrl[];
  readonly forceNewCluster: boolean;
  readonly initialClusterToken: string;
  /** Of the addresses for clients and for health probes. */
  readonly clientTls: TlsSettings;
  readonly peerTls: TlsSettings;
  /** Of certificates that a member makes for itself. */
  readonly selfSignedYears: number;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly snapshotCount: number;
  readonly snapshotCatchupEntries: number;
  readonly maxRequestBytes: number;
  readonly maxTxnOps: number;
  readonly watchProgressIntervalMs: number;
  readonly authToken: TokenKind;
  /** How long a simple token lives without being used. */
  readonly authTokenTtlMs: number;
  readonly keptHistory: KeptHistory;
  /** 0: none. */
  readonly quotaBackendBytes: number;
  /** auto: RocksDB where its binding can load, classic-level elsewhere. */
  readonly storageEngine: 'auto' | 'rocksdb' | 'classic-level';
  /** The gRPC server that handles client and peer calls. Absent means `builtin`; `grpc-js` is `@grpc/grpc-js`. */
  readonly grpcServer?: 'builtin' | 'grpc-js';
  readonly logLevel: 'debug' | 'info' | 'warn' | 'error';
  readonly enableReflection: boolean;
  readonly checkInvariants: boolean;
}

export interface InitialMember {
  readonly id: bigint;
  readonly name: string;
  /** Canonical and sorted. */
  readonly peerUrls: readonly string[];
}

export class ConfigError extends Error {
  override readonly name = 'ConfigError';

  constructor(readonly problems: readonly string[]) {
    super(`the configuration is wrong:\n${problems.map((problem) => `  ${problem}`).join('\n')}`);
  }
}

export type LoadedConfig =
  | { readonly action: 'run'; readonly config: ServerConfig; readonly warnings: readonly string[] }
  | { readonly action: 'help' | 'version' };

/** An election must outlast several lost heartbeats, or a healthy leader is deposed by one delayed packet. */
const heartbeatsPerElectionMin = 5;
const HOUR_MS = 3_600_000;

/** Of a value in a message. */
const SHOWN_LENGTH_MAX = 500;

/** `args` without the program's name. Throws ConfigError with every problem found. */
export function loadConfig(args: readonly string[], environment: Environment): LoadedConfig {
  const given = collectGiven(args, environment);
  if (given.action !== 'run') return { action: given.action };
  const config = configFrom(given.values, given.problems);
  return { action: 'run', config, warnings: [...given.warnings, ...exposureWarnings(config)] };
}

/** For programs that embed a member: options by the names of their flags. Throws ConfigError with every problem found. */
export function createConfig(options: Readonly<Partial<Record<OptionName, unknown>>> = {}): ServerConfig {
  const given: unknown = options;
  if (typeof given !== 'object' || given === null) {
    throw new ConfigError([`createConfig takes an object of options, not ${shown(given)}`]);
  }
  const values = new Map<OptionName, GivenValue>();
  const problems: string[] = [];
  for (const [name, value] of Object.entries(given)) {
    if (!isOptionName(name)) problems.push(`${name} is unknown${suggestion(name, optionNames)}`);
    else if (value !== undefined) values.set(name, { value, source: name });
  }
  return configFrom(values, problems);
}

/** The text of --help. */
export function usage(): string {
  const rows = optionNames.map((name) => {
    const { def, description = '' } = optionsSchema.shape[name];
    const shown =
      def.defaultValue === '' || def.defaultValue === false ? '' : ` (default: ${String(def.defaultValue)})`;
    return `  --${name.padEnd(29)}${description}${shown}`;
  });
  return [
    'Usage: quorate [flags]',
    '',
    'Runs one member of a Quorate cluster. `quorate restore FILE` makes one from a backup: see `quorate restore --help`.',
    '',
    ...rows,
    `  --${'config-file'.padEnd(29)}YAML or JSON; its keys are these flags without "--"`,
    `  --${'version'.padEnd(29)}print the version and leave`,
    `  --${'help'.padEnd(29)}print this and leave`,
    '',
    `Every flag is also a variable, --data-dir for example ${environmentName('data-dir')}.`,
    'A flag wins over a variable, a variable over the config file.',
    'The process has 16 threads for disk, DNS and crypto; UV_THREADPOOL_SIZE in the environment changes that.',
    '',
  ].join('\n');
}

function configFrom(given: ReadonlyMap<OptionName, GivenValue>, earlier: readonly string[]): ServerConfig {
  const parsed = optionsSchema.safeParse(Object.fromEntries([...given].map(([name, { value }]) => [name, value])));
  // Relations between values mean nothing while single values are wrong.
  if (!parsed.success)
    throw new ConfigError([...earlier, ...parsed.error.issues.map((issue) => complaint(issue, given))]);
  const values = withPeerService(parsed.data);
  const broken = brokenRelations(values).map(([name, text]) => `${given.get(name)?.source ?? name}: ${text}`);
  if (earlier.length + broken.length > 0) throw new ConfigError([...earlier, ...broken]);
  const initialCluster = initialMembers(values);
  return {
    name: values.name,
    dataDir: values['data-dir'],
    memberId: memberIdOf(urlsOf(advertisedPeerUrls(values)), values['initial-cluster-token']),
    clusterId: clusterIdOf(initialCluster.map(({ id }) => id)),
    listenClientUrls: values['listen-client-urls'],
    advertiseClientUrls: values['advertise-client-urls'],
    corsOrigins: values.cors,
    hostWhitelist: values['host-whitelist'],
    listenPeerUrls: values['listen-peer-urls'],
    listenMetricsUrls: values['listen-metrics-urls'],
    initialAdvertisePeerUrls: advertisedPeerUrls(values),
    initialCluster,
    discoverySrv: values['discovery-srv'],
    discoverySrvName: values['discovery-srv-name'],
    initialClusterState: values['initial-cluster-state'],
    forceNewCluster: values['force-new-cluster'],
    joinsByItself: values['peer-service'] !== '',
    laterPeerUrls: laterPeerUrls(values),
    leavesOnScaleDown: values['leave-on-scale-down'],
    initialClusterToken: values['initial-cluster-token'],
    clientTls: tlsSettings(values, clientTlsOptions),
    peerTls: tlsSettings(values, peerTlsOptions),
    selfSignedYears: values['self-signed-cert-validity'],
    heartbeatMs: values['heartbeat-interval'],
    electionTimeoutMs: values['election-timeout'],
    snapshotCount: values['snapshot-count'],
    snapshotCatchupEntries: values['snapshot-catchup-entries'],
    maxRequestBytes: values['max-request-bytes'],
    maxTxnOps: values['max-txn-ops'],
    watchProgressIntervalMs: values['watch-progress-interval'],
    authToken: values['auth-token'],
    authTokenTtlMs: values['auth-token-ttl'] * 1_000,
    keptHistory: keptHistory(values),
    quotaBackendBytes: Math.max(values['quota-backend-bytes'], 0),
    storageEngine: values['storage-engine'],
    grpcServer: values['grpc-server'],
    logLevel: values['log-level'],
    enableReflection: values['enable-reflection'],
    checkInvariants: values['check-invariants'],
  };
}

function keptHistory(values: OptionValues): KeptHistory {
  const retention = values['auto-compaction-retention'];
  if ('ms' in retention) return { ms: retention.ms, revisions: 0 };
  return values['auto-compaction-mode'] === 'revision'
    ? { ms: 0, revisions: retention.count }
    : { ms: retention.count * HOUR_MS, revisions: 0 };
}

/** Which option, where it was given, which value, what is allowed. */
function complaint(issue: z.core.$ZodIssue, given: ReadonlyMap<OptionName, GivenValue>): string {
  const name = String(issue.path[0]);
  const { source, value } = (isOptionName(name) ? given.get(name) : undefined) ?? { source: name, value: undefined };
  return `${source}: ${shown(value)}: ${issue.message}`;
}

function shown(value: unknown): string {
  const text = typeof value === 'string' ? JSON.stringify(value) : inspect(value, { breakLength: Infinity });
  return text.length <= SHOWN_LENGTH_MAX ? text : `${text.slice(0, SHOWN_LENGTH_MAX)} ...`;
}

function brokenRelations(values: OptionValues): Problem[] {
  const heartbeat = values['heartbeat-interval'];
  const election = values['election-timeout'];
  const electionMin = heartbeat * heartbeatsPerElectionMin;
  const problems: Problem[] = [];
  if (election < electionMin) {
    const rule = `must be at least ${heartbeatsPerElectionMin} heartbeats of ${heartbeat} ms: ${electionMin} ms`;
    problems.push(['election-timeout', `${election} ms ${rule}`]);
  }
  if (values['peer-service'] !== '' && numberIn(values.name) === undefined) {
    problems.push([
      'peer-service',
      `needs a name that ends in a number, such as quorate-0, not "${values.name}" (name)`,
    ]);
  }
  if (values['auto-compaction-mode'] === 'revision' && 'ms' in values['auto-compaction-retention']) {
    problems.push(['auto-compaction-retention', 'must be a number of revisions with --auto-compaction-mode=revision']);
  }
  if (values['leave-on-scale-down'] && values['peer-service'] === '') {
    problems.push(['leave-on-scale-down', 'needs --peer-service: only the pods of a StatefulSet have numbers']);
  }
  problems.push(
    ...sharedListeners(values),
    ...undialable('advertise-client-urls', values['advertise-client-urls']),
    ...brokenTls(values),
  );
  return holdsMember(values['data-dir']) ? problems : [...problems, ...brokenFounding(values)];
}

function sharedListeners(values: OptionValues): Problem[] {
  const fixed = (endpoints: readonly EndpointUrl[]) => urlsOf(endpoints.filter(({ port }) => port !== 0));
  const serving = fixed([...values['listen-client-urls'], ...values['listen-peer-urls']]);
  const all = [...new Set(serving), ...fixed(values['listen-metrics-urls'])];
  return [
    ...repeated(serving).map((url): Problem => ['listen-peer-urls', `${url} is listed twice, here or for clients`]),
    ...repeated(all).map((url): Problem => ['listen-metrics-urls', `${url} is listed twice, here or elsewhere`]),
  ];
}

function undialable(name: OptionName, endpoints: readonly EndpointUrl[]): Problem[] {
  return endpoints
    .filter((endpoint) => isWildcard(endpoint) || endpoint.port === 0)
    .map(({ url }) => [name, `${url} is no address that others can dial: give a host and a port`]);
}

/** Of the flags that mean nothing once the data directory holds a member. */
function brokenFounding(values: OptionValues): Problem[] {
  const listed = values['initial-cluster'].map(({ endpoint }) => endpoint);
  const isNamedTwice = values['discovery-srv'] !== '' && listed.length > 0;
  return [
    ...(isNamedTwice ? [twoLists(values)] : []),
    ...undialable('initial-advertise-peer-urls', values['initial-advertise-peer-urls']),
    ...undialable('initial-cluster', listed),
    ...brokenCluster(values),
  ];
}

function twoLists(values: OptionValues): Problem {
  const other = values['peer-service'] === '' ? 'initial-cluster' : 'peer-service';
  return ['discovery-srv', `names the founding members, and ${other} does so, too: give one of them`];
}

function brokenCluster(values: OptionValues): Problem[] {
  const listed = values['initial-cluster'];
  if (listed.length === 0) return [];
  const texts = repeated(urlsOf(listed.map(({ endpoint }) => endpoint))).map((url) => `${url} is listed twice`);
  if (values['initial-cluster-state'] === 'new') {
    texts.push(...listed.filter(({ name }) => name === '').map(({ endpoint }) => `=${endpoint.url} has no name`));
  }
  const own = listed.filter(({ name }) => name === values.name).map(({ endpoint }) => endpoint);
  const advertised = advertisedPeerUrls(values);
  if (own.length === 0) {
    texts.push(`has no member called "${values.name}" (name)`);
  } else if (urlsOf(own).join() !== urlsOf(advertised).join()) {
    const rule = 'must equal what this member advertises to its peers';
    texts.push(`${urlsOf(own).join()} of "${values.name}" ${rule}: ${urlsOf(advertised).join()}`);
  }
  return texts.map((text) => ['initial-cluster', text]);
}

function repeated(urls: readonly string[]): string[] {
  return [...new Set(urls.filter((url, position) => urls.indexOf(url) !== position))];
}

function initialMembers(values: OptionValues): readonly InitialMember[] {
  const alone = advertisedPeerUrls(values).map((endpoint) => ({ name: values.name, endpoint }));
  const listed = values['initial-cluster'].length === 0 ? alone : values['initial-cluster'];
  const names = [...new Set(listed.map(({ name }) => name))];
  return names
    .map((name) => {
      const peerUrls = urlsOf(listed.filter((entry) => entry.name === name).map(({ endpoint }) => endpoint));
      return { id: memberIdOf(peerUrls, values['initial-cluster-token']), name, peerUrls };
    })
    .sort((a, b) => compareBigints(a.id, b.id));
}

function advertisedPeerUrls(values: OptionValues): readonly EndpointUrl[] {
  const advertised = values['initial-advertise-peer-urls'];
  return advertised.length === 0 ? values['listen-peer-urls'] : advertised;
}

function urlsOf(endpoints: readonly EndpointUrl[]): readonly string[] {
  return endpoints.map(({ url }) => url).sort();
}

function exposureWarnings(config: ServerConfig): string[] {
  const open = [...config.listenClientUrls, ...config.listenPeerUrls].filter(
    (endpoint) => !isLoopback(endpoint) && !isSecure(endpoint),
  );
  const warnings = open.map(({ url }) => `${url} can be reached from other machines, without TLS or authentication`);
  const anybody = config.listenPeerUrls.filter((endpoint) => !isLoopback(endpoint) && isSecure(endpoint));
  if (!config.peerTls.requiresCallerCert)
    warnings.push(...anybody.map(({ url }) => `${url} lets everybody speak as a member: set peer-trusted-ca-file`));
  warnings.push(...idleCertificates(config));
  if (config.advertiseClientUrls.length === 0 && config.listenClientUrls.some(isWildcard)) {
    warnings.push('clients cannot dial the URLs that this member listens on: set advertise-client-urls');
  }
  return warnings;
}
