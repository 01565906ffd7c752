/** The table of a member's options. Flags, QUORATE_* variables, config file keys and help all derive from it. */
import { isIP } from 'node:net';
import * as z from 'zod';
import { parseBoolean, parseDuration } from '../../common/flag-values.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { parseTokenKind } from './auth-token.ts';
import { parseClientUrl, parseEndpointUrl } from '../lib/endpoint-url.ts';
import { cipherSuite } from '../tls/cipher-suites.ts';

export const DEFAULT_CLUSTER_TOKEN = 'quorate-cluster';

const mebibyte = 1024 * 1024;

/** Maps etcd's additional log levels to the nearest Quorate level. */
const etcdLevels: Readonly<Record<string, string>> = {
  warning: 'warn',
  dpanic: 'error',
  panic: 'error',
  fatal: 'error',
};

const memberOptions = {
  name: matching(/^[^\s,=]{1,64}$/, '1 to 64 characters without spaces, "," and "="')
    .prefault('default')
    .describe('Name of this member, as listed in --initial-cluster'),
  'data-dir': matching(/^[^\0]+$/, 'a path')
    .prefault('./data')
    .describe('Data directory. Each member needs its own'),
  'listen-client-urls': endpoints(1, parseClientUrl)
    .prefault('http://127.0.0.1:2379')
    .describe('URLs to listen on for clients. Port 0 picks a free port'),
  'listen-client-http-urls': endpoints(0, parseClientUrl)
    .prefault('')
    .describe('Additional URLs that serve the HTTP API, but not gRPC'),
  'advertise-client-urls': endpoints(0, parseClientUrl)
    .prefault('')
    .describe('URLs at which clients reach this member. If empty, --listen-client-urls'),
  'listen-peer-urls': endpoints(1).prefault('http://127.0.0.1:2380').describe('URLs to listen on for other members'),
};

const bootstrapOptions = {
  'initial-advertise-peer-urls': endpoints(0)
    .prefault('')
    .describe('URLs at which other members reach this member. If empty, --listen-peer-urls'),
  'initial-cluster': listOf(namedEndpoint, 0)
    .prefault('')
    .describe('Initial members, as name=URL pairs. If empty, a single-member cluster'),
  'initial-cluster-state': word(['new', 'existing'], 'must be new or existing')
    .prefault('new')
    .describe('Bootstrap a cluster (new) or join a running cluster (existing)'),
  'initial-cluster-token': matching(/^[!-~]{1,128}$/, '1 to 128 printable ASCII characters without spaces')
    .prefault(DEFAULT_CLUSTER_TOKEN)
    .describe('Token that all the initial members of a cluster must have in common. The console shows it as a name'),
  'discovery-srv': matching(/^([a-zA-Z0-9._-]{1,200})?$/, 'a DNS domain')
    .prefault('')
    .describe('DNS domain whose SRV records list the initial members. Replaces --initial-cluster'),
  'discovery-srv-name': matching(/^([a-zA-Z0-9_-]{1,40})?$/, 'up to 40 letters, digits, "-" and "_"')
    .prefault('')
    .describe('Suffix of the SRV service name: _etcd-server-NAME._tcp'),
  'force-new-cluster': flag().describe(
    'Disaster recovery: remove all other members. Writes that only they had are lost. Use for one start only',
  ),
  'confirm-cluster': z
    .string()
    .regex(/^[0-9a-f]{0,16}$/i, 'must be a cluster ID of at most 16 hexadecimal digits')
    .prefault('')
    .describe('Disaster recovery: keep the provisional or stopped cluster with this ID, as the log shows it'),
};

const statefulSetOptions = {
  'peer-service': matching(/^([a-zA-Z0-9._-]{1,200})?$/, 'the name of a service')
    .prefault('')
    .describe('Headless Service of the StatefulSet. Peer URLs are derived from it and from --name'),
  'bootstrap-size': integer(1, 9)
    .prefault(3)
    .describe('With --peer-service: number of pods that bootstrap the cluster. Later pods join it'),
  'bootstrap-start': integer(0, 9_990)
    .prefault(0)
    .describe('With --peer-service: ordinal of the first pod (ordinals.start)'),
  'advertise-client-domain': matching(/^(?=.{0,200}$)([\w-]{1,63}(\.[\w-]{1,63})*)?$/, 'a DNS domain')
    .prefault('')
    .describe('With --peer-service: domain of the advertised client URL, such as NAMESPACE.svc.cluster.local'),
  'small-revisions': flag().describe(
    'Restore, or bootstrap with --peer-service, at a revision of at most 14 digits, for Lua clients',
  ),
  'leave-on-scale-down': flag().describe(
    'With --peer-service: leave the cluster on a scale-down, and remove members that have no pod',
  ),
};

