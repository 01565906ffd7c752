/**
 * Builds a validated ServerConfig from flags, environment variables and the config file. It checks each value and the
 * constraints between values, reports all problems at once, and starts or writes nothing.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { inspect } from 'node:util';
import type { z } from 'zod';
import type { TokenKind } from './auth-token.ts';
import { type BitnamiPassword, bitnamiPassword } from './bitnami-password.ts';
import { clusterIdOf, memberIdOf } from './cluster-ids.ts';
import { isOptionName, optionNames, optionsSchema, type OptionName, type OptionValues } from './config-options.ts';
import { collectGiven, type Environment, type Given, type GivenValue } from './config-sources.ts';
import { type Purpose, withEtcdEnvironment } from './etcd-environment.ts';
import type { Retention } from '../member/maintenance/auto-compaction.ts';
import { isAnyPort, isLoopback, isSecure, isWildcard, type EndpointUrl } from '../lib/endpoint-url.ts';
import { checkOptionNames } from './unknown-options.ts';
import { pairProblems } from './option-pairs.ts';
import { compareBigints } from '../lib/bytes.ts';
import { laterPeerUrls, parsePodName, shortClientUrls, withPeerService } from './peer-service.ts';
import { checkNewPassword, EMPTY_PASSWORD_FILE, readRootPassword, rootPasswordProblems } from './root-password.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { holdsMember } from '../storage/data-dir/data-directory.ts';
import type { TlsSettings } from '../tls/tls-settings.ts';
import {
  tlsProblems,
  clientTlsOptions,
  unusedTlsWarnings,
  peerTlsOptions,
  type Problem,
  tlsSettings,
} from './tls-options.ts';

/** The brand of ServerConfig. Without it, the published type would be empty, and would accept any object. */
const VALIDATED: unique symbol = Symbol('validated');

/** A member's validated configuration. It is opaque: build it with `createConfig`, and pass it to `startServer`. */
export interface ServerConfig {
  readonly [VALIDATED]: true;

