import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { clusterIdOf, memberIdOf } from '../../../server/config/cluster-ids.ts';
import { ConfigError, createConfig, loadConfig, type ServerConfig } from '../../../server/config/config.ts';
import { checkServerConfig } from '../../../server/config/embedded-options.ts';
import { optionNames } from '../../../server/config/config-options.ts';
import { environmentName } from '../../../server/config/config-sources.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-config-'));
const passwordFile = join(folder, 'password');
writeFileSync(passwordFile, 'secret\n');
afterAll(() => rmSync(folder, { recursive: true }));

function configOf(args: readonly string[], environment: Record<string, string> = {}): ServerConfig {
  const loaded = loadConfig(args, environment);
  if (loaded.action !== 'run') throw new Error(`asked for ${loaded.action}`);
  return loaded.config;
}

function problemsOf(args: readonly string[], environment: Record<string, string> = {}): readonly string[] {
  try {
    // Avoid ./data: it exists after `npm start`, and an existing member disables the checks of the bootstrap flags.
    loadConfig(args, { QUORATE_DATA_DIR: join(folder, 'none'), ...environment });
  } catch (error) {
    if (error instanceof ConfigError) return error.problems;
    throw error;
  }
  return [];
}

function fileWith(content: string): string {
  const path = join(folder, `${Math.random()}.json`);
  writeFileSync(path, content);
  return path;
}

const urls = (endpoints: readonly { url: string }[]): string[] => endpoints.map(({ url }) => url);

describe('the default server configuration', () => {
  it("is a single member on loopback with etcd's heartbeat and election timeouts", () => {
    const config = configOf([]);
    expect(config).toMatchObject({
      name: 'default',
      dataDir: './data',
      advertiseClientUrls: [],
      initialClusterState: 'new',
      initialClusterToken: 'quorate-cluster',
      heartbeatMs: 100,
      electionTimeoutMs: 1000,
      snapshotCount: 10_000,
      snapshotCatchupEntries: 5000,
      maxRequestBytes: 1_572_864,
      maxTxnOps: 128,
      watchProgressIntervalMs: 60_000,
      quotaBackendBytes: 0,
      grpcServer: 'builtin',
      console: 'auto',
      logLevel: 'info',
      enableReflection: false,
      checkInvariants: false,
    });
    expect(urls(config.listenClientUrls)).toEqual(['http://127.0.0.1:2379']);
    expect(urls(config.listenPeerUrls)).toEqual(['http://127.0.0.1:2380']);
    expect(config.initialCluster).toEqual([
      { id: config.memberId, name: 'default', peerUrls: ['http://127.0.0.1:2380'] },
    ]);
  });

  it('is also returned by createConfig, which validates and applies overrides', () => {
    expect(createConfig()).toEqual(configOf([]));
    expect(createConfig({ 'max-txn-ops': 7, 'listen-client-urls': ['http://127.0.0.1:0'] })).toMatchObject({
      maxTxnOps: 7,
      listenClientUrls: [{ host: '127.0.0.1', port: 0 }],
    });
    expect(() => createConfig({ 'max-txn-ops': 0 })).toThrow('max-txn-ops: 0: must be an integer from 1 to 65536');
  });
});

interface GoodValue {
  readonly flag: string;
  readonly value: string;
  /** The other flags without which the option is refused. */
  readonly needs?: readonly string[];
  readonly expected: Partial<Record<keyof ServerConfig, unknown>>;
}

const TLS = ['--listen-client-urls=https://127.0.0.1:1', '--auto-tls'];
const CA = [...TLS, '--trusted-ca-file=/ca.pem'];