const raftOptions = {
  'heartbeat-interval': milliseconds(1, 10_000).prefault(100).describe('Time between heartbeats of the leader, in ms'),
  'election-timeout': milliseconds(5, 50_000)
    .prefault(1000)
    .describe('Time without a heartbeat before a follower starts an election, in ms. At least 5 heartbeat intervals'),
  'snapshot-count': integer(1, 100_000_000)
    .prefault(10_000)
    .describe('Number of applied entries between compactions of the Raft log'),
  'snapshot-catchup-entries': integer(0, 100_000_000)
    .prefault(5000)
    .describe('Number of log entries that a compaction keeps for slow followers'),
  'max-learners': integer(0, 1_000_000)
    .prefault(1)
    .describe('Maximum number of learners that wait for a manual promotion. The value of the leader applies'),
};

const storageOptions = {
  'quota-backend-bytes': integer(-Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
    .prefault(0)
    .describe('Size of keys, values and history at which puts are rejected, in bytes. 0 means no quota'),
  'auto-compaction-mode': word(['periodic', 'revision'], 'must be periodic or revision')
    .prefault('periodic')
    .describe('Unit of --auto-compaction-retention: periodic (time) or revision'),
  'auto-compaction-retention': retention()
    .prefault('0')
    .describe(
      'History to keep: hours or a duration such as 30m, or a number of revisions. 0 keeps all history that fits',
    ),
  'pressure-compaction': flag(true).describe(
    'Compact the oldest history before it fills the heap, the disk, or the quota if a retention is set',
  ),
};

const apiOptions = {
  'max-request-bytes': integer(256, 32 * mebibyte)
    .prefault(1_572_864)
    .describe('Maximum size of a write request, in bytes'),
  'max-txn-ops': integer(1, 65_536).prefault(128).describe('Maximum number of operations in each list of a txn'),
  'max-concurrent-streams': integer(0, 2 ** 32 - 1)
    .prefault(0)
    .describe('Maximum number of concurrent calls on one client connection, up to 16384. 0 means 16384'),
  // The Kubernetes API server compacts every five minutes. The default is well below that, so that its idle watches
  // know a recent revision and can resume on another member.
  'watch-progress-interval': milliseconds(100, 86_400_000)
    .prefault(60_000)
    .describe('Time between progress notifications to idle watchers that requested them, in ms'),
  'grpc-server': word(['builtin', 'grpc-js'], 'must be builtin or grpc-js')
    .prefault('builtin')
    .describe('gRPC server for client and peer calls: builtin (faster) or grpc-js (@grpc/grpc-js)'),
  'enable-reflection': flag().describe('Serve gRPC server reflection to clients'),
  console: word(['auto', 'off', 'read-only', 'on'], 'must be auto, off, read-only or on')
    .prefault('auto')
    .describe(
      'Web console at /console: off, read-only, on, or auto (actions need authentication or a loopback client)',
    ),
  cors: listOf(origin, 0, 'origins')
    .prefault('')
    .describe('Origins allowed to send CORS requests, such as https://example.com, or * for all'),
  'host-whitelist': listOf(hostName, 0, 'names')
    .prefault('')
    .describe('Additional host names accepted in the HTTP Host header, or * for all'),
};

const clientTlsOptions = {
  'cert-file': file().describe('Server certificate for https client and metrics URLs (PEM)'),
  'key-file': file().describe('Private key of --cert-file (PEM)'),
  'trusted-ca-file': file().describe('CA certificates that verify clients (PEM). Implies --client-cert-auth'),
  'client-cert-auth': flag().describe('Require a valid certificate from every client'),
  'client-crl-file': file().describe('Revocation list for client certificates'),
  'client-cert-allowed-cn': names().describe('Accept only client certificates with one of these common names'),
  'client-cert-allowed-hostname': names().describe('Accept only client certificates valid for one of these hosts'),
  'auto-tls': flag().describe('Generate a self-signed server certificate if --cert-file is not set'),
};

const peerTlsOptions = {
  'peer-cert-file': file().describe('Certificate that this member presents to other members (PEM)'),
  'peer-key-file': file().describe('Private key of --peer-cert-file (PEM)'),
  'peer-client-cert-file': file().describe(
    'Certificate for connections to other members (PEM). If empty, --peer-cert-file',
  ),
  'peer-client-key-file': file().describe('Private key of --peer-client-cert-file (PEM)'),
  'peer-trusted-ca-file': file().describe('CA certificates that verify peers (PEM). Implies --peer-client-cert-auth'),
  'peer-client-cert-auth': flag().describe('Require a valid certificate from every peer that connects'),
  'peer-crl-file': file().describe('Revocation list for peer certificates'),
  'peer-cert-allowed-cn': names().describe('Accept only peer certificates with one of these common names'),
  'peer-cert-allowed-hostname': names().describe('Accept only peer certificates valid for one of these hosts'),
  'peer-auto-tls': flag().describe('Generate a self-signed peer certificate if --peer-cert-file is not set'),
};

const commonTlsOptions = {
  'self-signed-cert-validity': integer(1, 100).prefault(1).describe('Validity of self-signed certificates, in years'),
  'tls-min-version': word(['tls1.2', 'tls1.3'], 'must be TLS1.2 or TLS1.3')
    .prefault('TLS1.2')
    .describe('Minimum TLS version: TLS1.2 or TLS1.3'),
  'tls-max-version': word(['', 'tls1.2', 'tls1.3'], 'must be TLS1.2 or TLS1.3')
    .prefault('')
    .describe('Maximum TLS version: TLS1.2 or TLS1.3. If empty, TLS1.3'),
  'cipher-suites': listOf(cipher, 0, 'cipher suites')
    .prefault('')
    .describe('Allowed cipher suites, by IANA or OpenSSL name. If empty, the Node.js defaults'),
};

const authOptions = {
  'initial-root-password-file': file().describe(
    'File with the password of the user root. A new cluster then starts with authentication enabled',
  ),
  'auth-token': tokenKind()
    .prefault('simple')
    .describe('Token type: simple, or jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=5m'),
  'auth-token-ttl': integer(1, 31_536_000)
    .prefault(300)
    .describe('Time after which an unused simple token expires, in seconds'),
};

const monitoringOptions = {
  'listen-metrics-urls': endpoints(0, parseClientUrl)
    .prefault('')
    .describe('Additional URLs that serve metrics and health probes'),
  'log-level': word(['debug', 'info', 'warn', 'error'], 'must be debug, info, warn or error', etcdLevels)
    .prefault('info')
    .describe('Minimum level logged: debug, info, warn or error'),
  'log-format': word(['auto', 'json', 'console'], 'must be auto, json or console')
    .prefault('auto')
    .describe('Log format: json, console (readable lines), or auto (console on a terminal, otherwise json)'),
  'log-outputs': listOf(logOutput, 0, 'outputs')
    .prefault('stderr')
    .describe('Log destinations: stderr, stdout or file paths'),
  'check-invariants': flag().describe('Check the Raft invariants after every step. Slow; for debugging'),
};

/** The options by topic, in the order of `--help`. The keys are the headings. */
export const optionTopics: Readonly<Record<string, Readonly<Record<string, z.ZodType>>>> = {
  Member: memberOptions,
  'Cluster bootstrap': bootstrapOptions,
  'Kubernetes StatefulSet': statefulSetOptions,
  Raft: raftOptions,
  'Storage and compaction': storageOptions,
  'gRPC and HTTP API': apiOptions,
  'Client TLS': clientTlsOptions,
  'Peer TLS': peerTlsOptions,
  'TLS on all ports': commonTlsOptions,
  Authentication: authOptions,
  'Monitoring and logging': monitoringOptions,
};

export const optionsSchema = z.object({
  ...memberOptions,
  ...bootstrapOptions,
  ...statefulSetOptions,
  ...raftOptions,
  ...storageOptions,
  ...apiOptions,
  ...clientTlsOptions,
  ...peerTlsOptions,
  ...commonTlsOptions,
  ...authOptions,
  ...monitoringOptions,
});

export type OptionName = keyof typeof optionsSchema.shape;
export type OptionValues = z.output<typeof optionsSchema>;

export const optionNames: readonly OptionName[] = optionsSchema.keyof().options;

export function isOptionName(name: string): name is OptionName {
  return Object.hasOwn(optionsSchema.shape, name);
}

/** Returns whether the option is a boolean, whose flag means true without a value. */
export function isSwitch(name: OptionName): boolean {
  const type = optionsSchema.shape[name];
  return type instanceof z.ZodPrefault && type.def.defaultValue === false;
}

function matching(pattern: RegExp, allowed: string) {
  return z.string(`must be ${allowed}`).regex(pattern, `must be ${allowed}`);
}

/** An integer, as a number or as digits with an optional ".0". Unlike Number(), rejects "1e3", "0x10" and "". */
function integer(min: number, max: number) {
  return wholeNumber(min, max, `must be an integer from ${min} to ${max}`);
}

/** A number of milliseconds, or a Go duration such as "100ms" or "1m30s". */
function milliseconds(min: number, max: number) {
  const rule = `must be an integer from ${min} to ${max} in ms, or a duration like "100ms"`;
  return z.preprocess((value) => durationMs(value) ?? value, wholeNumber(min, max, rule));
}

function wholeNumber(min: number, max: number, rule: string) {
  const digits = z
    .string()
    .regex(/^-?\d{1,16}(\.0+)?$/)
    .transform(Number);
  return z.union([z.number(), digits], rule).pipe(z.number().int(rule).min(min, rule).max(max, rule));
}

function durationMs(value: unknown): number | undefined {
  return typeof value === 'string' ? parseDuration(value) : undefined;
}

/** A parsed `--auto-compaction-retention`. `count` is in hours or revisions, depending on `--auto-compaction-mode`. */
type Retention = { readonly count: number } | { readonly ms: number };

function retention() {
  const rule = 'must be a whole number, or a duration like "30m"';
  return z.union([z.string(), z.number()], rule).transform((value, context): Retention => {
    if (/^\d{1,15}$/.test(String(value))) return { count: Number(value) };
    const ms = durationMs(value);
    if (ms !== undefined) return { ms };
    return reject(context, rule);
  });
}

function tokenKind() {
  return z.string('must be simple, or jwt followed by options').transform((text, context) => {
    try {
      return parseTokenKind(text, durationMs);
    } catch (error) {
      return reject(context, messageOf(error));
    }
  });
}

/** Parses a boolean flag of a subcommand like those of the server. */
export const switchSchema = flag();

function flag(byDefault = false) {
  const parse = (value: unknown): unknown =>
    typeof value === 'string' ? (parseBoolean(value.toLowerCase()) ?? value) : value;
  return z.preprocess(parse, z.boolean('must be true or false')).prefault(byDefault);
}

/** One of `choices`, case-insensitive. `synonyms` maps further accepted words to a choice. */
function word<const T extends string>(
  choices: readonly T[],
  rule: string,
  synonyms: Readonly<Record<string, string>> = {},
) {
  const known = (value: unknown): unknown => {
    const plain = lowerCase(value);
    return typeof plain === 'string' && Object.hasOwn(synonyms, plain) ? synonyms[plain] : plain;
  };
  return z.preprocess(known, z.enum(choices, rule));
}

function lowerCase(value: unknown): unknown {
  return typeof value === 'string' ? value.toLowerCase() : value;
}

/** An optional file path. The default, "", means no file. */
function file() {
  return matching(/^[^\0]*$/, 'a path').prefault('');
}

function names() {
  return listOf(name, 0, 'names').prefault('');
}

function endpoints(countMin: 0 | 1, parse = parseEndpointUrl) {
  return listOf((text, context) => endpoint(text, context, parse), countMin);
}

/** A comma-separated string or an array of strings. The empty string is an empty list. */
function listOf<T>(parse: (text: string, context: z.RefinementCtx<string>) => T, countMin: 0 | 1, what = 'URLs') {
  const split = z.string().transform((text) => (text.trim() === '' ? [] : text.split(',')));
  const texts = z.union([z.array(z.string()), split], `must be a list of ${what} separated by commas`);
  return texts.pipe(z.array(z.string().trim().transform(parse)).min(countMin, 'must contain at least one URL'));
}

function endpoint(text: string, context: z.RefinementCtx<string>, parse = parseEndpointUrl) {
  try {
    return parse(text);
  } catch (error) {
    return reject(context, messageOf(error));
  }
}

function name(text: string, context: z.RefinementCtx<string>) {
  if (text !== '') return text;
  return reject(context, 'must not contain an empty name');
}

/** etcd's `default` and `systemd/journal` mean stderr, which systemd connects to the journal. */
function logOutput(text: string, context: z.RefinementCtx<string>) {
  if (text === '' || text.includes('\0')) return reject(context, 'must list stderr, stdout or file paths');
  return text === 'default' || text === 'systemd/journal' ? 'stderr' : text;
}

function origin(text: string, context: z.RefinementCtx<string>) {
  const plain = text.toLowerCase().replace(/\/$/, '');
  if (plain === '*' || /^[a-z][a-z0-9+.-]*:\/\/[^/?#\s]+$/.test(plain)) return plain;
  return reject(context, `"${text}" is not an origin such as https://example.com, or *`);
}

function hostName(text: string, context: z.RefinementCtx<string>) {
  if (text === '*' || isIP(text) !== 0 || /^[a-z0-9._-]+$/i.test(text)) return text.toLowerCase();
  return reject(context, `"${text}" is not a host name: omit the scheme and the port`);
}

function cipher(text: string, context: z.RefinementCtx<string>) {
  const known = cipherSuite(text);
  if (known !== undefined) return known;
  return reject(context, `cipher suite "${text}" is not supported by this Node.js`);
}

function namedEndpoint(text: string, context: z.RefinementCtx<string>) {
  const separator = text.indexOf('=');
  // The name may be empty: etcdctl prints none for a member that has not started yet.
  if (separator >= 0) return { name: text.slice(0, separator), endpoint: endpoint(text.slice(separator + 1), context) };
  return reject(context, `"${text}" is not of the form name=http://host:port`);
}

/** Reports an invalid value to zod, from inside a transform. */
function reject(context: z.RefinementCtx, message: string): never {
  context.addIssue({ code: 'custom', message });
  return z.NEVER;
}