  // Most fields mirror the flag of the same name. Lists are non-empty unless their comment says otherwise.
  /** @internal */
  readonly name: string;
  /** @internal */
  readonly dataDir: string;
  /** @internal */
  readonly memberId: bigint;
  /** @internal */
  readonly clusterId: bigint;
  /** @internal */
  readonly listenClientUrls: readonly EndpointUrl[];
  /** @internal Additional URLs that serve the HTTP API, but not gRPC. May be empty. */
  readonly listenClientHttpUrls?: readonly EndpointUrl[];
  /** @internal If empty, the member advertises its listen URLs with the ports that it actually bound. */
  readonly advertiseClientUrls: readonly EndpointUrl[];
  /** @internal */
  readonly advertiseClientDomain: string;
  /**
   * @internal
   * The advertised client URLs without `advertiseClientDomain`, for a certificate that lacks the qualified name. Empty
   * unless `advertiseClientUrls` were derived from that domain.
   */
  readonly shortClientUrls: readonly EndpointUrl[];
  /** @internal Origins allowed to send CORS requests to the client port. May be empty; `*` allows all. */
  readonly corsOrigins: readonly string[];
  /** @internal Additional host names accepted in the HTTP Host header. May be empty; `*` allows all. */
  readonly hostWhitelist: readonly string[];
  /** @internal */
  readonly listenPeerUrls: readonly EndpointUrl[];
  /** @internal Additional URLs that serve metrics and health probes. May be empty. */
  readonly listenMetricsUrls: readonly EndpointUrl[];
  /** @internal */
  readonly initialAdvertisePeerUrls: readonly EndpointUrl[];
  /** @internal The initial members, including this member, sorted by ID. */
  readonly initialCluster: readonly InitialMember[];
  /** @internal The DNS domain whose SRV records list the initial members at bootstrap. If empty, `initialCluster` is used. */
  readonly discoverySrv: string;
  /** @internal */
  readonly discoverySrvName: string;
  /** @internal */
  readonly initialClusterState: 'new' | 'existing';
  /**
   * @internal
   * Set by `--peer-service`. With an empty data directory, the member adds itself to a running cluster and replaces any
   * former member of the same name.
   */
  readonly joinsByItself: boolean;
  /** @internal Whether the member leaves the cluster when a StatefulSet scale-down removes its pod. It rejoins on scale-up. */
  readonly leavesOnScaleDown: boolean;
  /** @internal Keeps revisions at 14 digits after a restore, and after a bootstrap with `joinsByItself` if all members set it. */
  readonly smallRevisions: boolean;
  /**
   * @internal
   * Peer URLs of the StatefulSet pods numbered after the initial members. May be empty. An initial member checks them
   * before it bootstraps, because they may still run the cluster after all initial members lost their data.
   */
  readonly laterPeerUrls: readonly EndpointUrl[];
  /** @internal */
  readonly forceNewCluster: boolean;
  /** @internal The ID of a provisional or stopped cluster that the operator has chosen to keep. */
  readonly confirmCluster?: bigint | undefined;
  /** @internal */
  readonly initialClusterToken: string;
  /** @internal TLS settings of the client and metrics URLs. */
  readonly clientTls: TlsSettings;
  /** @internal */
  readonly peerTls: TlsSettings;
  /** @internal Validity of the self-signed certificates that `--auto-tls` and `--peer-auto-tls` generate. */
  readonly selfSignedYears: number;
  /** @internal */
  readonly heartbeatMs: number;
  /** @internal */
  readonly electionTimeoutMs: number;
  /** @internal */
  readonly snapshotCount: number;
  /** @internal */
  readonly snapshotCatchupEntries: number;
  /** @internal */
  readonly maxLearners: number;
  /** @internal Per client connection. 0 means the largest value, 16,384. */
  readonly maxConcurrentStreams: number;
  /** @internal */
  readonly maxRequestBytes: number;
  /** @internal */
  readonly maxTxnOps: number;
  /** @internal */
  readonly watchProgressIntervalMs: number;
  /** @internal Without this file or `readInitialRootPassword`, a new cluster starts with authentication disabled. */
  readonly initialRootPasswordFile: string;
  /** @internal Set by ETCD_ROOT_PASSWORD or its _FILE form. It is a function, so that a printed configuration has no password. */
  readonly readInitialRootPassword?: (() => string) | undefined;
  /** @internal */
  readonly authToken: TokenKind;
  /** @internal Time after which an unused auth token of the `simple` (non-JWT) kind expires. */
  readonly authTokenTtlMs: number;
  /** @internal */
  readonly keptHistory: Retention;
  /** @internal Whether the oldest history is compacted before it would raise the NOSPACE alarm. */
  readonly pressureCompaction: boolean;
  /** @internal 0 means no quota. */
  readonly quotaBackendBytes: number;
  /** @internal The gRPC server that handles client and peer calls. `grpc-js` is `@grpc/grpc-js`. */
  readonly grpcServer: 'builtin' | 'grpc-js';
  /** @internal Whether the web console is served, and who may use its actions. */
  readonly console: 'auto' | 'off' | 'read-only' | 'on';
  /** @internal */
  readonly logLevel: 'debug' | 'info' | 'warn' | 'error';
  /** @internal Like `logLevel` and `logOutputs`, it applies to the `quorate` command. `startServer` takes a logger instead. */
  readonly logFormat: 'auto' | 'json' | 'console';
  /** @internal `stderr`, `stdout` or file paths. Empty means `stderr`. */
  readonly logOutputs: readonly string[];
  /** @internal */
  readonly enableReflection: boolean;
  /** @internal */
  readonly checkInvariants: boolean;
}

export interface InitialMember {
  readonly id: bigint;
  readonly name: string;
  /** The member's peer URLs, in canonical form and sorted. */
  readonly peerUrls: readonly string[];
}

/** Thrown for an invalid configuration. `problems` has one message for each problem. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    super(`invalid configuration:\n${problems.map((problem) => `  ${problem}`).join('\n')}`);
    this.problems = problems;
  }
}

export function throwIfAny(problems: readonly string[]): void {
  if (problems.length > 0) throw new ConfigError(problems);
}

export type LoadedConfig =
  | {
      readonly action: 'run';
      readonly config: ServerConfig;
      readonly warnings: readonly string[];
      /** The subset of `warnings` about settings that are ignored or may be misread, which also concerns a restore. */
      readonly inputWarnings: readonly string[];
      /** Whether etcd's settings choose the log level or outputs. */
      readonly isLogSetByEtcd: boolean;
    }
  | { readonly action: 'help' | 'version' };

