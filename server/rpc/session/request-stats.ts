/** Collects the metrics of session requests, by kind of request. */
import type { Request } from '../../../proto/gen/quorate/v1/session.ts';
import type { MethodStats, CallStats } from '../../stats/call-stats.ts';

type RequestCase = NonNullable<Request['request']>['$case'];

/** The metric label of each kind of request: its field name in session.proto. */
const KINDS: Readonly<Record<Exclude<RequestCase, 'cancel'>, string>> = {
  read: 'read',
  put: 'put',
  deleteRange: 'delete_range',
  txn: 'txn',
  compact: 'compact',
  leaseGrant: 'lease_grant',
  leaseRevoke: 'lease_revoke',
  leaseKeepAlive: 'lease_keep_alive',
  leaseTimeToLive: 'lease_time_to_live',
  void: 'void',
  keepSession: 'keep_session',
  grantAcquire: 'grant_acquire',
  grantRelease: 'grant_release',
  grantProclaim: 'grant_proclaim',
  grantExtend: 'grant_extend',
  grantReleaseOwned: 'grant_release_owned',
  grantAwait: 'grant_await',
};

/** Returns the stats of a kind of request. `name` is undefined for a kind that this release does not know. */
export type RequestStats = (name: RequestCase | undefined) => MethodStats;

export function requestStats(stats: CallStats): RequestStats {
  const byCase = Object.fromEntries(Object.entries(KINDS).map(([name, kind]) => [name, stats.request(kind)]));
  const unknown = stats.request('unknown');
  return (name) => (name === undefined ? undefined : byCase[name]) ?? unknown;
}
