/**
 * Counts applied commands. Every member applies the same commands, so cluster-wide events are counted only on the
 * leader. A sum over all members then counts each event once.
 */
import type { Clock } from '../lib/clock.ts';
import { Histogram, exponentialBounds } from '../stats/histogram.ts';
import type { NodeObserver } from '../node/node-deps.ts';
import { lossCause } from '../member/diagnosis/loss-cause.ts';
import type { Command, Stamp } from '../state/model/command.ts';
import type { Applied } from '../state/model/result.ts';
import { WINDOW_REPLIES } from '../state/session/session-limits.ts';
import type { GrantStats } from './grant-stats.ts';

/** etcd's threshold for a slow apply. */
const SLOW_MS = 100;
/** Bucket bounds for values from 0 to 1. */
const SHARES = [0.05, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.95];

/** etcd's operation names for the commands that it also has. */
const ETCD_OPS: Partial<Readonly<Record<Command['kind'], string>>> = {
  put: 'Put',
  deleteRange: 'DeleteRange',
  txn: 'Txn',
  compact: 'Compaction',
  leaseGrant: 'LeaseGrant',
  leaseRevoke: 'LeaseRevoke',
};

export interface AppliedOp {
  readonly op: string;
  readonly success: boolean;
  readonly durations: Histogram;
}

export class ClusterStats implements NodeObserver {
  /** Leases that this member, as the leader, expired because their clients disconnected. */
  disconnectedLeases = 0;
  /** Applied commands by operation. Every member updates this field and the next three, except `leases.renewed`. */
  readonly ops = new Map<string, AppliedOp>();
  slowApplies = 0;
  events = 0;
  readonly leases = { granted: 0, revoked: 0, expired: 0, renewed: 0 };

  /** Ended leases by cause. Only the leader updates this field and the next five. */
  readonly leaseEnds = { expired: 0, revoked: 0 };
  readonly leaseMargins = new Histogram(SHARES);
  readonly fenceRefusals = { guard: 0, proclaim: 0, write: 0 };
  readonly sessionWindows = new Histogram(SHARES);
  repeats = 0;
  promotions = 0;

  readonly #clock: Pick<Clock, 'now'>;
  readonly #grants: GrantStats;
  readonly #leads: () => boolean;
  #begunAt = 0;

  constructor(clock: Pick<Clock, 'now'>, grants: GrantStats, leads: () => boolean) {
    this.#clock = clock;
    this.#grants = grants;
    this.#leads = leads;
  }

  applying(): void {
    this.#begunAt = this.#clock.now();
  }

  applied(command: Command, applied: Applied, stamp: Stamp | undefined): void {
    const now = this.#clock.now();
    const leads = this.#leads();
    if (stamp !== undefined && leads) this.#countWrite(applied, stamp);
    if (applied.isReplay === true) return;
    this.#countTime(command, applied.outcome.ok, now - this.#begunAt);
    this.events += applied.events.length;
    this.#countLeases(applied, leads);
    if (applied.grantNames !== undefined)
      this.#grants.applied(command, lossCause(command, applied, stamp), applied.writes, leads);
    if (leads) this.#countRefusal(command, applied);
    if (leads && command.kind === 'changeMember' && command.change === 'promote') this.promotions += 1;
  }

  renewed(leftMs: number, ttlMs: number): void {
    this.leases.renewed += 1;
    this.leaseMargins.add(Math.max(0, leftMs) / ttlMs);
  }

  expiredByDisconnect(): void {
    this.disconnectedLeases += 1;
  }

  #countTime({ kind }: Command, success: boolean, ms: number): void {
    if (ms >= SLOW_MS) this.slowApplies += 1;
    const key = success ? kind : `${kind} refused`;
    let known = this.ops.get(key);
    if (known === undefined) {
      known = { op: ETCD_OPS[kind] ?? kind, success, durations: new Histogram(exponentialBounds(0.0001, 2, 20)) };
      this.ops.set(key, known);
    }
    known.durations.add(ms / 1000);
  }

  #countWrite({ isReplay }: Applied, { sequence, settled }: Stamp): void {
    if (isReplay === true) this.repeats += 1;
    else this.sessionWindows.add(Math.max(0, sequence - settled) / WINDOW_REPLIES);
  }

  #countLeases({ outcome }: Applied, leads: boolean): void {
    if (!outcome.ok) return;
    const { result } = outcome;
    if (result.kind === 'leaseGrant') this.leases.granted += 1;
    const revoked = result.kind === 'leaseRevoke' ? 1 : 0;
    const expired = result.kind === 'leaseExpire' ? result.expired.length : 0;
    this.leases.revoked += revoked;
    this.leases.expired += expired;
    if (!leads) return;
    this.leaseEnds.revoked += revoked;
    this.leaseEnds.expired += expired;
  }

  /** Counts operations that fencing rejected, because their client no longer held its lock or leadership. */
  #countRefusal(command: Command, { outcome }: Applied): void {
    if (command.kind === 'txn') {
      if (!outcome.ok) {
        if (outcome.code === 'FENCED') this.fenceRefusals.write += 1;
        return;
      }
      const isGuard = command.compares.length > 0 && command.compares.every(({ target }) => target === 'grant');
      if (isGuard && outcome.result.kind === 'txn' && !outcome.result.succeeded) this.fenceRefusals.guard += 1;
    } else if (command.kind === 'grantProclaim' && !outcome.ok && outcome.code === 'GRANT_NOT_FOUND') {
      this.fenceRefusals.proclaim += 1;
    }
  }
}
