/** The options of etcd 3.4 to 3.7 that Quorate accepts but does not apply. Each one causes a warning at startup. */

export interface IgnoredOptions {
  /** Boolean flags, which need no value. */
  readonly switches?: string;
  /** Flags that take a value. */
  readonly flags?: string;
  /** Keys that exist only in etcd's config file. */
  readonly keys?: string;
  /** What the member does instead. */
  readonly behavior: string;
}

/** Options that affect neither safety, security nor reachability. Names are separated by white space. */
export const harmlessOptions: readonly IgnoredOptions[] = [
  {
    switches: 'memory-mlock txn-mode-write-with-shared-buffer stop-grpc-service-on-defrag',
    flags: `backend-batch-interval backend-batch-limit backend-bbolt-freelist-type bootstrap-defrag-threshold-megabytes
      compaction-batch-limit compaction-sleep-interval max-snapshots max-wals`,
    behavior: "Tunes etcd's storage, which Quorate does not use",
  },
  { switches: 'unsafe-no-fsync', behavior: 'Writes are always synced to disk' },
  { switches: 'pre-vote strict-reconfig-check', behavior: 'Always enabled' },
  { switches: 'enable-lease-checkpoint enable-lease-checkpoint-persist', behavior: 'Leases are always checkpointed' },
  {
    switches: 'initial-election-tick-advance',
    flags: 'downgrade-check-time raft-read-timeout raft-write-timeout wait-cluster-ready-timeout',
    behavior: 'Quorate uses its own timing',
  },
  {
    switches: 'debug disable-log-sampling',
    flags: `log-package-levels log-rotation-config-json logger metrics warning-apply-duration
      warning-unary-request-duration`,
    behavior: "Tunes etcd's logs or metrics",
  },
  {
    switches: 'enable-distributed-tracing enable-pprof',
    flags: `distributed-tracing-address distributed-tracing-instance-id distributed-tracing-sampling-rate
      distributed-tracing-service-name`,
    behavior: 'A member exports no traces or Go profiles',
  },
  {
    flags: 'client-cert-file client-key-file',
    keys: 'client-transport-security.client-cert-file client-transport-security.client-key-file',
    behavior: 'The JSON gateway calls the services in-process and needs no certificate',
  },
  {
    switches: 'peer-skip-client-san-verification',
    keys: 'client-transport-security.skip-client-san-verification peer-transport-security.skip-client-san-verification',
    behavior:
      'A certificate is never compared with the source address. To restrict peers, set --peer-cert-allowed-hostname',
  },
  {
    switches: 'socket-reuse-address',
    keys: 'socket-options socket-options.reuse-address',
    behavior: 'SO_REUSEADDR is always set',
  },
  {
    flags: 'grpc-keepalive-min-time',
    behavior: 'A client is not disconnected for keepalive pings below this interval',
  },
  {
    switches: 'discovery-insecure-skip-tls-verify discovery-insecure-transport',
    flags: `discovery-cacert discovery-cert discovery-dial-timeout discovery-fallback discovery-keepalive-time
      discovery-keepalive-timeout discovery-key discovery-password discovery-proxy discovery-request-timeout
      discovery-user proxy-dial-timeout proxy-failure-wait proxy-read-timeout proxy-refresh-interval
      proxy-write-timeout`,
    behavior: 'Applies only to the discovery service or the proxy, which are refused',
  },
  { flags: 'v2-deprecation', behavior: 'There is no v2 store' },
  {
    keys: 'client-transport-security peer-transport-security peer-transport-security.peer-client-cert-auth',
    behavior: 'Has no effect in etcd either',
  },
];

/**
 * Options that can affect safety, security or reachability, so their warning includes `behavior`. They are not refused,
 * so that a valid configuration of etcd starts a member.
 */
export const consequentialOptions: readonly IgnoredOptions[] = [
  { flags: 'wal-dir', behavior: 'The Raft log is in --data-dir, which needs the space and the fast disk' },
  {
    switches: 'enable-grpc-gateway',
    behavior: 'The JSON gateway is always served, with the same authentication as gRPC',
  },
  { switches: 'enable-v2', flags: 'enable-v2v3', behavior: 'The v2 API is never served' },
  { flags: 'bcrypt-cost', behavior: 'New passwords are hashed with scrypt, at a fixed cost' },
  {
    switches: 'enable-log-rotation',
    behavior: 'Log files grow until another program, such as logrotate, truncates them',
  },
  {
    flags: 'grpc-keepalive-interval grpc-keepalive-timeout',
    behavior: 'A client is pinged after 30 s of silence, and disconnected 20 s later if it does not respond',
  },
  {
    switches: 'socket-reuse-port',
    keys: 'socket-options.reuse-port',
    behavior: 'A member cannot share its ports with another process',
  },
  {
    switches: 'set-member-localaddr',
    flags: 'local-address',
    behavior: 'The operating system chooses the source address of peer connections',
  },
  {
    switches: 'compact-hash-check-enabled initial-corrupt-check',
    flags: 'compact-hash-check-time corrupt-check-time',
    behavior:
      "The leader always compares the members' state hashes every minute, and a member serves without waiting for that",
  },
  {
    flags: 'feature-gates',
    behavior: 'Hash checks and lease checkpoints are always on. Other gates, such as InitialCorruptCheck, do not exist',
  },
];
