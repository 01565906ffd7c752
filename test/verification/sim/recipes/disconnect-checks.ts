/** Compares one lease of a run with disconnects against the committed log and the records of its proxy. */
import { leaseIdNumber } from '../../../../client/core/ids.ts';
import type { Lease } from '../../../../client/index.ts';
import type { LeaseEnding } from '../../checkers/lease-life.ts';
import type { KeepaliveProxy, SeenRenewal } from './keepalive-proxy.ts';
import type { ProcessArgs } from './recipe-process.ts';

/** Bounds on the rate of any clock, against true time. */
const RATE = { min: 0.88, max: 1.12 } as const;

export interface CheckedLeaseArgs extends Pick<ProcessArgs, 'deps' | 'findings' | 'tally' | 'process'> {
  readonly proxy: KeepaliveProxy;
  readonly lease: Lease;
  /** Infinity for a lease without `releaseOnDisconnect`. */
  readonly graceMs: number;
  readonly requestedAtMs: number;
}

export class CheckedLease {
  readonly lease: Lease;
  readonly graceMs: number;
  readonly #args: CheckedLeaseArgs;
  readonly #id: bigint;
  /** The latest end of the lease that the client has reported, on the client's clock. */
  #promisedUntil = -Infinity;
  /** A true time before the newest renewal that the client has accepted. It ignores the streams that it has left. */
  #renewedAfterMs = -Infinity;

  constructor(args: CheckedLeaseArgs) {
    this.#args = args;
    this.lease = args.lease;
    this.graceMs = args.graceMs;
    this.#id = leaseIdNumber(args.lease.id);
  }

  get ending(): LeaseEnding | undefined {
    return this.#args.deps.leaseRecords?.lives.find(({ id }) => id === String(this.#id))?.ended;
  }

  /** A renewal that the client abandoned at an older member can reach the leader late, and then removes the binding. */
  get mayBeUnbound(): boolean {
    return this.#args.proxy.renewals.some(
      ({ lease, stream, isAcknowledged }) => lease === this.#id && stream.isOld && !isAcknowledged,
    );
  }

  /** A client that saw all streams of a binding break must not rely on the lease after the grace period, unless it has renewed. */
  checkHeld(): void {
    const { deps, process } = this.#args;
    const { remainingMs, lapsesInMs, ttlMs, outage } = this.lease;
    if (lapsesInMs <= 0) return;
    this.#promisedUntil = Math.max(this.#promisedUntil, process.clock.now() + lapsesInMs);
    this.#renewedAfterMs = Math.max(this.#renewedAfterMs, deps.clock.now() - (ttlMs - lapsesInMs) / RATE.min);
    // Without an outage grace, a client may miss a one-sided close.
    if (outage !== undefined && remainingMs > 0 && this.ending?.cause === 'expired')
      this.report('held', 'counts as held after its expiry');
    if (bindingEndMs(this.#recent, 'brokeAtMs') + this.graceMs / RATE.min < deps.clock.now())
      this.report('held', 'counts as held after its grace period');
  }

  /** A client may give up a live lease before its TTL only after all streams of a binding broke. */
  checkLoss(): void {
    const { process, tally } = this.#args;
    if (this.ending !== undefined || process.clock.now() + 1 >= this.#promisedUntil) return;
    const recent = this.#renewals.filter(({ sentAtMs }) => sentAtMs >= this.#renewedAfterMs);
    if (bindingEndMs(recent, 'brokeAtMs') < Infinity) tally.add('leases given up after a disconnect');
    else this.report('lost', 'was given up although each binding had an intact stream');
  }

  /** A lease may expire before its TTL only a whole grace period after all streams of a recent binding were closed. */
  checkExpiry(): void {
    const { ending } = this;
    const recent = this.#recent;
    if (ending?.cause !== 'expired' || ending.atMs >= this.#ttlEndMs(recent)) return;
    const closedAtMs = bindingEndMs(recent, 'closedAtMs');
    if (ending.atMs >= closedAtMs + this.graceMs / RATE.max) this.#args.tally.add('leases expired by a disconnect');
    else this.report('early', `expired at ${ending.atMs} ms, but its streams were closed at ${closedAtMs} ms`);
  }

  report(check: string, message: string): void {
    this.#args.findings.add(`disconnect-${check}`, `lease ${this.#id} with a grace of ${this.graceMs} ms ${message}`);
  }

  get #renewals(): readonly SeenRenewal[] {
    return this.#args.proxy.renewals.filter(({ lease }) => lease === this.#id);
  }

  /** The last acknowledged renewal with its copies on other streams, and all later renewals. */
  get #recent(): readonly SeenRenewal[] {
    const all = this.#renewals;
    const last = all.findLast(({ isAcknowledged }) => isAcknowledged);
    if (last === undefined) return all;
    return all.filter(({ sentAtMs, sequence = 0n }) => sentAtMs >= last.sentAtMs && sequence >= (last.sequence ?? 0n));
  }

  #ttlEndMs(recent: readonly SeenRenewal[]): number {
    const renewedAtMs = recent.find(({ isAcknowledged }) => isAcknowledged)?.sentAtMs ?? this.#args.requestedAtMs;
    return renewedAtMs + this.lease.ttlMs / RATE.max;
  }
}

/** Returns the first time at which `event` had happened to all streams that one renewal has bound, or Infinity. */
function bindingEndMs(renewals: readonly SeenRenewal[], event: 'brokeAtMs' | 'closedAtMs'): number {
  const ends = new Map<bigint | undefined, number>();
  for (const { sequence, hasEpoch, stream } of renewals)
    if (hasEpoch) ends.set(sequence, Math.max(ends.get(sequence) ?? 0, stream[event] ?? Infinity));
  return Math.min(...ends.values());
}