const goodValues: readonly GoodValue[] = [
  { flag: 'name', value: 'm1', expected: { name: 'm1' } },
  { flag: 'data-dir', value: '/var/lib/quorate', expected: { dataDir: '/var/lib/quorate' } },
  {
    flag: 'listen-client-urls',
    value: 'http://127.0.0.1:1, HTTP://[::1]:0/',
    expected: {
      listenClientUrls: [
        { url: 'http://127.0.0.1:1', host: '127.0.0.1', port: 1 },
        { url: 'http://[::1]:0', host: '::1', port: 0 },
      ],
    },
  },
  {
    flag: 'advertise-client-urls',
    value: 'http://Node-1.example:2379',
    expected: { advertiseClientUrls: [{ url: 'http://node-1.example:2379', host: 'node-1.example', port: 2379 }] },
  },
  {
    flag: 'listen-peer-urls',
    value: 'http://127.0.0.1:3',
    expected: { listenPeerUrls: [{ url: 'http://127.0.0.1:3', host: '127.0.0.1', port: 3 }] },
  },
  {
    flag: 'listen-metrics-urls',
    value: 'http://127.0.0.1:2381',
    expected: { listenMetricsUrls: [{ url: 'http://127.0.0.1:2381', host: '127.0.0.1', port: 2381 }] },
  },
  {
    flag: 'initial-advertise-peer-urls',
    value: 'http://a:4',
    expected: { initialAdvertisePeerUrls: [{ url: 'http://a:4', host: 'a', port: 4 }] },
  },
  {
    flag: 'initial-cluster',
    value: 'default=http://127.0.0.1:2380',
    expected: { memberId: memberIdOf(['http://127.0.0.1:2380'], 'quorate-cluster') },
  },
  { flag: 'discovery-srv', value: 'example.com', expected: { discoverySrv: 'example.com' } },
  { flag: 'discovery-srv-name', value: 'blue', expected: { discoverySrvName: 'blue' } },
  { flag: 'initial-cluster-state', value: 'existing', expected: { initialClusterState: 'existing' } },
  { flag: 'peer-service', value: '', expected: { joinsByItself: false } },
  { flag: 'advertise-client-domain', value: '', expected: { advertiseClientDomain: '' } },
  { flag: 'leave-on-scale-down', value: 'false', expected: { leavesOnScaleDown: false } },
  { flag: 'small-revisions', value: 'true', expected: { smallRevisions: true } },
  { flag: 'confirm-cluster', value: 'aB1', expected: { confirmCluster: 0xab1n } },
  { flag: 'force-new-cluster', value: 'true', expected: { forceNewCluster: true } },
  { flag: 'bootstrap-size', value: '9', expected: { joinsByItself: false } },
  { flag: 'bootstrap-start', value: '5', expected: { joinsByItself: false } },
  { flag: 'initial-cluster-token', value: 'blue', expected: { initialClusterToken: 'blue' } },
  { flag: 'cert-file', value: '', expected: { clientTls: { certFile: '' } } },
  { flag: 'key-file', value: '', expected: { clientTls: { keyFile: '' } } },
  {
    flag: 'trusted-ca-file',
    value: '/ca.pem',
    needs: TLS,
    expected: { clientTls: { trustedCaFile: '/ca.pem', requiresCallerCert: true } },
  },
  { flag: 'cors', value: 'https://A.example/,*', expected: { corsOrigins: ['https://a.example', '*'] } },
  { flag: 'host-whitelist', value: 'Etcd.example, ::1, *', expected: { hostWhitelist: ['etcd.example', '::1', '*'] } },
  { flag: 'client-cert-auth', value: 'true', needs: CA, expected: { clientTls: { requiresCallerCert: true } } },
  { flag: 'client-crl-file', value: '/crl.pem', needs: CA, expected: { clientTls: { crlFile: '/crl.pem' } } },
  { flag: 'client-cert-allowed-cn', value: 'a,b', needs: CA, expected: { clientTls: { allowedCns: ['a', 'b'] } } },
  { flag: 'client-cert-allowed-hostname', value: 'a', needs: CA, expected: { clientTls: { allowedHostnames: ['a'] } } },
  { flag: 'auto-tls', value: 'true', expected: { clientTls: { certFile: 'data/fixtures/client/cert.pem' } } },
  { flag: 'peer-cert-file', value: '', expected: { peerTls: { certFile: '' } } },
  { flag: 'peer-key-file', value: '', expected: { peerTls: { keyFile: '' } } },
  { flag: 'peer-trusted-ca-file', value: '', expected: { peerTls: { trustedCaFile: '', requiresCallerCert: false } } },
  { flag: 'peer-client-cert-auth', value: 'true', expected: { peerTls: { requiresCallerCert: true } } },
  { flag: 'peer-crl-file', value: '/crl.pem', expected: { peerTls: { crlFile: '/crl.pem' } } },
  { flag: 'peer-cert-allowed-cn', value: 'a', expected: { peerTls: { allowedCns: ['a'] } } },
  { flag: 'peer-cert-allowed-hostname', value: 'a,b', expected: { peerTls: { allowedHostnames: ['a', 'b'] } } },
  { flag: 'peer-auto-tls', value: 'true', expected: { peerTls: { isSelfSigned: true } } },
  { flag: 'self-signed-cert-validity', value: '10', expected: { selfSignedYears: 10 } },
  { flag: 'tls-min-version', value: 'TLS1.3', expected: { peerTls: { minVersion: 'TLSv1.3' } } },
  { flag: 'tls-max-version', value: 'tls1.2', expected: { clientTls: { maxVersion: 'TLSv1.2' } } },
  {
    flag: 'cipher-suites',
    value: 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,ecdhe-ecdsa-chacha20-poly1305',
    expected: {
      clientTls: { ciphers: expect.stringMatching(/^ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-CHACHA20-POLY1305:TLS_/) },
    },
  },
  { flag: 'heartbeat-interval', value: '10', expected: { heartbeatMs: 10 } },
  { flag: 'election-timeout', value: '50000', expected: { electionTimeoutMs: 50_000 } },
  { flag: 'snapshot-count', value: '1', expected: { snapshotCount: 1 } },
  { flag: 'snapshot-catchup-entries', value: '0', expected: { snapshotCatchupEntries: 0 } },
  { flag: 'max-request-bytes', value: '256', expected: { maxRequestBytes: 256 } },
  { flag: 'max-txn-ops', value: '65536', expected: { maxTxnOps: 65_536 } },
  { flag: 'watch-progress-interval', value: '100', expected: { watchProgressIntervalMs: 100 } },
  { flag: 'auth-token', value: 'simple', expected: { authToken: 'simple' } },
  {
    flag: 'auth-token',
    value: 'jwt,sign-method=HS256,priv-key=secret',
    expected: { authToken: { algorithm: 'HS256', privateKey: 'secret' } },
  },
  { flag: 'initial-root-password-file', value: passwordFile, expected: { initialRootPasswordFile: passwordFile } },
  { flag: 'auth-token-ttl', value: '60', expected: { authTokenTtlMs: 60_000 } },
  { flag: 'auto-compaction-mode', value: 'revision', expected: { keptHistory: { ms: 0, revisions: 0 } } },
  { flag: 'auto-compaction-retention', value: '1h30m', expected: { keptHistory: { ms: 5_400_000, revisions: 0 } } },
  { flag: 'pressure-compaction', value: 'false', expected: { pressureCompaction: false } },
  { flag: 'quota-backend-bytes', value: '2000000000', expected: { quotaBackendBytes: 2_000_000_000 } },
  { flag: 'console', value: 'read-only', expected: { console: 'read-only' } },
  { flag: 'grpc-server', value: 'grpc-js', expected: { grpcServer: 'grpc-js' } },
  { flag: 'log-level', value: 'debug', expected: { logLevel: 'debug' } },
  { flag: 'log-format', value: 'console', expected: { logFormat: 'console' } },
  { flag: 'log-outputs', value: 'default,/a.log', expected: { logOutputs: ['stderr', '/a.log'] } },
  { flag: 'max-learners', value: '2', expected: { maxLearners: 2 } },
  { flag: 'max-concurrent-streams', value: '4294967295', expected: { maxConcurrentStreams: 2 ** 32 - 1 } },
  { flag: 'listen-client-http-urls', value: 'http://127.0.0.1:7', expected: { listenClientHttpUrls: [{ port: 7 }] } },
  { flag: 'peer-client-cert-file', value: '', expected: { peerTls: { certFile: '' } } },
  { flag: 'peer-client-key-file', value: '', expected: { peerTls: { keyFile: '' } } },
  { flag: 'enable-reflection', value: 'true', expected: { enableReflection: true } },
  { flag: 'check-invariants', value: 'false', expected: { checkInvariants: false } },
];

