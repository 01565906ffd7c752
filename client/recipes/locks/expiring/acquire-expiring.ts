/**
 * Acquires an expiring lock. A request needs a lease only to wait, so no lease removes a request that has been granted.
 * The client must release each request that it gives up, and does so before its next one, which has the same owner.
 */
import type { CallOptions } from '../../../calls/caller.ts';
import { retryLoop } from '../../../calls/retry-loop.ts';
import type { LeaseTerms } from '../../../core/lease-terms.ts';
import { isQuorateError, QuorateError } from '../../../core/quorate-error.ts';
import { onAbort } from '../../../lib/on-abort.ts';
import { grantExtend, grantRelease, type ReleaseFlags } from '../../../wire/grant-wire.ts';
import type { LeaseUse } from '../../runtime/lease-pool.ts';
import { isUnavailableOrBusy, withRetries } from '../../runtime/retry.ts';
import { isLoss, underLease, underSharedLease } from '../../runtime/under-lease.ts';
import {
  type AcquireCall,
  type Attempt,
  type Granted,
  newAttempt,
  queued,
  STARTS_LATER,
  withdrawalOf,
} from '../acquire.ts';
import { ExpiringGrant } from './expiring-grant.ts';
import type { Grant } from '../grant.ts';
import { readValues } from '../grant-values.ts';
import { LockDuration, remainingMsOf, validityFor } from './lock-duration.ts';
import type { LockDeps } from '../self-waits.ts';
import type { RequestedDuration } from './expiring-locks.ts';
import { LockLeaseUse } from '../release.ts';
import { isTimeout } from '../timeout-reason.ts';

/** A call fails after this many grants that had expired before the client could use them. */
const LATE_GRANTS_MAX = 3;
/** The longest duration of a request that waits. The cluster can grant the lock to a waiter that has just died. */
const WAITER_DURATION_MS_MAX = 10_000;

interface Withdrawal {
  readonly id: string;
  readonly flags: ReleaseFlags | undefined;
}

export class ExpiringAcquire {
  readonly #deps: LockDeps;
  readonly #call: AcquireCall;
  readonly #owner: string;
  readonly #durationMs: number;
  /** An earlier request of this call, which the cluster may still have. */
  #abandoned: Withdrawal | undefined;

  constructor(deps: LockDeps, call: AcquireCall, expiry: { readonly owner: string; readonly durationMs: number }) {
    this.#deps = deps;
    this.#call = call;
    this.#owner = expiry.owner;
    this.#durationMs = expiry.durationMs;
  }

