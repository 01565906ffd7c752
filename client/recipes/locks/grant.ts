import type { LoggerDeps } from '../../lib/logger.ts';
import type { Lease } from '../../api/lease.ts';
import { withDrift } from '../../api/lease-revoker.ts';
import { Op } from '../../api/txn.ts';
import type { ReleaseOutcome } from '../../api/txn-releases.ts';
import { whenHeld } from '../../api/when-held.ts';
import type { Caller, CallOptions } from '../../calls/caller.ts';
import { pause, waitAtMost, withTimeout } from '../../calls/waiting.ts';
import type { OwnershipEvent } from '../../core/callback-fate.ts';
import { nextSerial, originOf, withOrigin } from '../../core/error-origin.ts';
import { type Fate, type FateEvent, transition } from '../../core/grant-fate.ts';
import { describeWaits } from '../../calls/timeout-errors.ts';
import { defineHolder } from '../../core/holder.ts';
import { stillHeld } from '../../core/lock-loss.ts';
import { CALL_OPTIONS, checkOptions, usableOptions } from '../../core/option-names.ts';
import { assertNotLost } from '../../core/outage-options.ts';
import { isQuorateError, isUnavailable, QuorateError } from '../../core/quorate-error.ts';
import { findStaleClaim, reportStaleClaim, type StaleClaim } from '../../core/stale-claim.ts';
import { grantProclaim } from '../../wire/grant-wire.ts';
import type { Timer } from '../../lib/clock.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { printAsJson } from '../../lib/printing.ts';
import type { Bytes } from '../../wire/bytes.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { Guard } from '../../wire/txn-wire.ts';
import { awaitEvent, type EventDeps } from './await-event.ts';
import type { BackgroundReleases } from './background-releases.ts';
import { release, releaseAbandoned, resumeRelease } from './release.ts';
import type { GrantTracer } from './grant-trace.ts';
import { entryOf, type GrantValues } from './grant-values.ts';
import type { LeaseUse } from '../runtime/lease-pool.ts';
import { underLease, whenConfirmed } from '../runtime/under-lease.ts';
import { withRetries } from '../runtime/retry.ts';
import { asUnknown, withUnknownOutcome } from '../supervision/outcome.ts';
import { LazyAbortController } from '../supervision/stopping.ts';

/**
 * The state of a {@link Grant}, a held lock or semaphore permit.
 * - `held`: its lease is being renewed on time.
 * - `jeopardy`: keepalives are failing, and the lock will be lost unless one succeeds soon. During an `outageGrace`,
 *   another client may already hold it.
 * - `lost`: another client may hold the lock. This state is final.
 * - `released`: the lock was released, or its release is in progress. See also {@link Grant.releaseOp}.
 */
export type GrantState = 'held' | 'jeopardy' | 'lost' | 'released';

export interface GrantArgs {
  readonly deps: EventDeps & LoggerDeps;
  readonly use: LeaseUse;
  /** The names of the held locks as the cluster stores them, including namespace and kind. */
  readonly names: readonly Buffer[];
  readonly attempt: string;
  readonly token: number;
  readonly slots: readonly number[];
  readonly change: number;
  readonly values: GrantValues;
  readonly lockDelay: number;
  /** Whether the lock-delay is due only after `start`. */
  readonly startsLater?: boolean;
  /** Whether the request has evicted the former holders. */
  readonly isSteal?: boolean | undefined;
  /** Set for an expiring lock, whose lease is its local deadline. */
  readonly owner?: string;
  readonly tracer: GrantTracer | undefined;
  /** Called on release. Returns true if it cached the lock (`keepFor`), and false to release it in the cluster. */
  readonly keep: ((grant: GrantArgs) => boolean) | undefined;
}

/** The delay before a holder subscribes to a forced release. Most locks are released sooner, and save that request. */
const WATCH_AFTER_MS = 100;
/** A held lock has the state `jeopardy` when less than this fraction of its lease's TTL remains. */
const JEOPARDY_SHARE = 1 / 3;
const UNPROVEN =
  'the release got no response, and the lease does not prove that the lock was held while the callback ran';
const REMOVED = 'the grant was removed in the cluster';
const ROLLED_BACK = 'the cluster has lost data, and was rolled back to a state before the grant';