describe('valid server options', () => {
  it('the test table has a valid value for every option', () => {
    expect(new Set(goodValues.map(({ flag }) => flag))).toEqual(new Set(optionNames));
  });

  it.each(goodValues)(
    '$flag = $value is accepted as a flag, an environment variable and a config file key',
    ({ flag, value, needs = [], expected }) => {
      const file = fileWith(JSON.stringify({ [flag]: value }));
      expect(configOf([...needs, `--${flag}=${value}`])).toMatchObject(expected);
      expect(configOf(needs, { [environmentName(flag)]: value })).toMatchObject(expected);
      expect(configOf([...needs, '--config-file', file])).toMatchObject(expected);
    },
  );

  it.each(goodValues)('--$flag $value passes the startup validation', ({ flag, value, needs = [] }) => {
    expect(() => checkServerConfig(configOf([...needs, `--${flag}=${value}`]))).not.toThrow();
  });

  it.each([
    ['node', 'must be builtin or grpc-js'],
    [undefined, 'must be of type string'],
  ])('a configuration object whose grpcServer is %s is rejected', (grpcServer, problem) => {
    expect(() => checkServerConfig({ ...createConfig(), grpcServer })).toThrow(problem);
  });

  it('a boolean flag needs no value, and other flags accept their value as the next argument', () => {
    expect(configOf(['--check-invariants', '--name', 'm1'])).toMatchObject({ checkInvariants: true, name: 'm1' });
    expect(configOf(['--quota-backend-bytes', '-1'])).toMatchObject({ quotaBackendBytes: 0 });
  });

  it('the config file may use JSON numbers, booleans and lists', () => {
    const file = fileWith(
      '{"max-txn-ops": 9, "enable-reflection": true, "listen-client-urls": ["http://127.0.0.1:5"]}',
    );
    expect(configOf(['--config-file', file])).toMatchObject({
      maxTxnOps: 9,
      enableReflection: true,
      listenClientUrls: [{ port: 5 }],
    });
  });
});

