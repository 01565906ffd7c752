/**
 * Options of etcd 3.4 to 3.6 that Quorate names differently or lacks, so that it starts with an existing etcd
 * configuration. Most are ignored with a warning. Those that decide which cluster is bootstrapped are rejected.
 */
import type { OptionName } from './config-options.js';

interface Renamed {
  readonly name: OptionName;
  /** Set for durations, which etcd's config file gives as a number of nanoseconds. */
  readonly isDuration?: true;
}

const PROGRESS: Renamed = { name: 'watch-progress-interval', isDuration: true };

export const renamedOptions: Readonly<Record<string, Renamed>> = {
  ...securityOptions('client-transport-security', {
    'cert-file': 'cert-file',
    'key-file': 'key-file',
    'trusted-ca-file': 'trusted-ca-file',
    'client-cert-auth': 'client-cert-auth',
    'allowed-cn': 'client-cert-allowed-cn',
    'allowed-hostname': 'client-cert-allowed-hostname',
    'auto-tls': 'auto-tls',
  }),
  ...securityOptions('peer-transport-security', {
    'cert-file': 'peer-cert-file',
    'key-file': 'peer-key-file',
    'client-cert-file': 'peer-client-cert-file',
    'client-key-file': 'peer-client-key-file',
    'trusted-ca-file': 'peer-trusted-ca-file',
    'client-cert-auth': 'peer-client-cert-auth',
    'allowed-cn': 'peer-cert-allowed-cn',
    'allowed-hostname': 'peer-cert-allowed-hostname',
    'auto-tls': 'peer-auto-tls',
  }),
  'watch-progress-notify-interval': PROGRESS,
  'experimental-watch-progress-notify-interval': PROGRESS,
  'experimental-snapshot-catchup-entries': { name: 'snapshot-catchup-entries' },
  'experimental-snapshot-catch-up-entries': { name: 'snapshot-catchup-entries' },
  'experimental-max-learners': { name: 'max-learners' },
};

/** Maps the keys of one TLS section of etcd's config file to Quorate options. */
function securityOptions(section: string, options: Readonly<Record<string, OptionName>>) {
  return Object.fromEntries(Object.entries(options).map(([key, name]) => [`${section}.${key}`, { name }]));
}

/** These options are rejected, because ignoring one would bootstrap an unintended cluster. */
const discoveryOptions = words(`discovery discovery-config discovery-endpoints discovery-token proxy`);

const switches = words(`compact-hash-check-enabled debug disable-log-sampling
  discovery-insecure-skip-tls-verify discovery-insecure-transport enable-distributed-tracing enable-grpc-gateway
  enable-lease-checkpoint enable-lease-checkpoint-persist enable-log-rotation enable-pprof enable-v2
  initial-corrupt-check initial-election-tick-advance memory-mlock
  peer-skip-client-san-verification pre-vote set-member-localaddr socket-reuse-address socket-reuse-port
  stop-grpc-service-on-defrag strict-reconfig-check txn-mode-write-with-shared-buffer unsafe-no-fsync`);

const others = words(`backend-batch-interval
  backend-batch-limit backend-bbolt-freelist-type bcrypt-cost bootstrap-defrag-threshold-megabytes
  client-cert-file client-key-file
  compact-hash-check-time compaction-batch-limit compaction-sleep-interval corrupt-check-time discovery-cacert
  discovery-cert discovery-dial-timeout discovery-fallback discovery-keepalive-time discovery-keepalive-timeout
  discovery-key discovery-password discovery-proxy discovery-request-timeout discovery-user
  distributed-tracing-address distributed-tracing-instance-id distributed-tracing-sampling-rate
  distributed-tracing-service-name downgrade-check-time enable-v2v3 feature-gates grpc-keepalive-interval
  grpc-keepalive-min-time grpc-keepalive-timeout
  local-address log-package-levels log-rotation-config-json logger
  max-snapshots max-wals metrics
  proxy-dial-timeout proxy-failure-wait proxy-read-timeout proxy-refresh-interval proxy-write-timeout raft-read-timeout
  raft-write-timeout
  v2-deprecation wait-cluster-ready-timeout wal-dir warning-apply-duration warning-unary-request-duration`);

const security = words('client-cert-file client-key-file skip-client-san-verification');

/** Ignored keys that exist only in etcd's config file, by section. */
const sections: Readonly<Record<string, readonly string[]>> = {
  'client-transport-security': security,
  // Older sample files of etcd have `peer-client-cert-auth` here, a key that etcd itself ignores.
  'peer-transport-security': words('skip-client-san-verification peer-client-cert-auth'),
  'socket-options': words('reuse-address reuse-port'),
};

function words(text: string): readonly string[] {
  return text.split(/\s+/);
}

const EXPERIMENTAL = 'experimental-';

/** Every etcd flag that Quorate recognizes, and whether it is a boolean that needs no value. */
export const etcdFlags: readonly (readonly [name: string, isSwitch: boolean])[] = [
  ...Object.keys(renamedOptions).flatMap((name) => (name.includes('.') ? [] : [[name, false] as const])),
  ...[...discoveryOptions, ...others].flatMap((name) => [
    [name, false] as const,
    [EXPERIMENTAL + name, false] as const,
  ]),
  ...switches.flatMap((name) => [[name, true] as const, [EXPERIMENTAL + name, true] as const]),
];

const names: ReadonlySet<string> = new Set([
  ...etcdFlags.map(([name]) => name),
  ...Object.entries(sections).flatMap(([section, below]) => [section, ...below.map((name) => `${section}.${name}`)]),
]);

/** Returns whether an unsupported etcd option is ignored or refused, or undefined if `name` is not an etcd option. */
export function classifyEtcdOption(name: string, value: string | readonly string[]): 'ignored' | 'refused' | undefined {
  if (discoveryOptions.includes(name.split('.')[0] ?? ''))
    return value === 'off' || value === '' ? 'ignored' : 'refused';
  return names.has(name) ? 'ignored' : undefined;
}