const HOUR_MS = 3_600_000;

/** Error messages truncate a value after this many characters. */
const SHOWN_LENGTH_MAX = 500;

/** Parses the command line (`args` excludes the program name). Throws a ConfigError that lists every problem. */
export function loadConfig(
  args: readonly string[],
  environment: Environment,
  purpose: Purpose = 'serve',
): LoadedConfig {
  const given = collectGiven(args, environment);
  if (given.action !== 'run') return { action: given.action };
  const { values, problems, refusals, warnings, isLogSetByEtcd } = withEtcdEnvironment(given, purpose);
  const config = configFrom(values, [...refusals, ...problems], purpose);
  const password = purpose === 'serve' ? rootPasswordOf(config, environment, given) : { warnings: [] };
  const inputWarnings = [...warnings, ...dataDirWarnings(config)];
  const withPassword = { ...config, readInitialRootPassword: password.read };
  return {
    action: 'run',
    config: withPassword,
    warnings: [
      ...inputWarnings,
      ...password.warnings,
      ...exposureWarnings(withPassword),
      ...wildcardPeerWarnings(config, values),
    ],
    inputWarnings,
    isLogSetByEtcd,
  };
}

/** Only a new cluster needs Bitnami's password, so an unusable password stops only a member that may bootstrap. */
function rootPasswordOf(config: ServerConfig, environment: Environment, given: Given): BitnamiPassword {
  const { initialRootPasswordFile: file } = config;
  const password = bitnamiPassword(environment, file, given.emptyPasswordSource);
  const { read, source, problem, warnings } = password;
  if (problem !== undefined) {
    if (mayBootstrap(config)) throw new ConfigError([problem]);
    return { ...password, warnings: [...warnings, `${problem}. Only a new cluster needs this password`] };
  }
  if (read !== undefined) throwIfAny(newPasswordProblems(config, `${source}`, read));
  throwIfAny(newPasswordFileProblems(config));
  return password;
}

function mayBootstrap({ initialClusterState, dataDir }: ServerConfig): boolean {
  return initialClusterState === 'new' && !holdsMember(dataDir);
}

function newPasswordFileProblems(config: ServerConfig): string[] {
  const { initialRootPasswordFile: file } = config;
  if (file === '') return [];
  return newPasswordProblems(config, `initial-root-password-file: ${file}`, () => readRootPassword(file));
}

/** A new pod may join a running cluster that has this password, so a pod checks it only when it creates root. */
function newPasswordProblems(config: ServerConfig, source: string, read: () => string): string[] {
  try {
    if (mayBootstrap(config) && !config.joinsByItself) checkNewPassword(read());
    return [];
  } catch (error) {
    return [`${source}: ${messageOf(error)}`];
  }
}

export function hasRootPassword(config: ServerConfig): boolean {
  return config.initialRootPasswordFile !== '' || config.readInitialRootPassword !== undefined;
}

/**
 * Builds the configuration for `startServer`. Options are named like the flags of `quorate`, and have the same
 * defaults. Environment variables are not read.
 *
 * @throws ConfigError with every invalid or unknown option.
 * @example
 * const server = await startServer(createConfig({ name: 'm1', 'data-dir': '/var/lib/quorate' }));
 */
export function createConfig(options: { readonly [Name in keyof OptionValues]?: unknown } = {}): ServerConfig {
  const given: unknown = options;
  if (typeof given !== 'object' || given === null) {
    throw new ConfigError([`createConfig takes an object of options, not ${shown(given)}`]);
  }
  const values = new Map<OptionName, GivenValue>();
  const problems = [...checkOptionNames(given, optionNames)];
  if (options['initial-root-password-file'] === '') problems.push(`initial-root-password-file ${EMPTY_PASSWORD_FILE}`);
  for (const [name, value] of Object.entries(given)) {
    if (isOptionName(name) && value !== undefined) values.set(name, { value, source: name });
  }
  const config = configFrom(values, problems, 'serve');
  throwIfAny(newPasswordFileProblems(config));
  for (const warning of dataDirWarnings(config)) process.emitWarning(warning, 'QuorateWarning');
  return config;
}