const badValues: readonly (readonly [flag: string, value: string, message: string])[] = [
  ['name', 'a,b', 'must be 1 to 64 characters'],
  ['name', 'a b', 'must be 1 to 64 characters'],
  ['name', 'x'.repeat(65), 'must be 1 to 64 characters'],
  ['data-dir', 'a\0b', 'must be a path'],
  ['listen-client-urls', 'http://127.0.0.1', 'is not of the form http://host:port'],
  ['listen-client-urls', 'https://127.0.0.1:2379', 'cert-file: is missing: https://127.0.0.1:2379 needs a certificate'],
  ['listen-client-urls', 'ftp://x:1', 'the scheme must be http'],
  ['listen-client-urls', 'unix://', 'is not of the form unix:///path/to/socket'],
  ['listen-client-urls', 'unix://@x', 'abstract sockets are not supported'],
  ['listen-client-urls', `unix://${'é'.repeat(54)}`, 'the socket path has 108 bytes'],
  ['listen-client-urls', 'unixs://x:1', 'unixs://x:1 needs a certificate'],
  ['listen-client-urls', 'unix://x,unix://x', 'unix://x is listed twice'],
  ['listen-peer-urls', 'unix://x:1', "Unix sockets are only for a member's clients"],
  ['listen-client-urls', 'http://127.0.0.1:65536', 'the port must be from 0 to 65535'],
  ['listen-client-urls', 'http://[1.2]:1', 'is not an IPv6 address'],
  ['listen-client-urls', 'http://127.0.0.1:2379/path', 'is not of the form http://host:port'],
  ['listen-client-urls', 'http://a:1,', 'is not of the form http://host:port'],
  ['advertise-client-urls', 'http://[::]:2379', 'cannot be dialed'],
  ['advertise-client-urls', 'http://127.0.0.1:0', 'cannot be dialed'],
  ['cors', 'a.example', 'is not an origin such as https://example.com'],
  ['host-whitelist', 'a.example:2379', 'is not a host name: omit the scheme and the port'],
  ['listen-peer-urls', 'nonsense', 'is not of the form http://host:port'],
  ['listen-metrics-urls', 'http://127.0.0.1:2380', 'http://127.0.0.1:2380 is listed twice'],
  ['initial-advertise-peer-urls', 'http://[::]:2380', 'cannot be dialed'],
  ['initial-cluster', 'http://127.0.0.1:2380', 'is not of the form name=http://host:port'],
  ['initial-cluster', 'default=http://127.0.0.1:2380,=http://b:2380', '=http://b:2380 has no name'],
  ['initial-cluster', 'default=https://127.0.0.1:2380', 'must equal what this member advertises'],
  ['initial-cluster', 'other=http://127.0.0.1:2380', 'has no member called "default"'],
  ['initial-cluster', 'default=http://127.0.0.1:9', 'must equal what this member advertises'],
  ['initial-cluster', 'default=http://127.0.0.1:2380,b=http://127.0.0.1:2380', 'is listed twice'],
  ['initial-cluster', 'default=http://127.0.0.1:2380,b=http://c:0', 'cannot be dialed'],
  ['discovery-srv', 'http://example.com', 'must be a DNS domain'],
  ['discovery-srv-name', 'a.b', 'must be up to 40 letters'],
  ['initial-cluster-state', 'old', 'must be new or existing'],
  ['peer-service', 'a b', 'must be the name of a service'],
  ['advertise-client-domain', 'shop.svc', 'needs --peer-service'],
  ['leave-on-scale-down', 'true', 'needs --peer-service'],
  ['confirm-cluster', 'yes', 'must be a cluster ID'],
  ['small-revisions', 'perhaps', 'must be true or false'],
  ['force-new-cluster', 'perhaps', 'must be true or false'],
  ['bootstrap-size', '10', 'must be an integer from 1 to 9'],
  ['bootstrap-start', '-1', 'must be an integer from 0 to 9990'],
  ['peer-client-cert-file', 'cert.pem', 'peer-client-key-file'],
  ['peer-client-key-file', 'key.pem', 'peer-client-cert-file'],
  ['initial-cluster-token', 'a b', 'must be 1 to 128 printable ASCII characters'],
  ['cert-file', 'a.pem', 'key-file: is needed with cert-file'],
  ['key-file', 'a.key', 'cert-file: is needed with key-file'],
  ['trusted-ca-file', 'a\0b', 'must be a path'],
  ['client-cert-auth', 'optional', 'must be true or false'],
  ['client-crl-file', 'a\0b', 'must be a path'],
  ['client-cert-allowed-cn', 'a,', 'must not contain an empty name'],
  ['client-cert-allowed-hostname', ',a', 'must not contain an empty name'],
  ['auto-tls', '2', 'must be true or false'],
  ['peer-cert-file', 'a.pem', 'peer-key-file: is needed with peer-cert-file'],
  ['peer-key-file', 'a.key', 'peer-cert-file: is needed with peer-key-file'],
  ['peer-trusted-ca-file', '/nowhere/ca.pem', '/nowhere/ca.pem: there is no such file'],
  ['peer-client-cert-auth', 'optional', 'must be true or false'],
  ['peer-crl-file', 'a\0b', 'must be a path'],
  ['peer-cert-allowed-cn', 'a,,b', 'must not contain an empty name'],
  ['peer-cert-allowed-hostname', ',', 'must not contain an empty name'],
  ['peer-auto-tls', '2', 'must be true or false'],
  ['self-signed-cert-validity', '0', 'must be an integer from 1 to 100'],
  ['tls-min-version', 'TLS1.1', 'must be TLS1.2 or TLS1.3'],
  ['tls-max-version', 'SSLv3', 'must be TLS1.2 or TLS1.3'],
  ['cipher-suites', 'TLS_ECDHE_RSA_WITH_RC4_128_SHA', 'cipher suite "TLS_ECDHE_RSA_WITH_RC4_128_SHA" is not supported'],
  ['heartbeat-interval', '0', 'must be an integer from 1 to 10000'],
  ['heartbeat-interval', '-100', 'must be an integer from 1 to 10000'],
  ['heartbeat-interval', '1e3', 'must be an integer from 1 to 10000'],
  ['heartbeat-interval', '100 ms', 'must be an integer from 1 to 10000'],
  ['heartbeat-interval', '1h', 'must be an integer from 1 to 10000'],
  ['heartbeat-interval', '1us', 'must be an integer from 1 to 10000'],
  ['heartbeat-interval', '201', 'must be at least 5 heartbeats of 201 ms: 1005 ms'],
  ['election-timeout', '499', 'must be at least 5 heartbeats of 100 ms: 500 ms'],
  ['election-timeout', '50001', 'must be an integer from 5 to 50000'],
  ['snapshot-count', '0', 'must be an integer from 1 to 100000000'],
  ['snapshot-catchup-entries', '-1', 'must be an integer from 0 to 100000000'],
  ['max-request-bytes', '255', 'must be an integer from 256 to 33554432'],
  ['max-request-bytes', '33554433', 'must be an integer from 256 to 33554432'],
  ['max-txn-ops', '0', 'must be an integer from 1 to 65536'],
  ['max-txn-ops', '1.5', 'must be an integer from 1 to 65536'],
  ['watch-progress-interval', '99', 'must be an integer from 100 to 86400000'],
  ['auth-token', 'jwt,sign-method=none', 'sign-method must be one of RS256'],
  ['initial-root-password-file', join(folder, 'missing'), 'does not exist'],
  ['auth-token-ttl', '0', 'must be an integer from 1 to 31536000'],
  ['auto-compaction-mode', 'hourly', 'must be periodic or revision'],
  ['auto-compaction-retention', '-1', 'must be a whole number, or a duration'],
  ['quota-backend-bytes', '2G', 'must be an integer from -9007199254740991 to 9007199254740991'],
  ['quota-backend-bytes', '99999999999999999999', 'must be an integer from -9007199254740991'],
  ['console', 'yes', 'must be auto, off, read-only or on'],
  ['grpc-server', 'node', 'must be builtin or grpc-js'],
  ['log-level', 'trace', 'must be debug, info, warn or error'],
  ['enable-reflection', 'yes', 'must be true or false'],
  ['pressure-compaction', 'yes', 'must be true or false'],
  ['check-invariants', '10', 'must be true or false'],
  ['log-format', 'xml', 'must be auto, json or console'],
  ['log-outputs', 'stderr,', 'must list stderr, stdout or file paths'],
  ['max-learners', '-1', 'must be an integer from 0 to 1000000'],
  ['max-concurrent-streams', '4294967296', 'must be an integer from 0 to 4294967295'],
  ['listen-client-http-urls', 'http://127.0.0.1:2379', 'http://127.0.0.1:2379 is listed twice'],
  ['listen-client-http-urls', 'https://127.0.0.1:7', 'https://127.0.0.1:7 needs a certificate'],
];

