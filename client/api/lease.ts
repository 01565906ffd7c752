import { setMaxListeners } from 'node:events';
import { checkObject } from '../core/argument-types.ts';
import type { DisconnectOptions } from '../core/disconnect-options.ts';
import { describeTimeouts, type FailureSource, withLastFailure } from '../calls/timeout-errors.ts';
import { nextSerial, withOrigin } from '../core/error-origin.ts';
import type { LeaseId, Revision } from '../core/ids.ts';
import { checkTtl } from '../core/durations.ts';
import { CALL_OPTIONS, checkOptions, usableOptions } from '../core/option-names.ts';
import { elapsedAtMost, type LeaseState, type Moment, momentOf, takeoverMsOf } from '../core/lease-deadline.ts';
import { RenewalGaps } from '../core/renewal-gaps.ts';
import { leaseTermsOf } from '../core/lease-terms.ts';
import { assertNotLost, inGrace, type OutageOptions, renewedLate } from '../core/outage-options.ts';
import { QuorateError } from '../core/quorate-error.ts';
import type { CallOptions, ClientState } from '../calls/caller.ts';
import type { HeldLease } from '../calls/stream/kept-lease.ts';
import type { Keeper } from '../calls/stream/lease-keeper.ts';
import { timeLeft, waitAtMost, withTimeout } from '../calls/waiting.ts';
import { warnOnce, type LoggerDeps } from '../lib/logger.ts';
import { onAbort } from '../lib/on-abort.ts';
import { printAsJson, printedBytes, withJson } from '../lib/printing.ts';
import { type Granted, leaseGrant, type LeaseInfo, leaseRevoke, leaseTimeToLive } from '../wire/lease-wire.ts';
import type { LeaseEvent } from './lease-event.ts';
import { type EndedLease, LeaseLocks, LeaseRevoker, type RevokerDeps } from './lease-revoker.ts';
import { type GraceTerms, OutageGrace } from './outage-grace.ts';

/** Options of {@link Leases.grant}. */
export interface LeaseGrantOptions extends CallOptions, DisconnectOptions, OutageOptions {
  /** How long the lease lives without a keepalive, in milliseconds: at least 1,000. The cluster counts in whole seconds. */
  readonly ttl: number;
}

/** Adds a `PooledLease` to the options of `grant`. Recipes call that public method, because an application may wrap or stub it. */
export const POOLED = Symbol('pooled lease');

/** The pool's part of a request for a lease. */
export interface PooledLease {
  /** The lease ID that the client has chosen. */
  readonly id: LeaseId | undefined;
  /** Reports whether the lease holds nothing, so that its loss needs no warning. */
  isUnused(): boolean;
}

/** The longest time that `grant` waits for a lease to be bound to its connection. Binding then continues in the background. */
const BINDING_WAIT_MS_MAX = 1_000;
const GRANT_OPTIONS = { ttl: true, releaseOnDisconnect: true, outageGrace: true, ...CALL_OPTIONS } as const;
const UNBOUND_WARNING =
  'releaseOnDisconnect has no effect, so the TTL applies: the server is etcd, ' +
  'the member runs in this process, or it has reached its limit of such leases';
const UNBOUND_IN_GRACE_WARNING =
  'releaseOnDisconnect has no effect, so only outageGrace applies: the server is etcd, ' +
  'the member runs in this process, or it has reached its limit of such leases';
const SHORT_GRACE_WARNING =
  'the outageGrace of a lease with releaseOnDisconnect is shorter than its ttl. It starts about 1 s after the last renewal, ' +
  'so the lease survives shorter pauses and outages than without the option';
const NO_OUTAGE_GRACE_WARNING =
  'outageGrace applies only in this client: the server is etcd, so the leader does not wait for clients after an outage';

const NOT_RECONNECTED = 'the connection broke, and was not restored within the grace period of releaseOnDisconnect';

export interface LeaseDeps extends LoggerDeps, RevokerDeps, FailureSource {
  /** The client's default call timeout. */
  readonly timeoutMs: number;
  readonly leaseKeeper: Keeper;
  readonly onLeaseEvent: (event: LeaseEvent, isUnused?: boolean) => void;
  readonly state: () => ClientState;
}