function configFrom(
  given: ReadonlyMap<OptionName, GivenValue>,
  earlier: readonly string[],
  purpose: Purpose,
): ServerConfig {
  const parsed = optionsSchema.safeParse(Object.fromEntries([...given].map(([name, { value }]) => [name, value])));
  // Constraints between options are checked only when every single value is valid.
  if (!parsed.success)
    throw new ConfigError([...earlier, ...parsed.error.issues.map((issue) => formatIssue(issue, given))]);
  const values = withPeerService(parsed.data);
  const broken = constraintProblems(values, purpose).map(
    ([name, text]) => `${given.get(name)?.source ?? name}: ${text}`,
  );
  throwIfAny([...earlier, ...broken]);
  const initialCluster = initialMembers(values);
  return {
    [VALIDATED]: true,
    name: values.name,
    dataDir: values['data-dir'],
    memberId: memberIdOf(sortedUrls(advertisedPeerUrls(values)), values['initial-cluster-token']),
    clusterId: clusterIdOf(initialCluster.map(({ id }) => id)),
    listenClientUrls: values['listen-client-urls'],
    listenClientHttpUrls: values['listen-client-http-urls'],
    advertiseClientUrls: values['advertise-client-urls'],
    advertiseClientDomain: values['advertise-client-domain'],
    shortClientUrls: shortClientUrls(parsed.data),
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
    confirmCluster: values['confirm-cluster'] === '' ? undefined : BigInt(`0x${values['confirm-cluster']}`),
    joinsByItself: values['peer-service'] !== '',
    laterPeerUrls: laterPeerUrls(values),
    smallRevisions: values['small-revisions'],
    leavesOnScaleDown: values['leave-on-scale-down'],
    initialClusterToken: values['initial-cluster-token'],
    clientTls: tlsSettings(values, clientTlsOptions),
    peerTls: tlsSettings(values, peerTlsOptions),
    selfSignedYears: values['self-signed-cert-validity'],
    heartbeatMs: values['heartbeat-interval'],
    electionTimeoutMs: values['election-timeout'],
    snapshotCount: values['snapshot-count'],
    snapshotCatchupEntries: values['snapshot-catchup-entries'],
    maxLearners: values['max-learners'],
    maxConcurrentStreams: values['max-concurrent-streams'],
    maxRequestBytes: values['max-request-bytes'],
    maxTxnOps: values['max-txn-ops'],
    watchProgressIntervalMs: values['watch-progress-interval'],
    initialRootPasswordFile: values['initial-root-password-file'],
    readInitialRootPassword: undefined,
    authToken: values['auth-token'],
    authTokenTtlMs: values['auth-token-ttl'] * 1_000,
    keptHistory: keptHistory(values),
    pressureCompaction: values['pressure-compaction'],
    quotaBackendBytes: Math.max(values['quota-backend-bytes'], 0),
    grpcServer: values['grpc-server'],
    console: values.console,
    logLevel: values['log-level'],
    logFormat: values['log-format'],
    logOutputs: values['log-outputs'],
    enableReflection: values['enable-reflection'],
    checkInvariants: values['check-invariants'],
  };
}

function keptHistory(values: OptionValues): Retention {
  const retention = values['auto-compaction-retention'];
  if ('ms' in retention) return { ms: retention.ms, revisions: 0 };
  return values['auto-compaction-mode'] === 'revision'
    ? { ms: 0, revisions: retention.count }
    : { ms: retention.count * HOUR_MS, revisions: 0 };
}

/** Formats a validation error as "source: value: rule". */
function formatIssue(issue: z.core.$ZodIssue, given: ReadonlyMap<OptionName, GivenValue>): string {
  const name = String(issue.path[0]);
  const { source, value } = (isOptionName(name) ? given.get(name) : undefined) ?? { source: name, value: undefined };
  return `${source}: ${shown(value)}: ${issue.message}`;
}

