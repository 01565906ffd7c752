/** Metrics for client calls: counts, status codes, latency and traffic. */
import type { MethodStats, CallStats } from '../stats/call-stats.ts';
import type { Traffic } from '../stats/traffic.ts';
import type { MetricSet } from './metric-set.ts';

/** gRPC status names, indexed by code and spelled as in etcd's metrics. */
const CODES = [
  'OK',
  'Canceled',
  'Unknown',
  'InvalidArgument',
  'DeadlineExceeded',
  'NotFound',
  'AlreadyExists',
  'PermissionDenied',
  'ResourceExhausted',
  'FailedPrecondition',
  'Aborted',
  'OutOfRange',
  'Unimplemented',
  'Internal',
  'Unavailable',
  'DataLoss',
  'Unauthenticated',
] as const;

type Code = (typeof CODES)[number];

/**
 * gRPC status codes whose counters are exported even at 0, because a rate alert needs a sample from before the first
 * failure. Exporting every code for every method would double the size of the metrics page.
 */
const ALWAYS_EXPORTED: ReadonlySet<Code> = new Set([
  'OK',
  'Unknown',
  'DeadlineExceeded',
  'ResourceExhausted',
  'FailedPrecondition',
  'Internal',
  'Unavailable',
  'DataLoss',
]);

const STREAMS: ReadonlyMap<string, string> = new Map([
  ['/etcdserverpb.Watch/Watch', 'watch'],
  ['/etcdserverpb.Lease/LeaseKeepAlive', 'lease-keepalive'],
]);

const REASONS: Readonly<Record<string, string>> = {
  TOO_MANY_REQUESTS: 'too_busy',
  SESSION_WINDOW_FULL: 'too_busy',
  REQUEST_TOO_LARGE: 'too_large',
  RESPONSE_TOO_LARGE: 'too_large',
  TOO_MANY_OPS: 'too_large',
  LEASE_TOO_LARGE: 'too_large',
  TOO_MANY_GRANTS: 'too_many',
  TOO_MANY_LEASES: 'too_many',
  TOO_MANY_SESSIONS: 'too_many',
  NO_SPACE: 'no_space',
  PERMISSION_DENIED: 'not_allowed',
  USER_EMPTY: 'not_logged_in',
  INVALID_AUTH_TOKEN: 'not_logged_in',
  AUTHENTICATION_FAILED: 'wrong_password',
  NO_LEADER: 'no_leader',
  STOPPED: 'stopping',
};

export function addCallMetrics(metrics: MetricSet, calls: CallStats, traffic: Traffic): void {
  const byMethod = <T>(read: (stats: MethodStats) => T) =>
    [...calls.methods].map((stats) => [methodLabels(stats), read(stats)] as const);
  metrics.counters('grpc_server_started_total', 'gRPC calls started.', () => byMethod(({ started }) => started));
  metrics.counters('grpc_server_handled_total', 'gRPC calls completed, by status code.', () =>
    [...calls.methods].flatMap((stats) =>
      codesOf(stats).map(([code, count]) => [{ ...methodLabels(stats), grpc_code: code }, count] as const),
    ),
  );
  metrics.counters('grpc_server_msg_received_total', 'gRPC messages received from clients.', () =>
    byMethod((stats) => (stats.type === 'unary' ? stats.started : stats.received)),
  );
  metrics.counters('grpc_server_msg_sent_total', 'gRPC messages sent to clients.', () =>
    byMethod((stats) => (stats.type === 'unary' ? (stats.ended[0] ?? 0) : stats.sent)),
  );
  metrics.histograms(
    'grpc_server_handling_seconds',
    'Latency of unary calls, excluding calls that block by design, such as Lock.',
    () => byMethod(({ durations }) => durations).filter(([, { count }]) => count > 0),
  );
  metrics.counter(
    'etcd_network_client_grpc_received_bytes_total',
    'Bytes received from clients.',
    () => traffic.received,
  );
  metrics.counter('etcd_network_client_grpc_sent_bytes_total', 'Bytes sent to clients.', () => traffic.sent);
  metrics.counters('etcd_server_client_requests_total', 'Client calls, by type: unary or stream.', () => {
    const count = (isUnary: boolean): number =>
      [...calls.methods].reduce((sum, { type, started }) => sum + ((type === 'unary') === isUnary ? started : 0), 0);
    return [
      [{ type: 'unary', client_api_version: 'unknown' }, count(true)],
      [{ type: 'stream', client_api_version: 'unknown' }, count(false)],
    ];
  });
  addSessionRequests(metrics, calls);
  metrics.counters(
    'etcd_network_server_stream_failures_total',
    'Watch and keepalive streams that ended with a server error.',
    () =>
      [...STREAMS].map(
        ([path, api]) => [{ Type: 'send', API: api }, calls.method(path, 'bidi_stream').totals.failed] as const,
      ),
  );
  metrics.counters('quorate_requests_refused_total', 'Requests that this member rejected, by reason.', () => {
    const reasons = new Map(Object.values(REASONS).map((reason) => [reason, 0]));
    for (const [code, count] of calls.refusals) {
      const reason = REASONS[code];
      if (reason !== undefined) reasons.set(reason, (reasons.get(reason) ?? 0) + count);
    }
    return [...reasons].map(([reason, count]) => [{ reason }, count] as const);
  });
}

function addSessionRequests(metrics: MetricSet, calls: CallStats): void {
  metrics.counters(
    'quorate_session_requests_total',
    'Session requests by outcome: done, canceled by the client, refused (client error) or failed (server error).',
    () =>
      [...calls.requests].flatMap(({ name, ended: [done = 0, canceled = 0], totals: { ended, failed } }) => {
        const outcomes = { done, canceled, refused: ended - done - canceled - failed, failed };
        return Object.entries(outcomes).map(([outcome, count]) => [{ op: name, outcome }, count] as const);
      }),
  );
  metrics.histograms(
    'quorate_session_request_seconds',
    'Latency of session requests, excluding those that wait for a grant.',
    () =>
      [...calls.requests]
        .map(({ name, durations }) => [{ op: name }, durations] as const)
        .filter(([, { count }]) => count > 0),
  );
}

function codesOf({ ended }: MethodStats): readonly (readonly [Code, number])[] {
  return CODES.map((code, place) => [code, ended[place] ?? 0] as const).filter(
    ([code, count]) => count > 0 || ALWAYS_EXPORTED.has(code),
  );
}

function methodLabels({ name, type }: MethodStats) {
  const [, service = '', method = ''] = name.split('/');
  return { grpc_type: type, grpc_service: service, grpc_method: method };
}
