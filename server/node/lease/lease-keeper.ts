/**
 * Tracks lease expiry on the leader, for one term. It is created once the leader has applied an entry of its own term,
 * and thus all earlier checkpoints, and is closed when leadership ends. No other member tracks lease time.
 *
 * A lease never expires early, unless its client has requested that for a disconnect (disconnects.ts). A new leader
 * gives each lease its full TTL, or its checkpointed remaining time, counted from now; all renewals by earlier leaders
 * happened before now. A renewal writes nothing to the log. It is acknowledged once a quorum has confirmed this
 * leadership after the renewal arrived, so any successor starts counting later. If the lease has a checkpoint, applied
 * or in flight, the renewal first clears it through the log.
 *
 * A lease does expire. Only the leader proposes expiry, in its own term and never by forwarding, so an expiry entry
 * that survives a leader change precedes all entries of the successor. While a lease's expiry is in flight, its
 * renewals wait for the outcome. After an outage, a lease with an outage grace expires later (outages.ts).
 */
import { assert } from '../../../common/assert.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { ProposeResult } from '../../raft/raft.ts';
import type { LogIndex, Term } from '../../raft/types.ts';
import type { Command, ExpiredLease, LeaseCheckpointCommand, LeaseGranted } from '../../state/model/command.ts';
import type { LeaseView } from '../../state/lease/lease-table.ts';
import type { Applied, LeaseInfo } from '../../state/model/result.ts';
import type { LeaseRequest, LeaseTime } from '../ports.ts';
import { Disconnects, type DisconnectsDeps } from './disconnects.ts';
import { LeaseDeadlines, type TimedLease } from './lease-deadlines.ts';
import { LIMITS } from '../limits.ts';
import type { NodeObserver } from '../node-deps.ts';
import type { Outages } from './outages.ts';

export interface KeeperRequest extends Omit<LeaseRequest, 'number'> {
  answered(time: LeaseTime): void;
  /** Called if this member cannot serve the request as leader. The lease does not count as renewed. */
  refused(): void;
}

export interface KeeperDeps extends DisconnectsDeps {
  readonly leases: LeaseView;
  readonly outages: Outages;
  /** Appends to this member's own log. It never forwards to another leader. */
  readonly propose: (command: Command) => ProposeResult;
  readonly checkpointMs: number;
  /** Lease requests are refused if their ReadIndex took longer than this, because the process may have been paused. */
  readonly staleMs: number;
  readonly observer?: Pick<NodeObserver, 'renewed' | 'expiredByDisconnect'> | undefined;
}

/** The largest `silentMs` that the log can encode. */
const SILENT_MS_MAX = 2 ** 32 - 1;
const NO_LEASE: LeaseTime = { ttlMs: 0, leftMs: 0 };

export class LeaseKeeper {
  readonly term: Term;
  readonly #deps: KeeperDeps;
  readonly #since: number;
  readonly #deadlines = new LeaseDeadlines();
  readonly #disconnects: Disconnects;
  /** The leases that are past their deadline and wait for their clients after an outage. */
  readonly #waiting = new Set<bigint>();
  /** The inherited leases that have no deadline under this leader yet. Undefined once all have one. */
  #untimed: Iterator<LeaseInfo> | undefined;
  /** All lease renewals and TTL queries that have no response yet. */
  readonly #open = new Set<KeeperRequest>();
  /** Lease requests since the last loop iteration. They still need a ReadIndex round to confirm leadership. */
  #arrived: KeeperRequest[] = [];
  /** The expiry command in flight: its log index, its leases, and the renewals that wait for its outcome. */
  #expiry:
    | {
        readonly index: LogIndex;
        readonly taken: readonly TimedLease[];
        readonly disconnected: readonly TimedLease[];
        readonly waiting: Map<bigint, KeeperRequest[]>;
      }
    | undefined;
  /**
   * Renewals, by lease ID, that wait for a log entry to clear the lease's checkpointed remaining TTL. Otherwise a new
   * leader would resume from that checkpoint and expire the lease early. `#clear` is that entry, while in flight.
   */
  readonly #clearing = new Map<bigint, KeeperRequest[]>();
  #clear: { readonly index: LogIndex; readonly ids: readonly bigint[] } | undefined;
  /** The lease checkpoint (a log entry that stores remaining TTLs) in flight: its log index and its lease IDs. */
  #checkpoint: { readonly index: LogIndex; readonly ids: ReadonlySet<bigint> } | undefined;
  #checkpointScan: Iterator<TimedLease> | undefined;
  /** Leases whose checkpoint could not be appended to the log. The next loop iteration retries them first. */
  #checkpointRetries: readonly TimedLease[] = [];
  #nextCheckpointAt: number;