function shown(value: unknown): string {
  const text = typeof value === 'string' ? JSON.stringify(value) : inspect(value, { breakLength: Infinity });
  return text.length <= SHOWN_LENGTH_MAX ? text : `${text.slice(0, SHOWN_LENGTH_MAX)} ...`;
}

function constraintProblems(values: OptionValues, purpose: Purpose): Problem[] {
  const problems: Problem[] = pairProblems(values);
  if (values['peer-service'] !== '' && parsePodName(values.name) === undefined) {
    problems.push([
      'peer-service',
      `needs a name that ends in a number, such as quorate-0, not "${values.name}" (name)`,
    ]);
  }
  if (values['leave-on-scale-down'] && values['peer-service'] === '') {
    problems.push(['leave-on-scale-down', 'needs --peer-service, because it applies only to StatefulSet pods']);
  }
  if (values['advertise-client-domain'] !== '' && values['peer-service'] === '') {
    problems.push(['advertise-client-domain', 'needs --peer-service. Without it, set --advertise-client-urls']);
  }
  problems.push(...dataDirProblems(values['data-dir']));
  problems.push(...sharedListeners(values), ...undialable('advertise-client-urls', values));
  if (purpose === 'restore') return [...problems, ...bootstrapProblems(values)];
  problems.push(...tlsProblems(values), ...rootPasswordProblems(values['initial-root-password-file']));
  return holdsMember(values['data-dir']) ? problems : [...problems, ...bootstrapProblems(values)];
}

function sharedListeners(values: OptionValues): Problem[] {
  const fixed = (endpoints: readonly EndpointUrl[]) => sortedUrls(endpoints.filter((endpoint) => !isAnyPort(endpoint)));
  const serving = fixed([...values['listen-client-urls'], ...values['listen-peer-urls']]);
  const withMetrics = [...new Set(serving), ...fixed(values['listen-metrics-urls'])];
  const withHttp = [...new Set(withMetrics), ...fixed(values['listen-client-http-urls'])];
  return [
    ...repeated(serving).map(
      (url): Problem => ['listen-peer-urls', `${url} is listed twice in the client and peer URLs`],
    ),
    ...repeated(withHttp).map(
      (url): Problem => ['listen-client-http-urls', `${url} is listed twice in the listen URLs`],
    ),
    ...repeated(withMetrics).map(
      (url): Problem => ['listen-metrics-urls', `${url} is listed twice in the listen URLs`],
    ),
  ];
}

/** A lone member may advertise `0.0.0.0`, as in etcd's quick start: the address works on the member's machine. */
function undialable(
  name: 'advertise-client-urls' | 'initial-advertise-peer-urls' | 'initial-cluster',
  values: OptionValues,
): Problem[] {
  const isAlone =
    values['initial-cluster'].every((member) => member.name === values.name) &&
    values['initial-cluster-state'] === 'new' &&
    values['discovery-srv'] + values['peer-service'] === '';
  const endpoints = name === 'initial-cluster' ? values[name].map(({ endpoint }) => endpoint) : values[name];
  return endpoints
    .filter((endpoint) => isAnyPort(endpoint) || (isWildcard(endpoint) && !(isAlone && endpoint.host === '0.0.0.0')))
    .map(({ url }) => [name, `${url} cannot be dialed: use a specific host and a non-zero port`]);
}

/** Checks the bootstrap options, which are ignored once the data directory contains a member. */
function bootstrapProblems(values: OptionValues): Problem[] {
  const isNamedTwice = values['discovery-srv'] !== '' && values['initial-cluster'].length > 0;
  return [
    ...(isNamedTwice ? [discoveryConflict(values)] : []),
    ...undialable('initial-advertise-peer-urls', values),
    ...undialable('initial-cluster', values),
    ...initialClusterProblems(values),
  ];
}

function discoveryConflict(values: OptionValues): Problem {
  const other = values['peer-service'] === '' ? 'initial-cluster' : 'peer-service';
  return ['discovery-srv', `cannot be combined with ${other}: both define the initial members`];
}

