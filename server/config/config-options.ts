/**
 * The options of a member, one row each: how a value is read, what is allowed, what it defaults to, what --help says.
 * Flags, QUORATE_* variables and the keys of the config file all come from this table.
 */
import { isIP } from 'node:net';
import { z } from 'zod';
import { parseTokenKind } from './auth-token.js';
import { parseEndpointUrl } from '../lib/endpoint-url.js';
import { cipherSuite } from '../tls/cipher-suites.js';

const mebibyte = 1024 * 1024;

/** Levels of etcd that are told apart nowhere here. */
const etcdLevels: Readonly<Record<string, string>> = {
  warning: 'warn',
  dpanic: 'error',
  panic: 'error',
  fatal: 'error',
};

export const optionsSchema = z.object({
  name: matching(/^[^\s,=]{1,64}$/, '1 to 64 characters without spaces, "," and "="')
    .prefault('default')
    .describe('name of this member, as --initial-cluster spells it'),
  'data-dir': matching(/^[^\0]+$/, 'a path')
    .prefault('./data')
    .describe('directory for all that this member knows; one for each member'),
  'listen-client-urls': endpoints(1)
    .prefault('http://127.0.0.1:2379')
    .describe('where to serve clients; port 0 takes any free port'),
  'advertise-client-urls': endpoints(0)
    .prefault('')
    .describe('where clients reach this member; empty: where it listens'),
  cors: listOf(site, 0, 'sites')
    .prefault('')
    .describe('sites whose pages may use the port for clients: https://example.com, or * for all'),
  'host-whitelist': listOf(hostName, 0, 'names')
    .prefault('')
    .describe('more names by which clients reach this member over HTTP, or * for any'),
  'listen-peer-urls': endpoints(1).prefault('http://127.0.0.1:2380').describe('where to serve the other members'),
  'listen-metrics-urls': endpoints(0).prefault('').describe('where to answer health probes; empty: nowhere'),
  'initial-advertise-peer-urls': endpoints(0)
    .prefault('')
    .describe('where other members reach this one; empty: --listen-peer-urls'),
  'initial-cluster': listOf(namedEndpoint, 0)
    .prefault('')
    .describe('name=URL of every founding member; empty: this one alone'),
  'discovery-srv': matching(/^([a-zA-Z0-9._-]{1,200})?$/, 'a DNS domain')
    .prefault('')
    .describe('domain whose SRV records name the founding members, instead of --initial-cluster'),
  'discovery-srv-name': matching(/^([a-zA-Z0-9_-]{1,40})?$/, 'up to 40 letters, digits, "-" and "_"')
    .prefault('')
    .describe('end of the service in these records: _etcd-server-NAME._tcp'),
  'initial-cluster-state': word(['new', 'existing'], 'must be new or existing')
    .prefault('new')
    .describe('whether this member founds the cluster or joins one that runs'),
  'initial-cluster-token': matching(/^[!-~]{1,128}$/, '1 to 128 printable ASCII characters without spaces')
    .prefault('quorate-cluster')
    .describe('tells clusters apart that are founded with equal URLs'),
  'force-new-cluster': flag()
    .prefault(false)
    .describe('once: make this member the only one; what only others had is lost'),
  'peer-service': matching(/^([a-zA-Z0-9._-]{1,200})?$/, 'the name of a service')
    .prefault('')
    .describe('service of a StatefulSet: it and --name say where members are'),
  'founding-size': integer(1, 9)
    .prefault(3)
    .describe('with --peer-service: how many found the cluster; later ones join'),
  'founding-start': integer(0, 9_990)
    .prefault(0)
    .describe('with --peer-service: number of the first of them, as in ordinals.start'),
  'leave-on-scale-down': flag()
    .prefault(false)
    .describe('with --peer-service: leave the cluster when the StatefulSet gets smaller'),
  'cert-file': file().describe('certificate shown to clients, for https addresses'),
  'key-file': file().describe('its private key'),
  'trusted-ca-file': file().describe('who signs the certificates of clients; each must show one'),
  'client-cert-auth': flag().prefault(false).describe('every client must show a certificate'),
  'client-crl-file': file().describe('revoked certificates of clients'),
  'client-cert-allowed-cn': names().describe('common names of which a client must have one'),
  'client-cert-allowed-hostname': names().describe('host names of which a client must have one'),
  'auto-tls': flag().prefault(false).describe('make a certificate for clients, if none is given'),
  'peer-cert-file': file().describe('certificate shown to other members'),
  'peer-key-file': file().describe('its private key'),
  'peer-trusted-ca-file': file().describe('who signs the certificates of members; each must show one'),
  'peer-client-cert-auth': flag().prefault(false).describe('every member that calls must show a certificate'),
  'peer-crl-file': file().describe('revoked certificates of members'),
  'peer-cert-allowed-cn': names().describe('common names of which a member must have one'),
  'peer-cert-allowed-hostname': names().describe('host names of which a member must have one'),
  'peer-auto-tls': flag().prefault(false).describe('make a certificate for members, if none is given'),
  'self-signed-cert-validity': integer(1, 100).prefault(1).describe('years for which these certificates are valid'),
  'tls-min-version': word(['tls1.2', 'tls1.3'], 'must be TLS1.2 or TLS1.3')
    .prefault('TLS1.2')
    .describe('oldest version of TLS that is spoken'),
  'tls-max-version': word(['', 'tls1.2', 'tls1.3'], 'must be TLS1.2 or TLS1.3')
    .prefault('')
    .describe('newest version of TLS that is spoken; empty: the newest there is'),
  'cipher-suites': listOf(cipher, 0, 'cipher suites')
    .prefault('')
    .describe('cipher suites for TLS, separated by commas; empty: those of Node.js'),
  'heartbeat-interval': milliseconds(1, 10_000)
    .prefault(100)
    .describe('how often the leader says that it lives, in ms'),
  'election-timeout': milliseconds(5, 50_000)
    .prefault(1000)
    .describe('silence of the leader before an election, in ms; 5 heartbeats at least'),
  'snapshot-count': integer(1, 100_000_000).prefault(10_000).describe('applied entries between two trims of the log'),
  'snapshot-catchup-entries': integer(0, 100_000_000)
    .prefault(5000)
    .describe('entries kept behind a trim for members that lag'),
  'max-request-bytes': integer(256, 32 * mebibyte)
    .prefault(1_572_864)
    .describe('largest write that a client may send, in bytes'),
  'max-txn-ops': integer(1, 65_536).prefault(128).describe('most operations in each list of a transaction'),
  // Well below five minutes, after which the API server of Kubernetes compacts: else its quiet watches cannot go on elsewhere.
  'watch-progress-interval': milliseconds(100, 86_400_000)
    .prefault(60_000)
    .describe('silence after which watchers that ask hear how far they are, in ms'),
  'auth-token': tokenKind()
    .prefault('simple')
    .describe('simple, or jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=5m'),
  'auth-token-ttl': integer(1, 31_536_000)
    .prefault(300)
    .describe('how long a token lives without being used, in seconds'),
  'auto-compaction-mode': word(['periodic', 'revision'], 'must be periodic or revision')
    .prefault('periodic')
    .describe('what the next one counts: periodic (time) or revision'),
  'auto-compaction-retention': retention()
    .prefault('0')
    .describe('history that is kept: hours, "30m" or revisions; 0: all'),
  'quota-backend-bytes': integer(-Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
    .prefault(0)
    .describe('bytes of keys and history at which puts are refused; 0: no quota'),
  'storage-engine': word(['auto', 'rocksdb', 'classic-level'], 'must be auto, rocksdb or classic-level')
    .prefault('auto')
    .describe('rocksdb or classic-level; auto: rocksdb where its binding can load'),
  'grpc-server': word(['builtin', 'grpc-js'], 'must be builtin or grpc-js')
    .prefault('builtin')
    .describe('gRPC server: builtin (faster) or grpc-js (@grpc/grpc-js)'),
  'log-level': word(['debug', 'info', 'warn', 'error'], 'must be debug, info, warn or error', etcdLevels)
    .prefault('info')
    .describe('least severity that is logged, to stderr'),
  'enable-reflection': flag().prefault(false).describe('serve gRPC reflection to clients'),
  'check-invariants': flag().prefault(false).describe('check the invariants of consensus after every step; slow'),
});

export type OptionName = keyof typeof optionsSchema.shape;
export type OptionValues = z.output<typeof optionsSchema>;

/** Their flag alone means true. */
const switches: ReadonlySet<string> = new Set<OptionName>([
  'enable-reflection',
  'check-invariants',
  'force-new-cluster',
  'leave-on-scale-down',
  'client-cert-auth',
  'auto-tls',
  'peer-client-cert-auth',
  'peer-auto-tls',
]);

export const optionNames: readonly OptionName[] = optionsSchema.keyof().options;

export function isOptionName(name: string): name is OptionName {
  return Object.hasOwn(optionsSchema.shape, name);
}

export function isSwitch(name: OptionName): boolean {
  return switches.has(name);
}

function matching(pattern: RegExp, allowed: string) {
  return z.string(`must be ${allowed}`).regex(pattern, `must be ${allowed}`);
}

/** Digits only, as a string or as a number, perhaps with the ".0" of a spreadsheet: no "1e3", no "0x10", no empty string that would become 0. */
function integer(min: number, max: number) {
  return wholeNumber(min, max, `must be an integer from ${min} to ${max}`);
}

/** A number, or a duration as etcd and Go write it: "100ms", "1m30s". */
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

const unitsMs: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};

