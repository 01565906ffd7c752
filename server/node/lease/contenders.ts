/**
 * Tracks the clients that request the locks of an absent holder (adr/0054). A short or silent client proves too little
 * to end the wait of all leases: it may have bypassed a failed load balancer. It counts only against that holder.
 */
import { REST_ATTEMPT_PREFIX } from '#common/lock-names.js';
import type { GrantView } from '../../state/grant/grant-table.js';
import type { LeaseView } from '../../state/lease/lease-table.js';
import type { Command, Stamp } from '../../state/model/command.js';
import type { Applied } from '../../state/model/result.js';
import { SETTLED_WHEN_CLOSED } from '../../state/session/session-limits.js';

/** Further waiting leases are not tracked, and so wait as if they had no contenders. */
const CONTESTED_LEASES_MAX = 1_024;

export interface ContendersDeps {
  readonly leases: LeaseView;
  readonly grants: Pick<GrantView, 'queue' | 'namesOnLease'>;
}

export interface Contention {
  /** Whether an open HTTP request may be waiting for a lock of the lease. It scans the lease's keys and queues. */
  readonly blocksHttp: () => boolean;
  /** When a contender left cleanly, at least a TTL after the first one. Infinity until then. */
  readonly leftAgainAt: number;
}

interface Contest {
  /** The session of the latest contender. */
  session: number | undefined;
  firstLeftAt: number;
  leftAgainAt: number;
}

export class Contenders {
  readonly #deps: ContendersDeps;
  readonly #waiting: ReadonlySet<bigint>;
  readonly #contests = new Map<bigint, Contest>();

  /** `waiting` contains the leases that are past their TTL. */
  constructor(deps: ContendersDeps, waiting: ReadonlySet<bigint>) {
    this.#deps = deps;
    this.#waiting = waiting;
  }

  /** A contender leaves cleanly by closing its session, which no proxy does for it. A REST request counts at once. */
  applied(command: Command, { outcome }: Applied, stamp: Stamp | undefined, now: number): void {
    if (stamp?.settled === SETTLED_WHEN_CLOSED)
      for (const [id, contest] of this.#contests) if (contest.session === stamp.session) this.#left(id, contest, now);
    if (command.kind !== 'grantAcquire' || !outcome.ok) return;
    if (outcome.result.kind === 'grantAcquire' && outcome.result.token > 0) return;
    for (const { lease } of command.names.flatMap((name) => this.#deps.grants.queue(name)?.granted ?? [])) {
      const contest = lease === command.lease ? undefined : this.#contestOf(lease);
      if (contest === undefined) continue;
      if (isRest(command)) this.#left(lease, contest, now);
      else contest.session = stamp?.session;
    }
  }

  of(id: bigint): Contention {
    return { blocksHttp: () => this.#blocksHttp(id), leftAgainAt: this.#contests.get(id)?.leftAgainAt ?? Infinity };
  }

  forget(id: bigint): void {
    this.#contests.delete(id);
  }

  #contestOf(id: bigint): Contest | undefined {
    if (this.#waiting.has(id) && !this.#contests.has(id) && this.#contests.size < CONTESTED_LEASES_MAX)
      this.#contests.set(id, { session: undefined, firstLeftAt: Infinity, leftAgainAt: Infinity });
    return this.#contests.get(id);
  }

  /** One contender is not enough, because a failed path can work for a moment. */
  #left(id: bigint, contest: Contest, now: number): void {
    const ttlMs = this.#deps.leases.get(id)?.ttlMs ?? Infinity;
    contest.firstLeftAt = Math.min(contest.firstLeftAt, now);
    if (now - contest.firstLeftAt >= ttlMs) contest.leftAgainAt = Math.min(contest.leftAgainAt, now);
  }

  #blocksHttp(id: bigint): boolean {
    const { grants, leases } = this.#deps;
    // The key of an etcd lock or election ends with its lease ID. Its waiters may use the JSON gateway.
    const suffix = `/${id.toString(16)}`;
    if (!leases.everyKey(id, (key) => !key.endsWith(suffix))) return true;
    return grants.namesOnLease(id).some((name) => grants.queue(name)?.waiting.some(isRest) === true);
  }
}

function isRest({ attempt }: { readonly attempt: string }): boolean {
  return attempt.startsWith(REST_ATTEMPT_PREFIX);
}