describe('invalid server options', () => {
  it('the test table has an invalid value for every option', () => {
    expect(new Set(badValues.map(([flag]) => flag))).toEqual(new Set(optionNames));
  });

  it.each(badValues)('--%s %j is rejected with an explanation', (flag, value, message) => {
    expect(problemsOf([`--${flag}=${value}`]).join('\n')).toContain(message);
  });

  it('all errors are reported together, each with its source, its value and the violated rule', () => {
    const file = fileWith('{"max-txn-ops": -3, "no-such-key": 1}');
    const args = ['--log-level=loud', '--no-such-flag', 'stray', '--data-dir', '--name=x', '--config-file', file];
    expect(problemsOf(args, { QUORATE_SNAPSHOT_COUNT: 'many' })).toEqual([
      '--no-such-flag is unknown: see --help',
      '"stray" is not a flag: this command takes flags only',
      '--data-dir needs a value',
      `${file}:1: no-such-key is unknown: see --help`,
      'QUORATE_SNAPSHOT_COUNT: "many": must be an integer from 1 to 100000000',
      `${file}:1: max-txn-ops: "-3": must be an integer from 1 to 65536`,
      '--log-level: "loud": must be debug, info, warn or error',
    ]);
  });

  it('the same listen URL for clients and peers is rejected, unless its port is 0', () => {
    expect(problemsOf(['--listen-peer-urls=http://127.0.0.1:2379'])[0]).toContain(
      'http://127.0.0.1:2379 is listed twice',
    );
    expect(problemsOf(['--listen-peer-urls=http://127.0.0.1:0', '--listen-client-urls=http://127.0.0.1:0'])).toEqual(
      [],
    );
  });
});