function durationMs(value: unknown): number | undefined {
  if (typeof value !== 'string' || !/^(\d+(\.\d+)?(ns|us|µs|ms|s|m|h))+$/.test(value)) return undefined;
  const parts = value.matchAll(/([\d.]+)([a-zµ]+)/g);
  const total = [...parts].reduce((sum, [, count, unit = '']) => sum + Number(count) * (unitsMs[unit] ?? 0), 0);
  // Floating point leaves 1.0000000000000002.
  return Number(total.toFixed(6));
}

/** A count is one of hours, or of revisions. */
type Retention = { readonly count: number } | { readonly ms: number };

function retention() {
  const rule = 'must be a whole number, or a duration like "30m"';
  return z.union([z.string(), z.number()], rule).transform((value, context): Retention => {
    if (/^\d{1,15}$/.test(String(value))) return { count: Number(value) };
    const ms = durationMs(value);
    if (ms !== undefined) return { ms };
    context.addIssue({ code: 'custom', message: rule });
    return z.NEVER;
  });
}

function tokenKind() {
  return z.string('must be simple, or jwt with its options').transform((text, context) => {
    try {
      return parseTokenKind(text, durationMs);
    } catch (error) {
      context.addIssue({ code: 'custom', message: error instanceof Error ? error.message : String(error) });
      return z.NEVER;
    }
  });
}