export interface LeaseArgs {
  readonly deps: Omit<LeaseDeps, 'leaseKeeper' | 'onLeaseEvent'> & {
    readonly leaseKeeper: Pick<Keeper, 'verify' | 'release'>;
  };
  readonly revoker: Pick<LeaseRevoker, 'revoke' | 'giveUp'>;
  readonly kept: HeldLease;
  readonly revision: Revision;
  readonly reconnectMs: number | undefined;
  readonly outage: GraceTerms | undefined;
}

/** A lease that the client keeps alive until it is revoked or lost, or the client closes. */
export class Lease implements AsyncDisposable {
  static {
    describeTimeouts(this, 'lease', { revoke: 0 }, (self) => self.#args.deps);
  }

  readonly id: LeaseId;
  /** The store revision at which the lease was granted. */
  readonly revision: Revision;
  readonly #args: LeaseArgs;
  readonly #kept: HeldLease;
  readonly #locks = new LeaseLocks();
  readonly #ended = new AbortController();
  #end: (EndedLease & { readonly cause: string }) | undefined;
  /** A moment before the latest successful renewal was sent. */
  #renewedAt: Moment;
  /** How the keeper has lost the lease: `early` is before its deadline, so the cluster has removed it. */
  #loss: 'early' | 'onTime' | undefined;
  #wasLostInOutage = false;
  #hasExpiredConnected = false;
  readonly #serial = nextSerial();
  readonly #renewalGaps: RenewalGaps;
  /** When the first call of `giveUp` ended. */
  #givenUpAt: number | undefined;
  /** The number of finished callbacks whose work is not recorded yet. */
  #unrecorded = 0;
  #recorded: PromiseWithResolvers<void> | undefined;
  readonly #outage: OutageGrace | undefined;
  /** Resolves when the state may have changed. Set only while `whenDecided` waits. */
  #changed: PromiseWithResolvers<void> | undefined;

  /** @internal */
  constructor(args: LeaseArgs) {
    this.#args = args;
    this.#kept = args.kept;
    this.id = args.kept.id;
    this.revision = args.revision;
    this.#renewedAt = this.#renewalMoment();
    this.#renewalGaps = new RenewalGaps(args.deps, args.kept, this.#renewedAt.now);
    this.#outage = args.outage && new OutageGrace(args.deps, args.kept, args.outage, this.signal);
    // Many tasks may share a lease, so Node's listener leak warning would be a false alarm.
    setMaxListeners(0, this.signal);
  }

  /** Aborts with LEASE_LOST when the lease ends. A blocked event loop delays it: see {@link Lease.assertAlive}. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** The TTL that the cluster granted, which can differ from the requested one. */
  get ttlMs(): number {
    return this.#kept.ttlMs;
  }

  /** How much longer the lease is guaranteed to live without another keepalive; 0 if it is lost or at risk. */
  get remainingMs(): number {
    return Math.min(this.#kept.confirmedMs, this.lapsesInMs);
  }

  /** @internal The time until the TTL or the grace period of a disconnect ends; 0 until a lapse is confirmed. */
  get lapsesInMs(): number {
    const { remainingMs } = this.#kept;
    return this.#ended.signal.aborted || this.#outage?.isConfirmed === false ? 0 : remainingMs;
  }

  /** @internal Undefined without `outageGrace`. */
  get outage(): OutageGrace | undefined {
    return this.#outage;
  }

  /** @internal Whether the lease has `outageGrace` and is at risk. */
  get isInGrace(): boolean {
    return this.#outage !== undefined && this.state === 'atRisk';
  }

  /** @internal Like `isInGrace`, but false if only a late renewal has put the lease at risk. */
  get isLapsed(): boolean {
    return this.isInGrace && this.lapsesInMs === 0;
  }

  /** @internal How many renewals have succeeded only after the TTL or the grace period of a disconnect. */
  get lapses(): number {
    return this.#kept.lapses;
  }

  /** @internal Whether the lease has been in its outage grace since it had this number of `lapses`. */
  hasLapsedSince(lapses: number): boolean {
    return this.#outage !== undefined && (this.isInGrace || this.lapses !== lapses);
  }

  /** @internal The grace period of `releaseOnDisconnect`, or undefined without that option. */
  get graceMs(): number | undefined {
    return this.#args.reconnectMs;
  }

  /** @internal */
  get locks(): LeaseLocks {
    return this.#locks;
  }

  /** @internal Why the lease has ended, for error messages. */
  get endCause(): string {
    return this.#end?.cause ?? 'it has expired';
  }

  /** @internal Whether the lease has ended by `revoke` or `close`. */
  get wasEndedByClient(): boolean {
    return this.#end !== undefined && this.#loss === undefined;
  }

  /** @internal Whether the lease has ended while the cluster was unreachable. The cluster may still have it. */
  get wasLostInOutage(): boolean {
    return this.#wasLostInOutage;
  }

  /** @internal */
  get renewalGaps(): RenewalGaps {
    return this.#renewalGaps;
  }

  /** @internal Whether the cluster responded to `giveUp` at least `ms` ago. */
  hasBeenGivenUpFor(ms: number): boolean {
    return this.#givenUpAt !== undefined && this.#args.deps.clock.now() - this.#givenUpAt >= ms;
  }

  /** @internal Whether the grace period of a disconnect has started, and no renewal has succeeded since. */
  get isDisconnected(): boolean {
    return this.#kept.isDisconnected;
  }

  /** The current state, computed from the clock on each access. */
  get state(): LeaseState {
    const state = this.#ended.signal.aborted ? 'lost' : this.#kept.state;
    return state === 'held' && this.#outage?.isConfirmed === false ? 'atRisk' : state;
  }

  /**
   * Throws unless the lease is certainly alive now. It reads the clock, so it is correct even when a blocked event loop
   * has delayed `signal`. Throws LEASE_LOST, or LEASE_AT_RISK in the state `atRisk`.
   */
  assertAlive(): void {
    const { state } = this;
    if (state === 'held') return;
    if (state === 'lost') throw this.#lossError();
    if (this.#outage !== undefined) throw this.isLapsed ? inGrace(this.id) : renewedLate(this.id);
    this.#args.deps.leaseKeeper.verify(this.#kept);
    throw new QuorateError('LEASE_AT_RISK', { detail: `lease ${this.id}` });
  }

  /** @internal Implements the function `whenHeld`. */
  whenHeld(options: CallOptions = {}): Promise<void> {
    return this.whenDecided(options, () => this.assertAlive());
  }

  /** @internal Waits until the lease is held or lost, and calls `check` at that moment. */
  async whenDecided(options: CallOptions = {}, check?: () => void): Promise<void> {
    const { deps } = this.#args;
    checkOptions('whenHeld', options, CALL_OPTIONS);
    const left = timeLeft(deps.clock, options);
    while (this.state === 'atRisk') {
      this.#changed ??= Promise.withResolvers();
      const detail = `the cluster has not confirmed lease ${this.id}`;
      await withTimeout(deps.clock, left(), this.#changed.promise, detail).catch((error: unknown) => {
        throw withLastFailure(error, deps);
      });
    }
    check?.();
  }

  /**
   * Revokes the lease, which deletes its keys and frees its locks. A lock with a `lockDelay` that was not released stays
   * unavailable for that delay. Also resolves if the lease has already ended.
   */
  async revoke(options: CallOptions = {}): Promise<void> {
    const usable = usableOptions(this.#args.deps.logger, 'lease.revoke', options, CALL_OPTIONS);
    await this.#args.revoker.revoke(this.end('it was revoked'), usable);
  }

  /**
   * @internal Returns a function that reports whether the lease is certainly alive now, by what the client knows when
   * the function is called. With `releaseOnDisconnect`, the connection may have broken unnoticed after the last renewal.
   */
  proveAlive(): () => boolean {
    const { reconnectMs, deps } = this.#args;
    const isHeld = this.state === 'held';
    if (reconnectMs === undefined) return () => isHeld && this.#loss !== 'early';
    const at = momentOf(deps.clock);
    return () => isHeld && this.#loss !== 'early' && elapsedAtMost(this.#renewedAt, at) < reconnectMs;
  }

  /** @internal Renews a lease with `releaseOnDisconnect` early, so that `proveAlive` keeps succeeding. */
  refreshProof(): void {
    const { reconnectMs, deps } = this.#args;
    if (reconnectMs === undefined) return;
    const sinceRenewalMs = deps.clock.now() - this.#renewedAt.now;
    if (sinceRenewalMs > reconnectMs / 2) deps.leaseKeeper.verify(this.#kept);
  }

  /** @internal */
  onRenewed(): void {
    this.#renewedAt = this.#renewalMoment();
    this.#renewalGaps.onRenewed(this.#renewedAt.now);
    this.#wake();
    void this.#outage?.confirm(() => {
      if (this.state === 'held') this.#args.deps.logger.info(`lease ${this.id} is held again after an outage`);
      this.#wake();
    });
  }

  /** @internal Ends a lease that its keeper has lost. Applications listen to `signal`. */
  onLost(): void {
    const { deps, reconnectMs, outage } = this.#args;
    const deadlineMs = Math.min(this.ttlMs, takeoverMsOf(reconnectMs, outage?.ms) + (outage?.ms ?? 0));
    this.#loss = elapsedAtMost(this.#renewedAt, momentOf(deps.clock)) < deadlineMs ? 'early' : 'onTime';
    const isConnected = !this.isDisconnected && deps.state() === 'connected';
    this.#wasLostInOutage = this.#loss === 'onTime' || !isConnected;
    this.#hasExpiredConnected = this.#loss === 'onTime' && isConnected;
    this.end(this.isDisconnected ? NOT_RECONNECTED : 'it was not renewed in time, or the cluster has removed it');
  }

  /** @internal Whether the lease was lost to an outage or another client, and not behind a blocked event loop. */
  get wasCutOff(): boolean {
    return this.#loss !== undefined && !this.#hasExpiredConnected;
  }

  /** @internal Makes `giveUp` wait until finished work is recorded. Call the returned function once, afterward. */
  postponeRevocation(): () => void {
    this.#unrecorded += 1;
    return () => {
      this.#unrecorded -= 1;
      if (this.#unrecorded > 0) return;
      this.#recorded?.resolve();
      this.#recorded = undefined;
    };
  }

  /** @internal Resolves when the work that an outage has left unrecorded is recorded. Undefined if there is none. */
  get recording(): Promise<void> | undefined {
    return this.#wasLostInOutage && this.#unrecorded > 0
      ? (this.#recorded ??= Promise.withResolvers()).promise
      : undefined;
  }

  /**
   * @internal Like `revoke`, but retries until the cluster responds or the client closes. Never rejects.
   * Applications call `revoke`.
   */
  async giveUp(): Promise<void> {
    // A worker that stops during an outage must still record its finished work.
    if (this.#end === undefined && this.#unrecorded > 0)
      this.#wasLostInOutage = this.#args.deps.state() !== 'connected';
    await this.#args.revoker.giveUp(this.end('it was revoked'), this.recording);
    this.#givenUpAt ??= this.#args.deps.clock.now();
  }

  /**
   * @internal Revokes a lease without locks and keys while the client closes. If that fails, the lease expires.
   * Applications call `revoke`.
   */
  discard(): void {
    const request = { ...leaseRevoke(this.end('the client was closed').id), isOptional: true };
    this.#args.deps.caller.call(request, {}).catch(() => undefined);
  }

  /** @internal Stops the keepalives and aborts `signal`, without a request. Idempotent. Applications call `revoke`. */
  end(cause: string): EndedLease {
    if (this.#end !== undefined) return this.#end;
    const { leaseKeeper, clock } = this.#args.deps;
    // The locks leave the lease when `signal` aborts, so their delays are recorded first.
    this.#end = { ...this.#locks.toEnded(this.id, clock.now()), expiresAt: clock.now() + this.lapsesInMs, cause };
    if (this.#loss !== undefined)
      this.#end = { ...this.#end, lost: true, ...(this.#hasExpiredConnected && { blocked: true }) };
    leaseKeeper.release(this.#kept);
    this.#ended.abort(this.#lossError());
    this.#wake();
    return this.#end;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }

  toJSON(): object {
    const { id, state, ttlMs, remainingMs, revision } = this;
    return { id, state, ttlMs, remainingMs, revision };
  }

  static {
    printAsJson(Lease);
  }

  #lossError(): QuorateError {
    const error = new QuorateError('LEASE_LOST', { detail: `lease ${this.id} has ended: ${this.endCause}` });
    return this.wasEndedByClient ? error : withOrigin(error, { kind: 'loss', serial: this.#serial });
  }

  #wake(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }

  #renewalMoment(): Moment {
    const { now, wall } = momentOf(this.#args.deps.clock);
    const ageMs = this.ttlMs - this.#kept.remainingMs;
    return { now: now - ageMs, wall: wall - ageMs };
  }
}

/** Grants, revokes and inspects leases. */
export class Leases {
  static {
    describeTimeouts(this, 'lease', { grant: 0, revoke: 1, timeToLive: 1 }, (self) => self.#deps);
  }

  readonly #revoker: LeaseRevoker;
  readonly #keeper: Keeper;
  readonly #deps: LeaseDeps;
  readonly #onEvent: LeaseDeps['onLeaseEvent'];
  readonly #held = new Map<LeaseId, Lease>();
  /** The chosen IDs of the grants in flight. These leases may already have a lock. */
  readonly #requested = new Set<LeaseId>();
  #isClosed = false;
  #marginMsMin = Infinity;

  /** @internal */
  constructor(deps: LeaseDeps) {
    this.#revoker = new LeaseRevoker(deps);
    this.#keeper = deps.leaseKeeper;
    this.#deps = deps;
    this.#onEvent = deps.onLeaseEvent;
  }

  /**
   * Grants a lease and keeps it alive in the background. Rejects with LEASE_LOST if the response took the whole TTL.
   * With both `releaseOnDisconnect` and `outageGrace`, it also rejects if the response took longer than that grace period.
   *
   * @example
   * ```ts
   * const lease = await client.lease.grant({ ttl: 10_000 });
   * await client.kv.put('workers/1', 'up', { lease });
   * ```
   */
  async grant(settings: LeaseGrantOptions): Promise<Lease> {
    checkObject('client.lease.grant takes options such as { ttl: 10_000 }', settings);
    checkOptions('client.lease.grant', settings, GRANT_OPTIONS);
    const { ttl, releaseOnDisconnect, outageGrace, ...options } = settings;
    checkTtl('ttl', ttl);
    const { reconnectMs, outageGraceMs } = leaseTermsOf({ ttl, releaseOnDisconnect, outageGrace });
    const pooled = (settings as { [POOLED]?: PooledLease })[POOLED];
    if (reconnectMs !== undefined && (outageGraceMs ?? Infinity) < ttl)
      warnOnce(this.#deps.logger, SHORT_GRACE_WARNING, SHORT_GRACE_WARNING);
    // Count the TTL from before the request is first sent: even if it is retried, the first one may have been applied.
    const sent = momentOf(this.#deps.clock);
    const granted = {
      ...(await this.#request(ttl, outageGraceMs, pooled?.id, options)),
      sent,
      reconnectMs,
      outageGraceMs,
    };
    const { id, ttlMs, revision } = granted;
    this.#requested.delete(id);
    // The client was closed during the request. It would neither renew nor revoke the new lease, so fail the call.
    if (this.#isClosed) throw new QuorateError('CLOSED', { outcome: 'applied' });
    const outage = outageGraceMs === undefined ? undefined : { ms: outageGraceMs, isStored: granted.hasOutageGrace };
    if (outage?.isStored === false) warnOnce(this.#deps.logger, NO_OUTAGE_GRACE_WARNING, NO_OUTAGE_GRACE_WARNING);
    const bound = Promise.withResolvers<void>();
    const report = (event: LeaseEvent): void => this.#onEvent(event, pooled?.isUnused());
    const atRisk = { kind: 'leaseAtRisk', lease: id, ...(outageGraceMs && { outageGraceMs }) } as const;
    const unboundWarning = outage === undefined ? UNBOUND_WARNING : UNBOUND_IN_GRACE_WARNING;
    const kept: HeldLease = this.#keeper.keep(granted, {
      onBinding: (isBound) => {
        if (!isBound) warnOnce(this.#deps.logger, unboundWarning, unboundWarning);
        bound.resolve();
      },
      onDisconnected: () => report({ ...atRisk, remainingMs: kept.remainingMs, isDisconnected: true }),
      onRenewed: (marginMs) => {
        lease.onRenewed();
        this.#onRenewed(kept, marginMs);
      },
      onRisk: (remainingMs) => report({ ...atRisk, remainingMs }),
      onLost: () => {
        report({ kind: 'leaseLost', lease: id });
        const hasLocks = !lease.locks.isEmpty;
        lease.onLost();
        // After an outage, the cluster would keep the lost locks for another TTL.
        if (hasLocks) void lease.giveUp();
      },
    });
    const lease: Lease = new Lease({ deps: this.#deps, revoker: this.#revoker, kept, revision, reconnectMs, outage });
    this.#held.set(id, lease);
    onAbort(lease.signal, () => {
      this.#held.delete(id);
      bound.resolve();
    });
    this.#onEvent({ kind: 'leaseGranted', lease: id, ttlMs, requestedMs: ttl });
    if (reconnectMs !== undefined) {
      // Without this wait, a process that dies right after it has acquired a lock would keep the lock for the whole TTL.
      const { clock } = this.#deps;
      const leftMs = Math.max(0, sent.now + (options.timeout ?? Infinity) - clock.now());
      await waitAtMost(clock, Math.min(BINDING_WAIT_MS_MAX, leftMs), bound.promise, options.signal);
      if (this.#isClosed) throw new QuorateError('CLOSED', { outcome: 'applied' });
    }
    try {
      if (reconnectMs !== undefined && options.signal?.aborted === true)
        throw new QuorateError('CANCELED', { outcome: 'applied', cause: options.signal.reason });
      // The lease may have expired while the response was on its way.
      if (lease.isLapsed) lease.end('it expired before the response arrived');
      assertNotLost({ assertHeld: () => lease.assertAlive() });
    } catch (error) {
      // Revoke the lease here: this call throws, so the caller never receives the lease and cannot revoke it.
      void lease.giveUp();
      throw error;
    }
    return lease;
  }

  /** Revokes any lease by its ID, which deletes its keys. Also resolves if the lease does not exist. */
  async revoke(id: LeaseId, options: CallOptions = {}): Promise<void> {
    const usable = usableOptions(this.#deps.logger, 'client.lease.revoke', options, CALL_OPTIONS);
    const held = this.#held.get(id);
    if (held?.locks.mayDelay === true) return held.revoke(usable);
    const ended = this.#revoker.find(id);
    if (ended !== undefined) return this.#revoker.revoke(ended, usable);
    await this.#revoker.revokeNow(id, usable, { forced: true });
  }

  /** Returns the remaining time of any lease by its ID and, with `keys: true`, its attached keys. */
  async timeToLive(id: LeaseId, options: { readonly keys?: boolean } & CallOptions = {}): Promise<LeaseInfo> {
    checkOptions('client.lease.timeToLive', options, { keys: true, ...CALL_OPTIONS });
    const { caller, requests } = this.#deps;
    const info = await caller.call(leaseTimeToLive(requests.namespace, id, options.keys ?? false), options);
    return withJson(info, () => ({ ...info, keys: info.keys.map(printedBytes) }));
  }

  /** @internal The least remaining time of any lease when a keepalive response arrived. Infinity before the first. */
  get marginMsMin(): number {
    return this.#marginMsMin;
  }

  /** @internal */
  get count(): number {
    return this.#held.size;
  }

  /** @internal Revokes all leases, ignoring failures, and stops the keepalives. Closes the caller after the last request. */
  async revokeAll(timeoutMs: number, closeCaller: () => Promise<void>, isPatient = false): Promise<void> {
    this.#isClosed = true;
    const pending = this.#revoker.close();
    const held = [...this.#held.values()].map((lease) => lease.end('the client was closed'));
    const requested = [...this.#requested].map((id) => ({ id, revocableAt: -Infinity, undelayed: [] }));
    const { clock } = this.#deps;
    // During an outage, leases that have expired or never arrived must not delay `close`.
    const unexpired = pending.filter(({ expiresAt = 0 }) => isPatient && expiresAt > clock.now());
    const ended = [...(this.#deps.state() === 'connected' ? [...pending, ...requested] : unexpired), ...held];
    const revoking = Promise.allSettled(ended.map((lease) => this.#revoker.revoke(lease, { timeout: timeoutMs })));
    await Promise.all([revoking.then(() => this.#keeper.close()), closeCaller()]);
  }

  #request(
    ttl: number,
    outageGraceMs: number | undefined,
    id: LeaseId | undefined,
    options: CallOptions,
  ): Promise<Granted> {
    const response = this.#deps.caller.call(leaseGrant(ttl, id, outageGraceMs), options);
    if (id === undefined) return response;
    this.#requested.add(id);
    response.catch(() => this.#requested.delete(id));
    return response;
  }

  #onRenewed({ id, confirmedMs }: HeldLease, marginMs: number): void {
    this.#marginMsMin = Math.min(this.#marginMsMin, marginMs);
    this.#onEvent({ kind: 'leaseRenewed', lease: id, remainingMs: confirmedMs });
  }
}