/** One holder's ownership of a lock or of semaphore permits, with a fencing token. `await using` releases it. */
export class Grant implements AsyncDisposable {
  /** Marks an argument of `txn.require`. It exists only in the type. */
  declare readonly '~ownership': true;
  static {
    describeWaits(this, 'grant', { release: 0, handOver: 1, proclaim: 1 }, (self) => self.#args.deps);
  }

  /**
   * The fencing token, which is higher than all earlier tokens of this lock. It is also higher than the earlier tokens
   * of all other locks, unless the mutex option `keepFor` is used, which reserves tokens in advance.
   */
  readonly token: number;
  /**
   * The indexes of the semaphore permits held, ascending; empty for a lock. Successive holders of the same permit get
   * increasing fencing tokens.
   */
  readonly slots: readonly number[];
  /** The owner ID of an expiring lock, for `extendLock` and `releaseLock`. A lock without `duration` has none. */
  declare readonly owner?: string;
  readonly #args: GrantArgs;
  readonly #serial = nextSerial();
  readonly #watchTimer: Timer;
  readonly #forgetLease: (() => void) | undefined;
  readonly #forgetHolding: (() => void) | undefined;
  readonly #watching = new LazyAbortController();
  #wanted: AbortController | undefined;
  #hasLocalWaiter = false;
  #fate: Fate = 'held';
  /** The GRANT_LOST error with which the signals have aborted. */
  #loss: QuorateError | undefined;
  readonly #ended = new LazyAbortController();
  readonly #stopping = new LazyAbortController('observed');
  #onOver: (() => void)[] | undefined;
  /** The supervisors of the callbacks that run under this lock. */
  #observers: readonly ((event: OwnershipEvent) => void)[] = [];
  #isStopRequested = false;
  /** Returns whether the lease proves that the lock was held when its release or transaction began. */
  #isProved: (() => boolean) | undefined;
  /** After a guard of one of its transactions has failed, the lock is not cached, and its lease proves nothing. */
  #wasFenced = false;
  /** The claim with which the callback has failed. Only the cluster's response to the release shows whether it was stale. */
  #staleClaim: StaleClaim | undefined;
  /** Counts the calls of `proclaim`, which sets an election leader's value, so that a retry can detect a newer call. */
  #proclaimed = 0;
  #releasing: Promise<boolean> | undefined;
  /** The release that continues in the background after its call has given up. Resolves with whether it has succeeded. */
  #abandoned: Promise<boolean> | undefined;
  /** Set if the release need not wait for the cluster's response. */
  #background: BackgroundReleases | undefined;
  /** Set while a transaction with `releaseOp` is pending. */
  #txn: PromiseWithResolvers<void> | undefined;

  /** @internal */
  constructor(args: GrantArgs) {
    this.#args = args;
    this.token = args.token;
    this.slots = args.slots;
    if (args.owner !== undefined) this.owner = args.owner;
    args.tracer?.granted(args.token);
    this.#watchTimer = args.deps.clock.setTimer(() => void this.#watchLoss(), WATCH_AFTER_MS);
    if (args.startsLater !== true) this.start();
    this.#forgetHolding = this.#lease.outage?.add({
      attempt: args.attempt,
      name: args.names[0] as Buffer,
      change: args.change,
      token: args.token,
      onLost: (failure) => this.#on(failure === undefined ? 'gone' : 'forfeit', failure),
    });
    this.#forgetLease = onAbort(this.#lease.signal, () => {
      const isOutlasted = this.#fate.startsWith('releasing') && this.#hasProof;
      this.#on(isOutlasted ? 'provedByLease' : 'leaseEnded', this.#leaseLoss);
    });
  }

  /** The unique ID of the request that acquired this lock, permit or leadership. */
  get attempt(): string {
    return this.#args.attempt;
  }

  /** Aborts with GRANT_LOST when the lock is lost. A blocked event loop delays it: see {@link Grant.assertHeld}. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /**
   * Aborts whenever the callback of `run` should return: when the client closes, the `signal` option aborts, or the lock
   * is lost. Outside `run`, it aborts only together with {@link Grant.signal}.
   */
  get stopSignal(): AbortSignal {
    return this.#stopping.signal;
  }

  /**
   * Aborts when another request waits for this lock, so that a long-running holder can release it early. The lock stays
   * held. The first access sends one request. A `multiLock` reports a waiter for any of its names.
   */
  get wantedSignal(): AbortSignal {
    if (this.#wanted !== undefined) return this.#wanted.signal;
    this.#wanted = new AbortController();
    if (this.#hasLocalWaiter) this.#wanted.abort();
    else void this.#await('wanted').then((event) => event === 'wanted' && this.#wanted?.abort());
    return this.#wanted.signal;
  }

  /** The current state, computed from the clock on each access. */
  get state(): GrantState {
    if (this.#isHeld) return stateUnderLease(this.#lease);
    return this.#fate === 'lost' || this.#fate === 'evicted' ? 'lost' : 'released';
  }

  /** How much longer the lock is guaranteed to last without another keepalive or extension; 0 once lost or released. */
  get remainingMs(): number {
    return this.#isHeld ? this.#lease.remainingMs : 0;
  }

  /**
   * Returns the entry that a key of the `read` option had when the lock was acquired, or null if the key did not exist.
   * It includes all writes of earlier holders, and does not change with later writes.
   *
   * @throws INVALID_ARGUMENT if `read` did not name the key.
   * @example
   * await client.locks.request('stock', { read: ['stock/count'] }, (lock) => lock.entry('stock/count')?.text());
   */
  entry(key: Bytes): KeyValue | null {
    return entryOf(this.#args.values, key);
  }

  /**
   * Throws GRANT_LOST if the grant was lost or released, or LEASE_AT_RISK while its lease is at risk, as during the
   * `outageGrace` and after a suspend. It reads the clock, so it is correct even after a blocked event loop.
   * It can miss a recent forced release by an operator, which only {@link Txn.require} detects reliably.
   */
  assertHeld(): void {
    if (!this.#isHeld) {
      const detail = this.#isPending ? 'the grant is being released' : 'the grant was released';
      throw this.#loss ?? new QuorateError('GRANT_LOST', { detail });
    }
    try {
      this.#lease.assertAlive();
    } catch (error) {
      if (!isQuorateError(error, 'LEASE_LOST')) throw error;
      if (this.#isExpiring && this.#loss !== undefined) throw this.#loss;
      throw this.#asLoss(new QuorateError('GRANT_LOST', { detail: this.#leaseLoss, cause: error }));
    }
  }

  /** @internal Implements the function `whenHeld`. */
  whenHeld(options: CallOptions = {}): Promise<void> {
    return whenConfirmed(this.#lease, this, options, this.#watching.signal);
  }

  /**
   * Releases the lock, or caches it if the mutex has the `keepFor` option. Idempotent. Resolves with false if the lock
   * was already lost, or its lease ended before the cluster responded. There is no default timeout. If the call
   * rejects, the client keeps retrying the release in the background while the lease lives, and a further call waits for that.
   */
  async release(options: CallOptions = {}): Promise<boolean> {
    return this.#startRelease('', usableOptions(this.#args.deps.logger, 'grant.release', options, CALL_OPTIONS));
  }

  /**
   * Returns an operation that releases the lock, so that the next waiter gets it in the same log entry as the
   * transaction's writes. If the lock is no longer held, `commit` rejects with FENCED or GRANT_LOST and writes nothing.
   *
   * The lock counts as released from the call of `commit`. It is held again if the operation certainly did not run: the
   * other branch ran, or the error has the outcome `notApplied`. After any other error, `signal` aborts and the client
   * releases the lock in the background, after its `lockDelay`.
   *
   * For a lock that `keepFor` may cache, `commit` calls {@link Grant.release} after the writes.
   *
   * @example
   * ```ts
   * await client.mutex('report').run(async (lock) => {
   *   await client.txn().require(lock).then(put('report/state', 'done'), lock.releaseOp()).commit();
   * });
   * ```
   */
  releaseOp(): Op<undefined> {
    const { names, attempt } = this.#args;
    const op = new Op<undefined>({ kind: 'release', name: names[0] as Buffer, attempt });
    op.releases = this;
    return op;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  toJSON(): object {
    const { token, slots, state, remainingMs, attempt } = this;
    return { token, slots, state, remainingMs, attempt };
  }

  static {
    printAsJson(Grant);
    defineHolder(this.prototype, (grant) => #args in grant && { deps: grant.#args.deps, signals: [grant.signal] });
  }

  /** @internal Records that the application may be working under the lock, so that a loss needs the lock-delay. */
  start(): void {
    this.#setDelay(this.#args.lockDelay);
  }

  /**
   * @internal Adds a callback that runs once, when the lock, permit or leadership is lost or its release begins.
   * Applications listen to `signal` and await `release`.
   */
  whenOver(callback: () => void): void {
    if (this.#isHeld) (this.#onOver ??= []).push(callback);
    else callback();
  }

  /** @internal Implements `Owned.observe`. Unlike a listener, it creates no signal. Applications listen to the signals. */
  observe(listener: (event: OwnershipEvent) => void): () => void {
    this.#observers = [...this.#observers, listener];
    if (this.#isStopRequested) listener('stop');
    return () => (this.#observers = this.#observers.filter((other) => other !== listener));
  }

  /** @internal Records whether a call waits in the queue of the mutex object, which the cluster does not know. */
  setLocalWaiter(isWaiting: boolean): void {
    this.#hasLocalWaiter = isWaiting;
    if (isWaiting) this.#wanted?.abort();
  }

  /** @internal Aborts `stopSignal`. */
  requestStop(reason: unknown): void {
    this.#isStopRequested = true;
    this.#stopping.abort(() => reason);
    for (const observer of this.#observers) observer('stop');
  }

  /** @internal Implements `Owned.hasUsedStop`. */
  get hasUsedStop(): boolean {
    return this.#stopping.wasUsed;
  }

  /** @internal Aborts both signals, so that nothing of a failed run keeps working. The lock stays held. */
  abortAfterFailure(): void {
    this.#ended.abort(() => stillHeld('the callback has failed'));
    this.#stopping.abort(() => this.signal.reason);
  }

  /**
   * @internal Marks the lock as lost, which aborts `signal`, and only then releases it.
   * Applications call `release`.
   */
  forfeit(detail: string): void {
    this.#on('forfeit', detail);
  }

  /** @internal Records the error of the callback, before the release. */
  noteFailure(error: unknown): void {
    if (this.#isHeld) this.#staleClaim = findStaleClaim(error, this.token);
  }

  /** @internal Whether the holder still has the lock, so that `forfeit` has an effect. */
  get canForfeit(): boolean {
    return transition(this.#fate, 'forfeit') !== undefined;
  }

  /** @internal Calls `callback` when the lock is lost or released. */
  whenEnded(callback: () => void): void {
    onAbort(this.#watching.signal, callback);
  }

  /** @internal Makes `signal` abort when the lock has ended, even by its release. */
  abortAfterRelease(reason: QuorateError): void {
    this.whenEnded(() => this.#ended.abort(() => reason));
  }

  /** @internal Whether the cluster reported the lock as gone, as after a steal, while its lease seemed alive. */
  get wasRemoved(): boolean {
    return this.#fate === 'evicted';
  }

  /** @internal The quoted name of the lock, for messages. */
  get label(): string {
    const { names } = this.#args;
    return JSON.stringify(String(names[0])) + (names.length > 1 ? ` (and ${names.length - 1} more)` : '');
  }
  /** @internal The name of the lock as the cluster stores it. For a `multiLock`, that of its first lock. */
  get firstName(): Buffer {
    return this.#args.names[0] as Buffer;
  }

  /** @internal See `Ownership.onFenced`. */
  onFenced(guards: readonly Guard[] | undefined, sender: Caller): void {
    // The holder's own release also fences its transactions.
    if (!this.#isHeld) return;
    this.#wasFenced = true;
    const isOnlyGuard = guards?.every((guard) => 'name' in guard && guard.token === this.token) === true;
    // Another client may be connected to a cluster that never had this lock.
    if (isOnlyGuard && sender === this.#args.deps.caller) this.#on('gone');
  }

  /** @internal */
  get guards(): readonly Guard[] {
    // The names of a grant are held and lost together, so one comparison proves all of them.
    return this.#args.names
      .slice(0, 1)
      .map((name) => ({ name, token: this.token, waitMs: this.#lease.outage?.waitMs }));
  }

  /** @internal */
  get isCacheable(): boolean {
    return this.#args.keep !== undefined;
  }

  /** @internal */
  beginTxn(): void {
    this.#txn = Promise.withResolvers();
    this.#isProved = this.#lease.proveAlive();
    this.#on('commit');
  }

  /** @internal */
  async endTxn(outcome: ReleaseOutcome, options: CallOptions): Promise<void> {
    this.#txn?.resolve();
    this.#txn = undefined;
    if (outcome === 'unknown')
      return this.#on(this.#withoutResponse, 'a failed transaction may have released the grant');
    this.#on(({ released: 'confirmed', notReleased: 'refused', split: 'guarded' } as const)[outcome]);
    if (outcome !== 'split') return;
    // The writes have succeeded, so a failed release is no error of the transaction. It is retried in the background.
    this.#releasing ??= this.#release('', options).catch(() => true);
    await waitAtMost(this.#args.deps.clock, options.timeout ?? Infinity, this.#releasing, options.signal);
  }

  /**
   * @internal Releases the lock and hands it to the waiter whose acquire request ID is `to`. If there is no such
   * waiter, it rejects with GRANT_NOT_FOUND and changes nothing.
   */
  async handOver(to: string, options: CallOptions): Promise<boolean> {
    return this.#startRelease(to, options);
  }

  /**
   * @internal Releases the lock, but resolves after `timeout` during an outage. Retries continue in the background.
   * Resolves with a GRANT_LOST error unless the lock was certainly held until this call or the holder's own release.
   * Applications call `release`.
   */
  async leave(timeout: number): Promise<QuorateError | undefined> {
    try {
      // A release that the holder has given up continues in the background.
      if (this.#abandoned === undefined) await this.#startRelease('', { timeout });
    } catch (error) {
      // The holder's own handover was refused.
      if (isQuorateError(error, 'GRANT_NOT_FOUND')) return this.leave(timeout);
      if (!isUnavailable(error)) throw error;
    }
    // The holder's own release or transaction may have a longer timeout.
    if (this.#isPending) this.#on(this.#withoutResponse, 'a transaction may have released the grant');
    if (this.#fate === 'released') return undefined;
    const detail =
      this.#fate === 'unproven' ? UNPROVEN : `the lock was lost while the callback ran: ${this.#loss?.detail}`;
    if (this.#fate === 'unproven') this.#args.deps.logger.warn(`may have lost the lock ${this.label}: ${detail}`);
    const loss = new QuorateError('GRANT_LOST', { detail, outcome: 'unknown' });
    return this.#fate === 'unproven' ? this.#asLoss(loss) : withOrigin(loss, originOf(this.#loss));
  }

  /** @internal Like `leave`, for a callback's result. During the outage grace, it first waits for the cluster. */
  finish(timeout: number): Promise<QuorateError | undefined> {
    const leave = (): Promise<QuorateError | undefined> => this.leave(timeout);
    const { isInGrace, outage } = this.#lease;
    if (isInGrace) return whenHeld(this, { signal: this.stopSignal }).then(leave, leave);
    if (outage === undefined || this.#lease.graceMs === undefined || this.#lease.proveAlive()()) return leave();
    // With `releaseOnDisconnect`, only the response proves the lock, so the release must outlast an outage that begins now.
    const releasing = this.#startRelease('', { timeout: outage.waitMs }).catch(() => undefined);
    return waitAtMost(this.#args.deps.clock, outage.waitMs, releasing, this.stopSignal).then(leave);
  }

  /** @internal Leaves the coming release to `background`, if the lease then proves that the lock is held. */
  releaseThrough(background: BackgroundReleases | undefined): void {
    this.#background = background;
    if (this.#isHeld) this.#lease.refreshProof();
  }

  /** @internal Not named `lease`, because a grant that is passed as the options of a put must not attach the key. */
  get heldOn(): Lease {
    return this.#lease;
  }

  /** @internal */
  async proclaim(value: Buffer, options: CallOptions): Promise<void> {
    checkOptions('term.proclaim', options, CALL_OPTIONS);
    assertNotLost(this);
    const { deps, attempt } = this.#args;
    this.#proclaimed += 1;
    const place = this.#proclaimed;
    const request = grantProclaim(attempt, this.token, value);
    try {
      await underLease(this.#lease, options.signal, (signal) =>
        withRetries(deps, { ...options, signal }, async (callOptions) => {
          // Skip the retry if a newer value was proclaimed meanwhile, because the retry would overwrite it.
          if (place === this.#proclaimed) await deps.caller.call(request, callOptions);
        }),
      );
    } catch (error) {
      if (isQuorateError(error, 'GRANT_NOT_FOUND')) this.#on('gone');
      if (isQuorateError(error, 'LEASE_LOST')) this.assertHeld();
      throw error;
    }
  }

  /** False once a release has begun, because the cluster may grant the lock to another client before it responds. */
  get #isHeld(): boolean {
    return this.#fate === 'held' || this.#fate === 'suspect';
  }

  get #isPending(): boolean {
    return this.#fate.startsWith('committing') || this.#fate.startsWith('releasing');
  }

  get #hasProof(): boolean {
    return !this.#wasFenced && this.#isProved?.() === true;
  }

  get #withoutResponse(): FateEvent {
    return this.#hasProof ? 'provedByLease' : 'unanswered';
  }

  get #lease(): Lease {
    return this.#args.use.lease;
  }

  /** The end of an expiring lock is normal, so it is neither traced nor logged as a loss. */
  get #isExpiring(): boolean {
    return this.#args.owner !== undefined;
  }

  get #leaseLoss(): string {
    return `${this.#isExpiring ? 'the lock' : 'the lease of the grant'} has ended: ${this.#lease.endCause}`;
  }

  /** Sets the lock-delay that is due if the lease ends now. It is 0 once the holder has finished. */
  #setDelay(ms: number): void {
    if (this.#args.lockDelay > 0) this.#lease.locks.setDelay(this.attempt, ms);
  }

  /** Releases a lock whose holder may still be working. The cluster applies no lock-delay to a release. */
  async #releaseAfterDelay(): Promise<void> {
    const { deps, attempt, use, lockDelay } = this.#args;
    // If the lease ends first, no release is sent, and the revocation of the lease observes the delay.
    if (lockDelay > 0) await pause(deps.clock, withDrift(lockDelay), use.lease.signal).catch(() => undefined);
    this.#setDelay(0);
    await releaseAbandoned(deps, attempt, use);
  }

  /** Starts the release, or waits for that of an earlier call within this call's own `timeout` and `signal`. */
  #startRelease(to: string, options: CallOptions): Promise<boolean> {
    if (this.#releasing === undefined && this.#txn === undefined) return (this.#releasing = this.#release(to, options));
    // The result of a pending transaction decides whether a release is needed.
    this.#releasing ??= this.#txn?.promise.then(() => this.#release(to, {}));
    const releasing = resumeRelease(this.#args, this.#releasing as Promise<boolean>, () => this.#abandoned);
    if (!this.#isPending && !this.#isHeld && this.#abandoned === undefined) return releasing;
    return withTimeout(this.#args.deps.clock, options, releasing).catch((error: unknown) => {
      throw asUnknown(error);
    });
  }

  async #release(to: string, options: CallOptions): Promise<boolean> {
    const { deps, attempt, use, keep } = this.#args;
    // Reading the state reports a lease that has expired.
    const { state } = this;
    if (!this.#isHeld) return this.#fate === 'released' || this.#fate === 'unproven';
    this.#isProved = this.#lease.proveAlive();
    const isHandover = to !== '';
    // A handover can fail, and then the holder continues.
    if (!isHandover) this.#setDelay(0);
    const isUndoubted = state === 'held' && this.#staleClaim === undefined;
    const mayCache = !isHandover && isUndoubted && transition(this.#fate, 'cache') !== undefined && this.#hasProof;
    const isCached = mayCache && keep?.(this.#args) === true;
    const isInBackground = mayCache && !isCached && this.#background?.tryStart(this.label, attempt, use) === true;
    this.#on(isCached || isInBackground ? 'cache' : 'release');
    if (!this.#isPending) return true;
    this.#reportOver();
    try {
      const wasHeld = await release(deps, attempt, use, options, to);
      this.#on(wasHeld ? 'confirmed' : 'absent');
      if (wasHeld && this.#staleClaim !== undefined) reportStaleClaim(deps, `the lock ${this.label}`, this.#staleClaim);
      return wasHeld;
    } catch (error) {
      const isRefused = isQuorateError(error, 'GRANT_NOT_FOUND');
      this.#on(isRefused ? 'refused' : this.#withoutResponse);
      if (isRefused) this.#releasing = undefined;
      if (isQuorateError(error, 'LEASE_LOST')) return false;
      throw error;
    }
  }

  /** Applies an event, and performs the effects of a final state. `detail` is the cause, if the event is a loss. */
  #on(event: FateEvent, detail = REMOVED): void {
    const [fate, cleanup] = transition(this.#fate, event) ?? [];
    if (fate === undefined) return;
    this.#fate = fate;
    const { deps, attempt, use, tracer } = this.#args;
    const isLost = fate === 'lost' || fate === 'evicted';
    if (isLost || fate === 'committingExpired' || cleanup === 'afterDelay')
      this.#loss ??= new QuorateError('GRANT_LOST', { detail: fate === 'evicted' ? REMOVED : detail });
    const isLeaseLost = event === 'leaseEnded' && !this.#lease.wasEndedByClient;
    if (fate === 'evicted' || isLeaseLost) this.#asLoss(this.#loss);
    if (cleanup !== undefined) {
      if (isLost && !this.#isExpiring) tracer?.lost(this.#loss);
      else tracer?.released();
      this.#reportOver();
      this.#txn?.resolve();
      this.#watchTimer.cancel();
      this.#watching.abort(() => 'ended');
      this.#forgetLease?.();
      this.#forgetHolding?.();
    }
    if (this.#loss !== undefined) this.#abortSignals(this.#loss, isLost);
    if (cleanup === 'gone') use.end(true);
    else if (cleanup === 'now') this.#abandoned = releaseAbandoned(deps, attempt, use);
    else if (cleanup === 'afterDelay') void this.#releaseAfterDelay();
  }

  /** Waits for the loss of the lock, because an operator can force its release while its lease is alive. */
  async #watchLoss(): Promise<void> {
    // A slow release must not cause a further request.
    if (this.#isPending) await (this.#txn?.promise ?? this.#releasing?.catch(() => undefined));
    const event = await this.#await('lost');
    // The cluster still has a rolled-back request, which would block the lock for as long as the lease lives.
    if (event === 'rolledBack') this.forfeit(ROLLED_BACK);
    if (event !== undefined) this.#on('gone');
  }

  /** Resolves with the event that the cluster reports, or with undefined if the wait ends without one. */
  #await(until: 'wanted' | 'lost'): Promise<'wanted' | 'lost' | 'rolledBack' | undefined> {
    const { deps, attempt, names, change, token } = this.#args;
    return awaitEvent(
      deps,
      { attempt, name: names[0] as Buffer, change, token, until },
      { signal: this.#watching.signal },
    ).then(
      (state) => (state === undefined ? 'lost' : state.isRolledBack === true ? 'rolledBack' : 'wanted'),
      () => undefined,
    );
  }

  /** Marks `error` as due to a loss that the holder has not caused, unlike a release or an overrun of `stopTimeout`. */
  #asLoss<Thrown>(error: Thrown): Thrown {
    return withOrigin(error, { kind: this.#args.isSteal === true ? 'stealLoss' : 'loss', serial: this.#serial });
  }

  #reportOver(): void {
    const callbacks = this.#onOver;
    this.#onOver = undefined;
    if (callbacks !== undefined) for (const callback of callbacks) callback();
  }

  #abortSignals(loss: QuorateError, isLogged: boolean): void {
    // To close the client or revoke the lease is a normal way to give up a lock that has no callback.
    const isIntended = this.#observers.length === 0 && this.#lease.wasEndedByClient;
    const level = isIntended ? 'info' : 'warn';
    if (isLogged)
      this.#args.deps.logger[this.#isExpiring ? 'debug' : level](`lost the lock ${this.label}: ${loss.detail}`);
    // With this outcome, `run` passes the reason on unchanged if its callback throws it.
    const reason = withUnknownOutcome(loss);
    this.#ended.abort(() => reason);
    this.#stopping.abort(() => reason);
    for (const observer of this.#observers) observer('loss');
  }
}

/** Returns the state of a lock that is held under this lease. `jeopardy` means that the lease may expire soon. */
export function stateUnderLease(lease: Lease): 'held' | 'jeopardy' | 'lost' {
  const { state, lapsesInMs, ttlMs, isDisconnected } = lease;
  if (state === 'lost') return 'lost';
  return state === 'atRisk' || isDisconnected || lapsesInMs < ttlMs * JEOPARDY_SHARE ? 'jeopardy' : 'held';
}