function flag() {
  const words = z.enum(['true', 'false']).transform((text) => text === 'true');
  return z.preprocess(lowerCase, z.union([z.boolean(), words], 'must be true or false'));
}

/** One of `choices`, in whatever case. */
function word<const T extends string>(
  choices: readonly T[],
  rule: string,
  others: Readonly<Record<string, string>> = {},
) {
  const known = (value: unknown): unknown => {
    const plain = lowerCase(value);
    return typeof plain === 'string' && Object.hasOwn(others, plain) ? others[plain] : plain;
  };
  return z.preprocess(known, z.enum(choices, rule));
}

function lowerCase(value: unknown): unknown {
  return typeof value === 'string' ? value.toLowerCase() : value;
}

/** Empty: none. */
function file() {
  return matching(/^[^\0]*$/, 'a path').prefault('');
}

function names() {
  return listOf(name, 0, 'names').prefault('');
}

function endpoints(countMin: 0 | 1) {
  return listOf(endpoint, countMin);
}

/** A comma-separated string, or in the config file a JSON array of strings. Empty means none. */
function listOf<T>(parse: (text: string, context: z.RefinementCtx<string>) => T, countMin: 0 | 1, what = 'URLs') {
  const split = z.string().transform((text) => (text.trim() === '' ? [] : text.split(',')));
  const texts = z.union([z.array(z.string()), split], `must be a list of ${what} separated by commas`);
  return texts.pipe(z.array(z.string().trim().transform(parse)).min(countMin, 'must hold one URL at least'));
}

function endpoint(text: string, context: z.RefinementCtx<string>) {
  try {
    return parseEndpointUrl(text);
  } catch (error) {
    context.addIssue({ code: 'custom', message: error instanceof Error ? error.message : String(error) });
    return z.NEVER;
  }
}

function name(text: string, context: z.RefinementCtx<string>) {
  if (text !== '') return text;
  context.addIssue({ code: 'custom', message: 'must have no empty name' });
  return z.NEVER;
}

function site(text: string, context: z.RefinementCtx<string>) {
  const plain = text.toLowerCase().replace(/\/$/, '');
  if (plain === '*' || /^[a-z][a-z0-9+.-]*:\/\/[^/?#\s]+$/.test(plain)) return plain;
  context.addIssue({ code: 'custom', message: `"${text}" is no site such as https://example.com, and not *` });
  return z.NEVER;
}

function hostName(text: string, context: z.RefinementCtx<string>) {
  if (text === '*' || isIP(text) !== 0 || /^[a-z0-9._-]+$/i.test(text)) return text.toLowerCase();
  context.addIssue({ code: 'custom', message: `"${text}" is no host name: give it without a scheme and a port` });
  return z.NEVER;
}

function cipher(text: string, context: z.RefinementCtx<string>) {
  const known = cipherSuite(text);
  if (known !== undefined) return known;
  context.addIssue({ code: 'custom', message: `this Node.js has no cipher suite "${text}"` });
  return z.NEVER;
}

function namedEndpoint(text: string, context: z.RefinementCtx<string>) {
  const separator = text.indexOf('=');
  // etcdctl gives no name to members that have not started yet.
  if (separator >= 0) return { name: text.slice(0, separator), endpoint: endpoint(text.slice(separator + 1), context) };
  context.addIssue({ code: 'custom', message: `"${text}" is not of the form name=http://host:port` });
  return z.NEVER;
}
