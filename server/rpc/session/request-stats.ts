/** Collects the metrics of session requests, by kind of request. */
import type { MethodStats, CallStats } from '../../stats/call-stats.js';
import type { SizedRequest } from './session-frames.js';

type RequestCase = NonNullable<SizedRequest['request']['request']>['$case'];

/** The metric label of each kind of request: its field name in session.proto. */
const KINDS: Readonly<Record<Exclude<RequestCase, 'cancel'>, string>> = {
  read: 'read',
  put: 'put',
  plainPut: 'put',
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
  grantAwait: 'grant_await',
};

export class SessionRequestStats {
  readonly #stats: CallStats;
  readonly #byCase: Readonly<Record<string, MethodStats>>;
  readonly #unknown: MethodStats;
  readonly #waits: MethodStats;

  constructor(stats: CallStats) {
    this.#stats = stats;
    this.#byCase = Object.fromEntries(Object.entries(KINDS).map(([name, kind]) => [name, stats.request(kind)]));
    this.#unknown = stats.request('unknown');
    this.#waits = stats.request(KINDS.grantAwait);
  }

  /** Returns the stats for a kind of request. `name` is undefined for a kind that this release does not know. */
  of(name: RequestCase | undefined): MethodStats {
    return (name === undefined ? undefined : this.#byCase[name]) ?? this.#unknown;
  }

  /** Returns true for `grant_await`, which blocks until a lock is acquired and is left out of the latency metrics. */
  waitsByDesign(methodStats: MethodStats): boolean {
    return methodStats === this.#waits;
  }

  refused(code: string): void {
    this.#stats.refused(code);
  }
}