describe('parsing of server flags and environment variables', () => {
  it('trims spaces and quotes, and ignores the case of keywords', () => {
    expect(configOf(['--name=“m1”']).name).toBe('m1');
    expect(configOf(['--log-level= WARN ', "--name='m1'", '--check-invariants=True'])).toMatchObject({
      logLevel: 'warn',
      name: 'm1',
      checkInvariants: true,
    });
    const environment = { QUORATE_NAME: '"m1"', QUORATE_MAX_TXN_OPS: ' 7\r', QUORATE_GRPC_SERVER: 'gRPC-JS' };
    expect(configOf([], environment)).toMatchObject({ name: 'm1', maxTxnOps: 7, grpcServer: 'grpc-js' });
  });

  it("accepts etcd's durations, single-dash flags and log level names", () => {
    expect(
      configOf(['-name', 'm1', '-heartbeat-interval=0.2s', '--election-timeout=30s', '--log-level=panic']),
    ).toMatchObject({ name: 'm1', heartbeatMs: 200, electionTimeoutMs: 30_000, logLevel: 'error' });
  });

  it("accepts etcd's short booleans, and its empty or zero values that select the default", () => {
    const switches = ['1', 't', 'T', '0', 'f', 'F'].map((value) => configOf([`--check-invariants=${value}`]));
    expect(switches.map(({ checkInvariants }) => checkInvariants)).toEqual([true, true, true, false, false, false]);
    const defaults = ['--auto-compaction-retention=', '--auto-compaction-mode=', '--watch-progress-notify-interval=0'];
    expect(configOf(defaults)).toEqual(configOf([]));
    expect(problemsOf(['--data-dir='])).toEqual(['--data-dir: "": must be a path']);
    const file = fileWith('{"experimental-snapshot-catch-up-entries": 7}');
    expect(configOf(['--config-file', file]).snapshotCatchupEntries).toBe(7);
  });

  it('ignores etcd-only flags with a warning, but rejects --discovery and misspelled flags', () => {
    const switches = ['--enable-pprof', '--experimental-memory-mlock', '--unsafe-no-fsync'];
    const others = ['--max-wals', '--experimental-wait-cluster-ready-timeout'];
    const args = [...switches, ...others.flatMap((flag) => [flag, '5']), '--name=m1'];
    expect(loadConfig(args, {})).toMatchObject({
      config: { name: 'm1' },
      warnings: [...switches, ...others].map(
        (flag) => `${flag} is an etcd option that quorate does not support: ignored`,
      ),
    });
    expect(problemsOf(['--discovery=http://127.0.0.1:1/x', '--log-levle=info'])).toEqual([
      '--discovery is not supported: list the members of the cluster in initial-cluster',
      '--log-levle is unknown (did you mean "log-level"?): see --help',
    ]);
  });
});

