import { setMaxListeners } from 'node:events';
import { createDeferred } from '#common/deferred.js';
import { type DisconnectOptions, graceOf } from '../core/disconnect-options.js';
import type { LeaseId, Revision } from '../core/ids.js';
import { checkMs } from '../core/numbers.js';
import { CALL_OPTIONS, checkOptions, LEASE_REVISION, type OptionPolicy } from '../core/option-names.js';
import { type LeaseState, momentOf } from '../core/lease-deadline.js';
import { isQuorateError, QuorateError } from '../core/quorate-error.js';
import type { Caller, CallOptions } from '../calls/caller.js';
import type { HeldLease } from '../calls/stream/kept-lease.js';
import type { Keeper } from '../calls/stream/lease-keeper.js';
import { waitAtMost } from '../calls/waiting.js';
import type { Clock } from '../lib/clock.js';
import { warnOnce } from '../lib/logger.js';
import { printAsJson, printedBytes, withJson } from '../lib/printing.js';
import type { Namespace } from '../wire/key-range.js';
import { leaseGrant, type LeaseInfo, leaseRevoke, leaseTimeToLive } from '../wire/lease-wire.js';
import type { LeaseEvent } from './lease-event.js';

/** Options of {@link Leases.grant}. */
export interface GrantOptions extends CallOptions, DisconnectOptions {
  /** How long the lease lives without a keepalive, in milliseconds. The cluster counts in whole seconds. */
  readonly ttl: number;
}

/** The longest time that `grant` waits for a lease to be bound to its connection. Binding then continues in the background. */
const BINDING_WAIT_MS_MAX = 1_000;
const UNBOUND_WARNING =
  'releaseOnDisconnect has no effect, so the TTL applies: the member or its leader is etcd or an older Quorate release, ' +
  'the member runs in this process, or it has reached its limit of such leases';

interface LeaseDeps extends OptionPolicy {
  readonly clock: Clock;
}

/** A lease that the client keeps alive until it is revoked or lost, or the client closes. */
export class Lease implements AsyncDisposable {
  readonly id: LeaseId;
  /** The store revision at which the lease was granted. */
  readonly revision: Revision;
  /** @internal */
  readonly [LEASE_REVISION]: Revision;
  readonly #graceMs: number | undefined;
  readonly #kept: HeldLease;
  readonly #ended: AbortController;
  readonly #verify: () => void;
  readonly #revoke: (options: CallOptions) => Promise<void>;

  /** @internal */
  constructor(
    kept: HeldLease,
    revision: Revision,
    ended: AbortController,
    hooks: {
      readonly verify: () => void;
      readonly revoke: (options: CallOptions) => Promise<void>;
      readonly graceMs?: number | undefined;
    },
  ) {
    this.#graceMs = hooks.graceMs;
    this.id = kept.id;
    this.revision = revision;
    this[LEASE_REVISION] = this.revision;
    this.#kept = kept;
    this.#ended = ended;
    this.#verify = hooks.verify;
    this.#revoke = hooks.revoke;
  }

  /** Aborts with LEASE_LOST when the lease ends. A blocked event loop delays it: see {@link Lease.assertAlive}. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** The TTL that the cluster granted, which can differ from the requested one. */
  get ttlMs(): number {
    return this.#kept.ttlMs;
  }

  /** How much longer the lease is guaranteed to live without another keepalive; 0 once it is lost. */
  get remainingMs(): number {
    return this.#ended.signal.aborted ? 0 : this.#kept.remainingMs;
  }

  /** @internal The grace period of `releaseOnDisconnect`, or undefined without that option. */
  get graceMs(): number | undefined {
    return this.#graceMs;
  }

  /** @internal Whether the grace period is running. */
  get isDisconnected(): boolean {
    return this.#kept.isDisconnected;
  }

  /** The current state, computed from the clock on each access. */
  get state(): LeaseState {
    return this.#ended.signal.aborted ? 'lost' : this.#kept.state;
  }

  /**
   * Throws unless the lease is certainly alive now. It reads the clock, so it is correct even when a blocked event loop
   * has delayed `signal`. Throws LEASE_LOST, or LEASE_AT_RISK if the machine appears to have been suspended.
   */
  assertAlive(): void {
    const { state } = this;
    if (state === 'held') return;
    if (state === 'lost') throw lost(this.id);
    this.#verify();
    throw new QuorateError('LEASE_AT_RISK', { detail: `lease ${this.id}` });
  }

  /** Revokes the lease, which deletes its keys. Also resolves if the lease has already ended. */
  async revoke(options: CallOptions = {}): Promise<void> {
    return this.#revoke(options);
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
}

/** Grants, revokes and inspects leases. */
export class Leases {
  readonly #caller: Caller;
  readonly #namespace: Namespace;
  readonly #keeper: Keeper;
  readonly #deps: LeaseDeps;
  readonly #onEvent: (event: LeaseEvent) => void;
  readonly #held = new Set<Lease>();
  #isClosed = false;
  #marginMsMin = Infinity;

  /** @internal */
  constructor(
    caller: Caller,
    namespace: Namespace,
    keeper: Keeper,
    deps: LeaseDeps,
    onEvent: (event: LeaseEvent) => void,
  ) {
    this.#caller = caller;
    this.#namespace = namespace;
    this.#keeper = keeper;
    this.#deps = deps;
    this.#onEvent = onEvent;
  }