function initialClusterProblems(values: OptionValues): Problem[] {
  const listed = values['initial-cluster'];
  if (listed.length === 0) return [];
  const texts = repeated(sortedUrls(listed.map(({ endpoint }) => endpoint))).map((url) => `${url} is listed twice`);
  if (values['initial-cluster-state'] === 'new') {
    texts.push(...listed.filter(({ name }) => name === '').map(({ endpoint }) => `=${endpoint.url} has no name`));
  }
  const own = listed.filter(({ name }) => name === values.name).map(({ endpoint }) => endpoint);
  const advertised = advertisedPeerUrls(values);
  if (own.length === 0) {
    texts.push(`has no member called "${values.name}" (name)`);
  } else if (sortedUrls(own).join() !== sortedUrls(advertised).join()) {
    const rule = 'must equal what this member advertises to its peers';
    texts.push(`${sortedUrls(own).join()} of "${values.name}" ${rule}: ${sortedUrls(advertised).join()}`);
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
      const peerUrls = sortedUrls(listed.filter((entry) => entry.name === name).map(({ endpoint }) => endpoint));
      return { id: memberIdOf(peerUrls, values['initial-cluster-token']), name, peerUrls };
    })
    .sort((a, b) => compareBigints(a.id, b.id));
}

function advertisedPeerUrls(values: OptionValues): readonly EndpointUrl[] {
  const advertised = values['initial-advertise-peer-urls'];
  return advertised.length === 0 ? values['listen-peer-urls'] : advertised;
}

function sortedUrls(endpoints: readonly EndpointUrl[]): readonly string[] {
  return endpoints.map(({ url }) => url).sort();
}

/** Only a shell expands `~` and variables. Expanding them here would move an existing member to an empty directory. */
const UNEXPANDED = /^[~$]/;

function dataDirProblems(dataDir: string): Problem[] {
  if (!UNEXPANDED.test(dataDir) || existsSync(dataDir)) return [];
  return [['data-dir', `${shown(dataDir)} begins with "${dataDir[0]}", which is not expanded: use an absolute path`]];
}

function dataDirWarnings({ dataDir }: ServerConfig): string[] {
  if (!UNEXPANDED.test(dataDir)) return [];
  const problem = `the data directory ${shown(dataDir)} begins with a literal "${dataDir[0]}", which is not expanded`;
  const advice =
    'Set data-dir to an absolute path. If that is another directory, stop the member and move its data first';
  return [`${problem}, so the data is in ${resolve(dataDir)}. ${advice}`];
}

function wildcardPeerWarnings(config: ServerConfig, given: ReadonlyMap<OptionName, GivenValue>): string[] {
  const advertised = given.has('initial-advertise-peer-urls') ? config.initialAdvertisePeerUrls : [];
  return advertised
    .filter(isWildcard)
    .map(({ url }) => `other machines cannot dial ${url}: update this member's peer URL before you add a member`);
}

function exposureWarnings(config: ServerConfig): string[] {
  const open = [...config.listenClientUrls, ...(config.listenClientHttpUrls ?? []), ...config.listenPeerUrls].filter(
    (endpoint) => !isLoopback(endpoint) && !isSecure(endpoint),
  );
  const warnings = open.map((endpoint) => {
    const { url, host } = endpoint;
    const needsLogin = hasRootPassword(config) && !config.listenPeerUrls.includes(endpoint);
    const versions = host === '0.0.0.0' ? ' over IPv4 and IPv6' : '';
    return `${url} is reachable from other machines${versions} without TLS${needsLogin ? '' : ' or authentication'}`;
  });
  const securePeerUrls = config.listenPeerUrls.filter((endpoint) => !isLoopback(endpoint) && isSecure(endpoint));
  if (!config.peerTls.requiresCallerCert)
    warnings.push(...securePeerUrls.map(({ url }) => `${url} accepts unauthenticated peers: set peer-trusted-ca-file`));
  warnings.push(...unusedTlsWarnings(config));
  if (config.advertiseClientUrls.length === 0 && config.listenClientUrls.some(isWildcard)) {
    warnings.push('clients cannot dial a wildcard listen URL: set advertise-client-urls');
  }
  for (const { url } of config.advertiseClientUrls.filter(isWildcard))
    warnings.push(`clients on other machines cannot dial ${url}: set advertise-client-urls to a specific host`);
  return warnings;
}