  constructor(deps: KeeperDeps) {
    this.#deps = deps;
    this.term = deps.term;
    this.#disconnects = new Disconnects(deps);
    this.#since = deps.clock.now();
    this.#untimed = deps.leases.all();
    this.#nextCheckpointAt = this.#since + deps.checkpointMs;
  }

  /** Returns a lease's deadline and last renewal, or undefined if the lease does not exist. */
  timed(id: bigint): TimedLease | undefined {
    const lease = this.#deps.leases.get(id);
    return lease === undefined ? undefined : this.#timed(lease);
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /** Whether leases with an outage grace exist, and their clients may be unable to reach the cluster. */
  isInOutage(now: number): boolean {
    return this.#waiting.size > 0 || (this.#deps.leases.withOutageGrace > 0 && this.#deps.outages.isSilent(now));
  }

  submit(request: KeeperRequest): void {
    if (this.#open.size >= LIMITS.leaderLeaseRequestsMax) {
      request.refused();
      return;
    }
    if (request.renew) this.#postponeExpiry(request);
    this.#trackBinding(request);
    this.#open.add(request);
    this.#arrived.push(request);
  }

  /** Rejects all pending requests when leadership ends. */
  close(): void {
    const open = [...this.#open];
    this.#open.clear();
    for (const request of open) request.refused();
  }

  /** Whether `step` has anything to do. */
  hasWork(now: number): boolean {
    return (
      this.#arrived.length > 0 ||
      this.#untimed !== undefined ||
      this.#mayExpire(now) ||
      this.#disconnects.hasWork(now) ||
      (this.#clear === undefined && this.#clearing.size > 0) ||
      (this.#checkpoint === undefined &&
        (this.#checkpointScan !== undefined || this.#checkpointRetries.length > 0 || now >= this.#nextCheckpointAt))
    );
  }

  /** Whether some inherited leases still lack a deadline. Each `step` sets a limited number of deadlines. */
  get isTiming(): boolean {
    return this.#untimed !== undefined;
  }

  /** Does a bounded amount of the pending lease work: deadlines, renewals, expiries and checkpoints. */
  step(now: number): void {
    this.#timeSlice();
    this.#confirmLeadership(now);
    this.#disconnects.step(now);
    this.#proposeExpiry(now);
    this.#proposeClear();
    this.#checkpointIdleLeases(now);
  }

  /** Tracks granted and revoked leases, and completes this leader's expiry and checkpoint proposals. */
  applied(index: LogIndex, command: Command, { outcome }: Applied): void {
    if (!outcome.ok) return;
    // The members report no clients before the first such lease, and that silence is no outage for it.
    if (command.kind === 'leaseGrant' && command.outageGraceMs !== undefined)
      this.#deps.outages.active(this.#deps.clock.now());
    if (command.kind === 'leaseGrant') this.#deadlines.add(command.id, this.#deps.clock.now() + command.ttlMs);
    else if (command.kind === 'leaseRevoke') this.#ended(command.id);
    else if (command.kind === 'leaseExpire' && index === this.#expiry?.index) this.#expiryApplied();
    else if (command.kind === 'leaseCheckpoint' && index === this.#clear?.index) this.#clearApplied(this.#clear.ids);
    else if (command.kind === 'leaseCheckpoint' && index === this.#checkpoint?.index) this.#checkpoint = undefined;
  }

  // Requests

  /** Starts or cancels a grace period as soon as the request arrives, without waiting for a quorum. */
  #trackBinding({ id, renew, binding }: KeeperRequest): void {
    if (binding === undefined || this.#deps.leases.get(id) === undefined) return;
    if (renew) this.#disconnects.renewed(id, binding);
    else this.#disconnects.disconnected(id, binding);
  }

  /**
   * Confirms that this member still leads, with one ReadIndex round for all newly arrived lease requests. A round that
   * started before they arrived could miss a leader change.
   */
  #confirmLeadership(now: number): void {
    const requests = this.#arrived;
    if (requests.length === 0) return;
    this.#arrived = [];
    const refuseAll = (): void => {
      for (const request of requests) this.#refuse(request);
    };
    try {
      this.#deps.read({
        deadline: now + this.#deps.requestTimeoutMs,
        ready: () => {
          // Refuse the requests if confirming leadership took too long, as after a process pause. Another member may
          // lead by now and expire the leases earlier than the responses would promise.
          if (this.#deps.clock.now() - now > this.#deps.staleMs) refuseAll();
          else for (const request of requests) this.#serve(request);
        },
        failed: refuseAll,
      });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      refuseAll();
    }
  }

  /** Serves a request after a quorum has confirmed leadership and all entries committed by then are applied. */
  #serve(request: KeeperRequest): void {
    if (!this.#open.has(request)) return;
    const { id, renew } = request;
    const lease = this.#deps.leases.get(id);
    if (lease === undefined) {
      this.#respond(request, NO_LEASE);
      return;
    }
    const ending = this.#expiry?.waiting.get(id);
    if (!renew) this.#respond(request, { ttlMs: lease.ttlMs, leftMs: ending === undefined ? this.#left(lease) : 0 });
    else if (ending !== undefined) ending.push(request);
    else if (lease.remainingMs > 0 || this.#checkpoint?.ids.has(id) === true || this.#clearing.has(id)) {
      this.#waitForClear(request);
    } else this.#renew(lease, request);
  }

  #waitForClear(request: KeeperRequest): void {
    const waiting = this.#clearing.get(request.id);
    if (waiting === undefined) this.#clearing.set(request.id, [request]);
    else waiting.push(request);
  }

  #renew(lease: LeaseInfo, request: KeeperRequest): void {
    const timed = this.#timed(lease);
    const { caller = '' } = request;
    this.#noteReturn(lease, timed);
    timed.renewedAt = this.#deps.clock.now();
    this.#deps.observer?.renewed(timed.confirmedDeadline - timed.renewedAt, lease.ttlMs);
    timed.deadline = timed.renewedAt + lease.ttlMs;
    timed.confirmedDeadline = timed.deadline;
    // Assign only if the address differs, so that the lease does not retain a new copy of the string from each message.
    if (timed.renewedBy !== caller) timed.renewedBy = caller;
    const epoch = this.#disconnects.renewed(lease.id, request.binding);
    this.#respond(request, { ttlMs: lease.ttlMs, leftMs: lease.ttlMs, epoch });
  }

  #respond(request: KeeperRequest, time: LeaseTime): void {
    if (this.#open.delete(request)) request.answered(time);
  }

  #refuse(request: KeeperRequest): void {
    if (this.#open.delete(request)) request.refused();
  }

  #left(lease: LeaseInfo): number {
    return Math.max(0, this.#timed(lease).confirmedDeadline - this.#deps.clock.now());
  }

  // Deadlines

  #timed(lease: LeaseInfo): TimedLease {
    const timed = this.#deadlines.get(lease.id);
    return timed ?? this.#deadlines.add(lease.id, this.#since + (lease.remainingMs || lease.ttlMs));
  }

  /**
   * Postpones a lease's expiry as soon as a renewal arrives, without waiting for a quorum to confirm that this member
   * still leads. A large log entry can delay that confirmation past the lease's deadline. An expired lease stays
   * expired.
   */
  #postponeExpiry({ id, caller = '' }: KeeperRequest): void {
    const lease = this.#deps.leases.get(id);
    if (lease === undefined) return;
    const timed = this.#timed(lease);
    const now = this.#deps.clock.now();
    if (lease.outageGraceMs !== undefined && isLateAt(now, lease, timed))
      this.#deps.outages.arrivedLate(caller, this.#deps.leases.withOutageGrace, now);
    if (this.#waiting.delete(id) || now < timed.deadline) timed.deadline = now + lease.ttlMs;
  }

  #timeSlice(): void {
    for (let count = 0; this.#untimed !== undefined && count < LIMITS.leaseSlice; count += 1) {
      const next = this.#untimed.next();
      if (next.done === true) this.#untimed = undefined;
      else this.#timed(next.value);
    }
  }

  #ended(id: bigint): void {
    this.#deadlines.remove(id);
    this.#disconnects.forget(id);
    this.#waiting.delete(id);
    for (const waiting of [this.#expiry?.waiting, this.#clearing]) {
      const requests = waiting?.get(id) ?? [];
      waiting?.delete(id);
      for (const request of requests) this.#respond(request, NO_LEASE);
    }
  }

  // Outages

  /** Requeues a due lease and returns true, if an outage may have kept its client from renewing it. */
  #waitForClient(timed: TimedLease, now: number): boolean {
    const lease = this.#deps.leases.get(timed.id);
    if (lease?.outageGraceMs === undefined) return false;
    const due = { ttlMs: lease.ttlMs, deadline: timed.deadline, renewedAt: this.#lastRenewal(lease, timed) };
    const wanted = this.#deps.outages.waitUntil(due, this.#deps.leases.withOutageGrace, now);
    const until = Math.min(wanted, timed.deadline + lease.outageGraceMs);
    if (until <= now || this.#disconnects.due.has(lease.id)) {
      this.#waiting.delete(lease.id);
      return false;
    }
    this.#waiting.add(lease.id);
    // A renewal does not move the heap entry, so the entry must be due by the deadline that a renewal would set.
    this.#deadlines.requeue(timed, Math.min(until, now + lease.ttlMs));
    return true;
  }

  /** Reports a late renewal, unless the previous one was late too: a client that is always late is not returning. */
  #noteReturn(lease: LeaseInfo, timed: TimedLease): void {
    const now = this.#deps.clock.now();
    const isLate = isLateAt(now, lease, timed);
    if (isLate && !timed.wasLate) this.#deps.outages.renewedLate(lease.ttlMs, this.#lastRenewal(lease, timed), now);
    timed.wasLate = isLate;
    this.#waiting.delete(lease.id);
  }

  /** Returns the time of the last renewal or the grant. For an inherited lease, it is the earliest possible time. */
  #lastRenewal({ ttlMs, outageGraceMs = 0 }: LeaseInfo, { confirmedDeadline }: TimedLease): number {
    return confirmedDeadline > this.#since + ttlMs ? confirmedDeadline - ttlMs : this.#since - ttlMs - outageGraceMs;
  }