it('the warning about an ignored etcd option, such as ETCD_WAL_DIR, explains the consequence', () => {
  expect(loadConfig(['--experimental-set-member-localaddr'], { ETCD_WAL_DIR: '/wal' })).toMatchObject({
    warnings: [expect.stringContaining('chooses the source address'), expect.stringContaining('log is in --data-dir')],
  });
});

it('only a single-member cluster may advertise 0.0.0.0', () => {
  const peer = 'http://0.0.0.0:2380';
  const args = ['--advertise-client-urls=http://0.0.0.0:2379', `--initial-advertise-peer-urls=${peer}`];
  expect(loadConfig([...args, `--initial-cluster=default=${peer}`], {})).toMatchObject({
    warnings: [expect.stringContaining('cannot dial http://0.0.0.0:2379'), expect.stringContaining(peer)],
  });
  expect(problemsOf([...args, `--initial-cluster=default=${peer},b=http://b:2380`])).toHaveLength(3);
  expect(problemsOf([...args, '--initial-cluster-state=existing'])).toHaveLength(2);
});

it('--discovery-srv cannot be combined with --initial-cluster or --peer-service', () => {
  const dns = '--discovery-srv=example.com';
  const rule = '--discovery-srv: cannot be combined with';
  expect(problemsOf([dns, '--initial-cluster=default=http://127.0.0.1:2380'])).toEqual([
    `${rule} initial-cluster: both define the initial members`,
  ]);
  expect(problemsOf([dns, '--name=q-0', '--peer-service=q'])).toEqual([
    `${rule} peer-service: both define the initial members`,
  ]);
});

it('refuses the removed option founding-size as a flag, a variable, a file key and in createConfig', () => {
  const unknown = expect.stringContaining('founding-size is unknown');
  expect(problemsOf(['--founding-size=2'])).toEqual([unknown]);
  expect(problemsOf([], { QUORATE_FOUNDING_SIZE: '2' })).toEqual([
    'QUORATE_FOUNDING_SIZE was removed: set QUORATE_BOOTSTRAP_SIZE instead',
  ]);
  expect(problemsOf(['--config-file', fileWith('{"founding-size": 2}')])).toEqual([
    expect.stringMatching(/founding-size.* is unknown/),
  ]);
  expect(() => createConfig({ 'founding-size': 2 } as object)).toThrow('founding-size is unknown');
});

it.each(['auto', 'rocksdb', 'classic-level'])('refuses the removed option storage-engine=%s with advice', (value) => {
  const removed = (source: string) => [expect.stringContaining(`${source} was removed: delete this setting.`)];
  expect(problemsOf([`--storage-engine=${value}`])).toEqual(removed('--storage-engine'));
  expect(problemsOf(['--storage-engine', value])).toEqual(removed('--storage-engine'));
  expect(problemsOf([], { QUORATE_STORAGE_ENGINE: value })).toEqual(removed('QUORATE_STORAGE_ENGINE'));
  expect(problemsOf([], { ETCD_STORAGE_ENGINE: value })).toEqual(removed('ETCD_STORAGE_ENGINE'));
  expect(problemsOf(['--config-file', fileWith(`storage-engine: ${value}`)])).toEqual(removed(':1: storage-engine'));
  expect(() => createConfig({ 'storage-engine': value } as object)).toThrow('storage-engine was removed');
  expect(() => configOf([], { QUORATE_STORAGE_ENGINE: '' })).not.toThrow();
});

describe('the precedence of server options', () => {
  const file = fileWith('{"name": "from-file"}');

  it('is flag, then environment variable, then config file, then default', () => {
    expect(configOf(['--config-file', file, '--name=flag'], { QUORATE_NAME: 'variable' }).name).toBe('flag');
    expect(configOf(['--config-file', file], { QUORATE_NAME: 'variable' }).name).toBe('variable');
    expect(configOf([], { QUORATE_CONFIG_FILE: file }).name).toBe('from-file');
    expect(configOf([]).name).toBe('default');
  });

  it('treats an empty environment variable as unset', () => {
    expect(configOf(['--config-file', file], { QUORATE_NAME: '' }).name).toBe('from-file');
  });
});

describe('--help and --version', () => {
  it('are not read into another word', () => {
    expect(problemsOf(['-Dhttp.port=80'])).toEqual(['-Dhttp.port is unknown: see --help']);
    expect(problemsOf(['--help=false'])).toEqual(['--help takes no value']);
    expect(configOf(['--name', '-host']).name).toBe('-host');
    expect(loadConfig(['-help'], {})).toEqual({ action: 'help' });
  });

  it('take precedence over other flags, even invalid ones', () => {
    expect(loadConfig(['--help', '--nonsense'], {})).toEqual({ action: 'help' });
    expect(loadConfig(['--version'], {})).toEqual({ action: 'version' });
  });
});