  /**
   * Grants a lease and keeps it alive in the background. Rejects with LEASE_LOST if the response took the whole TTL.
   *
   * @example
   * ```ts
   * const lease = await client.lease.grant({ ttl: 10_000 });
   * await client.kv.put('workers/1', 'up', { lease });
   * ```
   */
  async grant({ ttl, releaseOnDisconnect, ...options }: GrantOptions): Promise<Lease> {
    checkOptions(this.#deps, 'client.lease.grant', options, {
      ttl: true,
      releaseOnDisconnect: true,
      ...CALL_OPTIONS,
    });
    checkMs('ttl', ttl);
    const graceMs = graceOf({ releaseOnDisconnect });
    // Count the TTL from before the request is first sent: even if it is retried, the first one may have been applied.
    const sent = momentOf(this.#deps.clock);
    const granted = { ...(await this.#caller.call(leaseGrant(ttl), options)), sent, graceMs };
    const { id, ttlMs, revision } = granted;
    // The client was closed during the request. It would neither renew nor revoke the new lease, so fail the call.
    if (this.#isClosed) throw new QuorateError('CLOSED', { outcome: 'applied' });
    const ended = new AbortController();
    // Every lock on the lease adds an abort listener, so Node's listener leak warning would be a false alarm.
    setMaxListeners(0, ended.signal);
    const bound = createDeferred<void>();
    const kept: HeldLease = this.#keeper.keep(granted, {
      onBinding: (isBound) => {
        if (!isBound) warnOnce(this.#deps.logger, UNBOUND_WARNING, UNBOUND_WARNING);
        bound.resolve();
      },
      onDisconnected: () =>
        this.#onEvent({ kind: 'leaseAtRisk', lease: id, remainingMs: kept.remainingMs, isDisconnected: true }),
      onRenewed: (marginMs) => this.#onRenewed(kept, marginMs),
      onRisk: (remainingMs) => this.#onEvent({ kind: 'leaseAtRisk', lease: id, remainingMs }),
      onLost: () => {
        this.#held.delete(lease);
        this.#onEvent({ kind: 'leaseLost', lease: id });
        ended.abort(lost(id));
      },
    });
    const lease: Lease = new Lease(kept, revision, ended, {
      graceMs,
      verify: () => this.#keeper.verify(kept),
      revoke: async (revokeOptions) => {
        checkOptions(this.#deps, 'lease.revoke', revokeOptions, CALL_OPTIONS);
        this.#keeper.release(kept);
        this.#held.delete(lease);
        ended.abort(lost(id));
        await this.revoke(id, revokeOptions);
      },
    });
    this.#held.add(lease);
    this.#onEvent({ kind: 'leaseGranted', lease: id, ttlMs, requestedMs: ttl, askedMs: ttl });
    if (graceMs !== undefined) {
      // Without this wait, a process that dies right after it has acquired a lock would keep the lock for the whole TTL.
      const { clock } = this.#deps;
      const leftMs = Math.max(0, sent.now + (options.timeout ?? Infinity) - clock.now());
      ended.signal.addEventListener('abort', () => bound.resolve(), { once: true });
      await waitAtMost(clock, Math.min(BINDING_WAIT_MS_MAX, leftMs), bound.promise, options.signal);
      if (this.#isClosed) throw new QuorateError('CLOSED', { outcome: 'applied' });
    }
    try {
      if (graceMs !== undefined && options.signal?.aborted === true)
        throw new QuorateError('CANCELED', { outcome: 'applied', cause: options.signal.reason });
      // The lease may have expired while the response was on its way.
      lease.assertAlive();
    } catch (error) {
      // Revoke the lease here: this call throws, so the caller never receives the lease and cannot revoke it.
      lease.revoke().catch(() => undefined);
      throw error;
    }
    return lease;
  }

  /** Revokes any lease by its ID, which deletes its keys. Also resolves if the lease does not exist. */
  async revoke(id: LeaseId, options: CallOptions = {}): Promise<void> {
    checkOptions(this.#deps, 'client.lease.revoke', options, CALL_OPTIONS);
    try {
      await this.#caller.call(leaseRevoke(id), options);
    } catch (error) {
      if (!isQuorateError(error, 'LEASE_NOT_FOUND')) throw error;
    }
  }

  /** Returns the remaining time of any lease by its ID and, with `keys: true`, its attached keys. */
  async timeToLive(id: LeaseId, options: { readonly keys?: boolean } & CallOptions = {}): Promise<LeaseInfo> {
    checkOptions(this.#deps, 'client.lease.timeToLive', options, { keys: true, ...CALL_OPTIONS });
    const info = await this.#caller.call(leaseTimeToLive(this.#namespace, id, options.keys ?? false), options);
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

  /** @internal Revokes all leases of this client, ignoring failures, and stops the keepalives. */
  async revokeAll(timeoutMs: number): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled([...this.#held].map((lease) => lease.revoke({ timeout: timeoutMs })));
    this.#keeper.close();
  }

  #onRenewed({ id, remainingMs }: HeldLease, marginMs: number): void {
    this.#marginMsMin = Math.min(this.#marginMsMin, marginMs);
    this.#onEvent({ kind: 'leaseRenewed', lease: id, remainingMs });
  }
}

function lost(id: LeaseId): QuorateError {
  return new QuorateError('LEASE_LOST', { detail: `lease ${id} has ended` });
}