  // Expiry

  #mayExpire(now: number): boolean {
    return this.#expiry === undefined && (this.#deadlines.mayBeDue(now) || this.#disconnects.due.size > 0);
  }

  /** Proposes the expiry of due leases. One bounded command is in flight at a time, so other work can interleave. */
  #proposeExpiry(now: number): void {
    if (!this.#mayExpire(now)) return;
    const due = this.#deadlines
      .takeDue(now, LIMITS.leasesPerExpiry, LIMITS.leaseSlice)
      .filter((timed) => !this.#waitForClient(timed, now));
    // Spare a lease whose renewal waits for the in-flight entry that clears its checkpoint. Check it again later.
    const spared = new Set(this.#clear?.ids);
    const expired = due.filter(({ id }) => !spared.has(id));
    for (const timed of due) if (spared.has(timed.id)) this.#deadlines.requeue(timed);
    const disconnected = this.#disconnectedLeases(now, LIMITS.leasesPerExpiry - expired.length);
    if (expired.length + disconnected.length === 0) return;
    const leases = [...expired, ...disconnected].map((timed) => this.#expired(timed, now));
    const proposed = this.#deps.propose({ kind: 'leaseExpire', term: this.term, leases });
    if (!proposed.ok) {
      for (const timed of expired) this.#deadlines.requeue(timed);
      return;
    }
    const waiting = new Map(leases.map(({ id }): [bigint, KeeperRequest[]] => [id, []]));
    this.#expiry = { index: proposed.id.index, taken: expired, disconnected, waiting };
  }

  /** Returns up to `max` leases whose grace period is over, but which are not due in the deadline heap. They stay there. */
  #disconnectedLeases(now: number, max: number): readonly TimedLease[] {
    const found: TimedLease[] = [];
    for (const id of this.#disconnects.due.keys()) {
      if (found.length >= max) break;
      const timed = this.timed(id);
      if (timed !== undefined && (timed.deadline > now || this.#waiting.has(id))) found.push(timed);
    }
    return found;
  }

  #expired({ id, deadline }: TimedLease, now: number): ExpiredLease {
    const silentSince = this.#disconnects.due.get(id) ?? deadline - (this.#deps.leases.get(id)?.ttlMs ?? 0);
    return { ...this.#granted(id), silentMs: Math.min(Math.round(now - silentSince), SILENT_MS_MAX) };
  }

  /** Identifies a lease by id and grant index, because the id may be reused before a proposed command is applied. */
  #granted(id: bigint): LeaseGranted {
    const lease = this.#deps.leases.get(id);
    assert(lease !== undefined, 'deadline of a lease that does not exist', { id });
    return { id, grantedIndex: lease.grantedIndex };
  }

  #expiryApplied(): void {
    const { taken = [], disconnected = [], waiting } = this.#expiry ?? {};
    for (const { id, isGone } of disconnected) {
      if (isGone || this.#deps.leases.get(id) !== undefined) continue;
      this.#ended(id);
      this.#deps.observer?.expiredByDisconnect?.();
    }
    for (const timed of taken) {
      if (this.#deps.leases.get(timed.id) === undefined) this.#ended(timed.id);
      // The expiry command hit its size limit before reaching this lease. Queue it for the next command.
      else if (!timed.isGone) this.#deadlines.requeue(timed);
    }
    this.#expiry = undefined;
    for (const requests of waiting?.values() ?? []) for (const request of requests) this.#serve(request);
  }

  // Checkpoints

  #proposeClear(): void {
    if (this.#clear !== undefined || this.#clearing.size === 0) return;
    const ids = [...this.#clearing.keys()].slice(0, LIMITS.leasesPerCheckpoint);
    const index = this.#proposeCheckpoint(ids.map((id) => ({ ...this.#granted(id), remainingMs: 0 })));
    if (index !== undefined) this.#clear = { index, ids };
  }

  #clearApplied(ids: readonly bigint[]): void {
    this.#clear = undefined;
    for (const id of ids) {
      const requests = this.#clearing.get(id) ?? [];
      this.#clearing.delete(id);
      for (const request of requests) this.#serve(request);
    }
  }

  /** Checkpoints the remaining time of long, unrenewed leases, so that a new leader does not restart their TTL. */
  #checkpointIdleLeases(now: number): void {
    if (this.#checkpoint !== undefined) return;
    if (this.#checkpointScan === undefined && now >= this.#nextCheckpointAt) {
      this.#checkpointScan = this.#deadlines.all();
      this.#checkpointRetries = [];
      this.#nextCheckpointAt = now + this.#deps.checkpointMs;
    }
    const checkpoints: LeaseCheckpointCommand['leases'][number][] = [];
    const included: TimedLease[] = [];
    for (const timed of this.#checkpointCandidates()) {
      const remainingMs = this.#remainingToCheckpoint(timed, now);
      if (remainingMs === undefined) continue;
      checkpoints.push({ ...this.#granted(timed.id), remainingMs });
      included.push(timed);
    }
    this.#checkpointRetries = [];
    if (checkpoints.length === 0) return;
    const index = this.#proposeCheckpoint(checkpoints);
    if (index === undefined) this.#checkpointRetries = included;
    else this.#checkpoint = { index, ids: new Set(checkpoints.map(({ id }) => id)) };
  }

  /** Returns the next leases whose remaining TTL may need a checkpoint in the Raft log. */
  #checkpointCandidates(): readonly TimedLease[] {
    const slice = [...this.#checkpointRetries];
    while (this.#checkpointScan !== undefined && slice.length < LIMITS.leasesPerCheckpoint) {
      const next = this.#checkpointScan.next();
      if (next.done === true) this.#checkpointScan = undefined;
      else slice.push(next.value);
    }
    return slice;
  }

  #remainingToCheckpoint({ id, deadline, isGone }: TimedLease, now: number): number | undefined {
    const lease = this.#deps.leases.get(id);
    if (lease === undefined || isGone || this.#clearing.has(id) || this.#expiry?.waiting.has(id) === true)
      return undefined;
    const { checkpointMs } = this.#deps;
    const left = Math.ceil(deadline - now);
    const passed = (lease.remainingMs || lease.ttlMs) - left;
    return lease.ttlMs > checkpointMs && left > 0 && passed >= checkpointMs / 2 ? left : undefined;
  }

  #proposeCheckpoint(leases: LeaseCheckpointCommand['leases']): LogIndex | undefined {
    const proposed = this.#deps.propose({ kind: 'leaseCheckpoint', term: this.term, leases });
    return proposed.ok ? proposed.id.index : undefined;
  }
}

/** The SDK renews after a third of the TTL, so a renewal after half of it is late. */
function isLateAt(now: number, { ttlMs }: LeaseInfo, { confirmedDeadline }: TimedLease): boolean {
  return confirmedDeadline - now < ttlMs / 2;
}
