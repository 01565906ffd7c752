/** Extends and releases expiring locks by their owner ID, and keeps this client's handles of those locks in step. */
import type { LoggerDeps } from '../../../lib/logger.ts';
import type { CallOptions } from '../../../calls/caller.ts';
import { timeLeft } from '../../../calls/waiting.ts';
import { checkObject } from '../../../core/argument-types.ts';
import { CALL_OPTIONS, checkOptions, usableOptions } from '../../../core/option-names.ts';
import { onAbort } from '../../../lib/on-abort.ts';
import { grantExtend, grantReleaseOwned } from '../../../wire/grant-wire.ts';
import type { EventDeps } from '../await-event.ts';
import { checkOwner, durationOf } from './expiry-options.ts';
import type { Grant } from '../grant.ts';
import { earlierOf, type LockDuration, type Validity, validityFor } from './lock-duration.ts';
import { enclosingGrants } from '../run-under.ts';

/** Options of `releaseLock`. */
export interface ReleaseLockOptions extends CallOptions {
  /** The lock's owner ID. The type accepts the `owner` of any grant, but undefined is an error. */
  readonly owner: string | undefined;
}

/** Options of `extendLock`. */
export interface ExtendLockOptions extends ReleaseLockOptions {
  /** How many milliseconds the lock lasts from now on, at most 7 days. It replaces the remaining time, even a longer one. */
  readonly duration: number;
}

interface Handle {
  readonly names: readonly Buffer[];
  readonly grant: Grant;
  readonly duration: LockDuration;
}

/** The duration of a request in flight. The cluster applies the client's later requests after it. */
export interface RequestedDuration {
  /** The validity if the request succeeds. Each later extension or release of this client can shorten it. */
  validity: Validity;
  end(): void;
}

type OwnedLockDeps = Pick<EventDeps, 'caller' | 'clock'> & LoggerDeps & { readonly timeoutMs: number };

export class ExpiringLocks {
  readonly #deps: OwnedLockDeps;
  /** The handles that have not ended, by lock name and owner. The cluster's limit on expiring locks bounds them. */
  readonly #handles = new Map<string, Handle>();
  /** The durations of the pending calls, by lock name and owner. */
  readonly #requested = new Map<string, Set<RequestedDuration>>();

  constructor(deps: OwnedLockDeps) {
    this.#deps = deps;
  }

  /** Starts to follow a duration, before its request is sent. The caller must call `end`. */
  follow(names: readonly Buffer[], owner: string, durationMs: number): RequestedDuration {
    const keys = names.map((name) => keyOf(name, owner));
    const end = (): void => {
      for (const key of keys) {
        this.#requested.get(key)?.delete(requested);
        if (this.#requested.get(key)?.size === 0) this.#requested.delete(key);
      }
    };
    const requested = { validity: validityFor(this.#deps.clock, durationMs), end };
    for (const key of keys) this.#requested.set(key, (this.#requested.get(key) ?? new Set()).add(requested));
    return requested;
  }

  /** Returns the handle of this client, unless it has ended. */
  find(name: Buffer, owner: string): Handle | undefined {
    const handle = this.#handles.get(keyOf(name, owner));
    return handle?.duration.state === 'held' ? handle : undefined;
  }

  /** Ends an earlier handle of the same lock, which would no longer follow the client's extensions. */
  add(owner: string, handle: Handle): void {
    const keys = handle.names.map((name) => keyOf(name, owner));
    for (const key of keys) {
      this.#handles.get(key)?.duration.lease.end('the client has a newer handle of it');
      this.#handles.set(key, handle);
    }
    onAbort(handle.duration.lease.signal, () => {
      for (const key of keys) if (this.#handles.get(key) === handle) this.#handles.delete(key);
    });
  }

  async extend(name: Buffer, settings: ExtendLockOptions): Promise<boolean> {
    checkObject('extendLock takes options such as { owner, duration }', settings);
    checkOptions('extendLock', settings, { owner: true, duration: true, ...CALL_OPTIONS });
    const { owner, duration, ...options } = settings;
    checkOwner(owner);
    const durationMs = durationOf(duration);
    const requested = this.follow(this.find(name, owner)?.names ?? [name], owner, durationMs);
    try {
      return (await this.sendExtension({ name, owner, durationMs }, requested, options)) > 0;
    } finally {
      requested.end();
    }
  }

  /** Sends an extension that `requested` follows. Returns the holder's token, or 0 if `owner` does not hold the lock. */
  async sendExtension(
    { name, owner, durationMs }: { readonly name: Buffer; readonly owner: string; readonly durationMs: number },
    requested: RequestedDuration,
    options: CallOptions,
  ): Promise<number> {
    const handle = this.find(name, owner);
    this.#shortenRequested(keyOf(name, owner), requested.validity);
    handle?.duration.extending(requested.validity);
    const token = await this.#deps.caller.call(grantExtend(name, owner, durationMs), options);
    if (token === handle?.grant.token) handle.duration.extended(requested.validity);
    else handle?.duration.endAsGone('it was removed in the cluster');
    return token;
  }

  async release(name: Buffer, settings: ReleaseLockOptions): Promise<boolean> {
    checkObject('releaseLock takes options such as { owner }', settings);
    const { clock, logger, timeoutMs } = this.#deps;
    const usable = usableOptions(logger, 'releaseLock', settings, { owner: true, ...CALL_OPTIONS });
    const { owner } = settings;
    checkOwner(owner);
    const left = timeLeft(clock, { signal: usable.signal, timeout: usable.timeout ?? timeoutMs }, 1);
    // A callback that releases its own lock has finished with it. For any other holder, the release is a loss.
    const own = this.find(name, owner)?.grant;
    const isByCallback = own !== undefined && enclosingGrants(this.#deps, [name.toString('hex')]).includes(own);
    if (isByCallback && own.state === 'held' && (await own.release(left()))) return true;
    // The next holder can start before the response arrives.
    const key = keyOf(name, owner);
    this.#shortenRequested(key, validityFor(this.#deps.clock, 0));
    this.#handles.get(key)?.duration.lease.end('releaseLock was called');
    return this.#deps.caller.call(grantReleaseOwned(name, owner), left());
  }

  #shortenRequested(key: string, validity: Validity): void {
    for (const requested of this.#requested.get(key) ?? [])
      requested.validity = earlierOf(requested.validity, validity);
  }
}

function keyOf(name: Buffer, owner: string): string {
  return `${name.toString('hex')} ${owner}`;
}