  run(terms: LeaseTerms): Promise<Grant | null> {
    const { tasks } = this.#deps;
    const acquiring = this.#acquire(terms);
    // `client.close` cancels the call, and must keep the session open until the call has sent its release.
    const forget = onAbort(this.#call.signal, () => {
      if (tasks.stopSignal.aborted) tasks.track({}, acquiring).catch(() => undefined);
    });
    return acquiring.finally(forget);
  }

  async #acquire(terms: LeaseTerms): Promise<Grant | null> {
    for (let count = 0; count < LATE_GRANTS_MAX; count += 1) {
      const grant = await this.#request(terms);
      if (grant !== 'late') return grant;
      this.#call.spec.turn?.rejoin();
    }
    const detail = `the duration of ${this.#durationMs} ms had passed ${LATE_GRANTS_MAX} times when the grant arrived`;
    throw new QuorateError('GRANT_LOST', { detail, outcome: 'notApplied' });
  }

  /** A free lock gets its whole duration at once. A waiter gets a short one, and extends the lock after its grant. */
  async #request(terms: LeaseTerms): Promise<Grant | null | 'late'> {
    const call = this.#call;
    const { spec } = call;
    if (!call.mayWait) return this.#try(call);
    if (this.#durationMs > WAITER_DURATION_MS_MAX) {
      // The call keeps its turn, so that the client's later requests cannot enter the queue first.
      const turn = spec.turn && { ...spec.turn, pass: (): void => undefined };
      const grant = await this.#try({ ...call, mayWait: false, spec: { ...spec, ...(turn && { turn }) } });
      if (grant !== null) return grant;
    }
    const durationMs = Math.min(this.#durationMs, WAITER_DURATION_MS_MAX);
    const waiting = { ...call, spec: { ...spec, expiry: { owner: this.#owner, durationMs } } };
    return underSharedLease(this.#deps, { terms, nameCount: spec.names.length, ...this.#left() }, (use) =>
      this.#attempt(waiting, durationMs, use),
    );
  }

  #try(call: AcquireCall): Promise<Grant | null | 'late'> {
    return retryLoop(this.#deps, { retryIf: isLoss, ...this.#left() }, () => this.#attempt(call, this.#durationMs));
  }

  async #attempt(call: AcquireCall, durationMs: number, leaseUse?: LeaseUse): Promise<Grant | null | 'late'> {
    const deps = this.#deps;
    const attempt = newAttempt(deps, call);
    const use = leaseUse && new LockLeaseUse(leaseUse, attempt.id);
    const requested = deps.expiringLocks.follow(attempt.spec.names, this.#owner, durationMs);
    try {
      if (this.#abandoned !== undefined) await this.#withdraw(this.#abandoned, this.#left());
      this.#abandoned = undefined;
      const send = (signal: AbortSignal): Promise<Granted | undefined> => queued(deps, attempt, use?.lease, signal);
      const granted = await (use === undefined ? send(attempt.signal) : underLease(use.lease, attempt.signal, send));
      const grant = granted === undefined ? null : await this.#take(attempt, granted, requested);
      if (grant === 'late') this.#abandon(attempt, use);
      else use?.end(true);
      return grant;
    } catch (error) {
      if (isTimeout(error)) use?.lease.locks.endWait(attempt.id, 'timedOut');
      if (isQuorateError(error, 'LEASE_NOT_FOUND')) use?.end(false);
      else if (attempt.mayExist) this.#abandon(attempt, use, error);
      else use?.end(true);
      this.#call.spec.turn?.rejoin();
      if (!isQuorateError(error, 'LEASE_NOT_FOUND') && !isQuorateError(error, 'LEASE_LOST')) throw error;
      // A closing client ends its leases, and no new lease would follow.
      deps.tasks.assertMayStart();
      throw new QuorateError('LEASE_LOST', { detail: 'the lease of the waiting request has ended', cause: error });
    } finally {
      requested.end();
    }
  }

  /** Returns the handle of a granted request, unless its duration may have passed. */
  async #take(
    attempt: Attempt,
    { response, hasWaited }: Granted,
    requested: RequestedDuration,
  ): Promise<Grant | 'late'> {
    const deps = this.#deps;
    const { spec, options, keys, tracer } = attempt;
    const { token, slots, change, entries } = response;
    const values =
      entries !== undefined || keys.length === 0
        ? { keys, entries: entries ?? [] }
        : await readValues(deps, keys, this.#left());
    // The client knows only that the duration has started after its request. An extension gives it a recent start.
    const isStale = hasWaited || remainingMsOf(deps.clock, requested.validity) < this.#durationMs / 2;
    const isShort = spec.expiry?.durationMs !== this.#durationMs;
    const isHeld = !(isStale || isShort) || (await this.#restart(token, requested));
    if (!isHeld || remainingMsOf(deps.clock, requested.validity) === 0) return 'late';
    attempt.checkToken(token);
    const { names } = spec;
    const duration = new LockDuration(deps, requested.validity);
    const held = { deps, names, attempt: attempt.id, token, slots, change, values, tracer, owner: this.#owner };
    const delay = { lockDelay: options.lockDelay ?? 0, startsLater: STARTS_LATER in options };
    const grant = new ExpiringGrant({ ...held, ...delay }, duration);
    deps.expiringLocks.add(this.#owner, { names, grant, duration });
    return grant;
  }

  /** Restarts the duration. Returns false if the holder with `token` no longer has the lock. */
  async #restart(token: number, requested: RequestedDuration): Promise<boolean> {
    const { caller, clock } = this.#deps;
    const request = grantExtend(this.#call.spec.names[0] as Buffer, this.#owner, this.#durationMs, token);
    return withRetries(this.#deps, { ...this.#left(), retryIf: isUnavailableOrBusy }, async (options) => {
      requested.validity = validityFor(clock, this.#durationMs);
      return (await caller.call(request, options)) === token;
    });
  }

  /**
   * Withdraws a request in the background, through an outage of any length. After a permanent error, the lease is retired,
   * which removes a request that still waits.
   */
  #abandon(attempt: Attempt, use: LeaseUse | undefined, error?: unknown): void {
    this.#abandoned = { id: attempt.id, flags: withdrawalOf(attempt, error) };
    this.#withdraw(this.#abandoned, {}).then(
      () => use?.end(true),
      () => use?.end(false),
    );
  }

  #withdraw({ id, flags }: Withdrawal, options: CallOptions): Promise<boolean> {
    return withRetries(this.#deps, { ...options, retryIf: isUnavailableOrBusy }, (own) =>
      this.#deps.caller.call(grantRelease(id, '', flags), own),
    );
  }

  #left(): { readonly timeout: number; readonly signal: AbortSignal } {
    const { deadlineAt, signal } = this.#call;
    return { timeout: Math.max(1, deadlineAt - this.#deps.clock.now()), signal };
  }
}
