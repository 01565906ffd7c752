/** Compares one lease of a run with disconnects against the committed log and the records of its proxy. */
import { leaseIdNumber } from '../../../../client/core/ids.js';
import type { Lease } from '../../../../client/index.js';
import type { LeaseEnding } from '../../checkers/lease-life.js';
import type { KeepaliveProxy, SeenRenewal } from './keepalive-proxy.js';
import type { ProcessArgs } from './recipe-process.js';

/** Bounds on the rate of any clock, against true time. */
const RATE = { min: 0.88, max: 1.12 } as const;

export interface CheckedLeaseArgs extends Pick<ProcessArgs, 'deps' | 'findings' | 'tally'> {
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

  /** A client that saw its bound stream break must not rely on the lease after the grace period, unless it has renewed. */
  checkHeld(): void {
    const graceStartMs = this.#args.deps.clock.now() - this.graceMs / RATE.min;
    const isOver = this.#recent.some(
      ({ hasEpoch, stream }) => hasEpoch && (stream.brokeAtMs ?? Infinity) < graceStartMs,
    );
    if (isOver && this.lease.remainingMs > 0) this.report('held', 'counts as held after its grace period');
  }

  /** A client may give up a live lease before its TTL only after a stream broke. */
  checkLoss(): void {
    const { deps, tally } = this.#args;
    // The response that reveals the end of the grace period or of the TTL has not renewed the lease for the client.
    const isAccepted = ({ isAcknowledged, isIgnored }: SeenRenewal): boolean => isAcknowledged && !isIgnored;
    const recent = this.#since(-2, isAccepted);
    const renewed = recent.filter(isAccepted).length < 2 ? [] : recent;
    if (this.ending !== undefined || deps.clock.now() >= this.#ttlEndMs(renewed) - this.lease.ttlMs / 100) return;
    if (this.graceMs < Infinity && recent.some(({ stream }) => stream.brokeAtMs !== undefined))
      tally.add('leases given up after a disconnect');
    else this.report('lost', 'was given up although no stream broke');
  }

  /** A lease may expire before its TTL only a whole grace period after a close that no acknowledged renewal followed. */
  checkExpiry(): void {
    const { ending } = this;
    const recent = this.#recent;
    if (ending?.cause !== 'expired' || ending.atMs >= this.#ttlEndMs(recent)) return;
    const closedAtMs = Math.min(...recent.map(({ stream }) => stream.closedAtMs ?? Infinity));
    if (ending.atMs >= closedAtMs + this.graceMs / RATE.max) this.#args.tally.add('leases expired by a disconnect');
    else this.report('early', `expired at ${ending.atMs} ms, but its stream was closed at ${closedAtMs} ms`);
  }

  report(check: string, message: string): void {
    this.#args.findings.add(`disconnect-${check}`, `lease ${this.#id} with a grace of ${this.graceMs} ms ${message}`);
  }

  /** The last acknowledged renewal and all later ones. */
  get #recent(): readonly SeenRenewal[] {
    return this.#since(-1, ({ isAcknowledged }) => isAcknowledged);
  }

  /** Returns the renewals from the matching one at `position` on, or all if there is no such renewal. */
  #since(position: number, matches: (renewal: SeenRenewal) => boolean): readonly SeenRenewal[] {
    const all = this.#args.proxy.renewals.filter(({ lease }) => lease === this.#id);
    const first = all.filter(matches).at(position);
    return first === undefined ? all : all.slice(all.indexOf(first));
  }

  #ttlEndMs([first]: readonly SeenRenewal[]): number {
    return (first?.isAcknowledged ? first.sentAtMs : this.#args.requestedAtMs) + this.lease.ttlMs / RATE.max;
  }
}