it('--initial-cluster of a joining member accepts the unnamed entries that etcdctl member add prints', () => {
  const list = '=http://a:2380,m1=http://127.0.0.1:2380,=http://b:2380';
  const loaded = loadConfig(['--name=m1', `--initial-cluster=${list}`, '--initial-cluster-state=existing'], {});
  const { config } = loaded as Extract<typeof loaded, { config: unknown }>;
  expect(config.initialCluster.flatMap(({ peerUrls }) => peerUrls).sort()).toEqual([
    'http://127.0.0.1:2380',
    'http://a:2380',
    'http://b:2380',
  ]);
});

describe('configuration warnings', () => {
  it('report client-only TLS variables such as QUORATE_CERT, unless QUORATE_ENDPOINTS is also set', () => {
    const files = { QUORATE_CACERT: '/ca', QUORATE_CERT: '/cert', QUORATE_KEY: '/key' };
    expect(loadConfig([], { ...files, QUORATE_ENDPOINTS: 'a:2379' })).toMatchObject({ warnings: [] });
    expect(loadConfig([], files)).toMatchObject({
      warnings: Object.keys(files).map((name) => expect.stringContaining(`${name} is not a known`)),
    });
  });

  it('report exposed plaintext URLs, wildcard URLs, and misspelled or overridden variables', () => {
    const loaded = loadConfig(['--listen-client-urls=http://0.0.0.0:2379'], { QUORATE_NAMES: 'x', QUORATE_PORT: 'y' });
    expect(loaded).toMatchObject({
      warnings: [
        'QUORATE_NAMES is not a known environment variable (did you mean "QUORATE_NAME"?): ignored',
        'http://0.0.0.0:2379 is reachable from other machines over IPv4 and IPv6 without TLS or authentication',
        'clients cannot dial a wildcard listen URL: set advertise-client-urls',
      ],
    });
    expect(loadConfig([], {})).toMatchObject({ warnings: [] });
    // A shell that is set up for quoratectl may also start a member.
    expect(loadConfig([], { QUORATE_ENDPOINTS: 'a:2379', QUORATE_PASSWORD_FILE: '/a' })).toMatchObject({
      warnings: [],
    });
    const environment = {
      ETCD_NAME: 'm1',
      ETCD_DATA_DIR: '/a',
      QUORATE_DATA_DIR: '/b',
      ETCD_UNSUPPORTED_ARCH: 'arm64',
    };
    expect(loadConfig([], environment)).toMatchObject({
      warnings: [expect.stringContaining('overrides ETCD_DATA_DIR'), 'using settings of etcd: ETCD_NAME'],
    });
  });
});

describe('member and cluster IDs', () => {
  const three = 'a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3,a=http://127.0.0.1:4';
  const memberA = ['--name=a', '--initial-advertise-peer-urls=http://127.0.0.1:4,http://127.0.0.1:1'];
  const memberB = ['--name=b', '--initial-advertise-peer-urls=http://127.0.0.1:2'];

  it('are identical on every member, regardless of the order of --initial-cluster', () => {
    const a = configOf([...memberA, `--initial-cluster=${three}`]);
    const b = configOf([...memberB, `--initial-cluster=${three.split(',').reverse().join()}`]);
    expect(a.initialCluster).toEqual(b.initialCluster);
    expect(a.clusterId).toBe(b.clusterId);
    expect(a.memberId).not.toBe(b.memberId);
    expect(a.initialCluster.map(({ id }) => id)).toContain(a.memberId);
    expect(a.initialCluster.map(({ id }) => id)).toContain(b.memberId);
    expect(a.initialCluster.find(({ name }) => name === 'a')?.peerUrls).toHaveLength(2);
  });

  it('never change, because existing data directories store them', () => {
    expect(memberIdOf(['http://b:2', 'http://a:1'], 'token')).toBe(memberIdOf(['http://a:1', 'http://b:2'], 'token'));
    expect(memberIdOf(['http://a:1'], 'token').toString(16)).toBe('f6fa2fa856a26ff3');
    expect(clusterIdOf([2n, 1n]).toString(16)).toBe('8c7654ecfd7b0b62');
    expect(clusterIdOf([1n, 2n])).toBe(clusterIdOf([2n, 1n]));
  });

  it('depend on the cluster token and the peer URL', () => {
    const ids = [memberIdOf(['http://a:1'], 'x'), memberIdOf(['http://a:1'], 'y'), memberIdOf(['http://a:2'], 'x')];
    expect(new Set(ids).size).toBe(3);
  });
});
