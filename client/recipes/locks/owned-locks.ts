/** Extends and releases expiring locks by their owner ID, and keeps this client's handles of those locks in step. */
import type { CallOptions } from '../../calls/caller.js';
import { checkObject } from '../../core/argument-types.js';
import { momentOf } from '../../core/lease-deadline.js';
import { CALL_OPTIONS, checkOptions, type OptionPolicy, rejectAll } from '../../core/option-names.js';
import { onAbort } from '../../lib/on-abort.js';
import { grantExtend, grantReleaseOwned } from '../../wire/grant-wire.js';
import type { EventDeps } from './await-event.js';
import { checkOwner, durationOf } from './expiry-options.js';
import type { LockDuration } from './lock-duration.js';
import { throwAsUnsupported } from './unsupported-mode.js';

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
  readonly token: number;
  readonly duration: LockDuration;
}

export class OwnedLocks {
  readonly #deps: Pick<EventDeps, 'caller' | 'clock'> & OptionPolicy;
  /** The handles that have not ended, by lock name and owner. The cluster's limit on expiring locks bounds them. */
  readonly #handles = new Map<string, Handle>();

  constructor(deps: Pick<EventDeps, 'caller' | 'clock'> & OptionPolicy) {
    this.#deps = deps;
  }

  add(names: readonly Buffer[], owner: string, handle: Handle): void {
    const keys = names.map((name) => keyOf(name, owner));
    for (const key of keys) this.#handles.set(key, handle);
    onAbort(handle.duration.lease.signal, () => {
      for (const key of keys) if (this.#handles.get(key) === handle) this.#handles.delete(key);
    });
  }

  async extend(name: Buffer, settings: ExtendLockOptions): Promise<boolean> {
    const { caller, clock } = this.#deps;
    checkObject('extendLock takes options such as { owner, duration }', settings);
    const { owner, duration, ...options } = settings;
    checkOptions(this.#deps, 'extendLock', settings, { owner: true, duration: true, ...CALL_OPTIONS }, rejectAll);
    checkOwner(owner);
    const extension = { sent: momentOf(clock), durationMs: durationOf(this.#deps, duration) };
    const handle = this.#handles.get(keyOf(name, owner));
    handle?.duration.extending(extension);
    const request = grantExtend(name, owner, extension.durationMs);
    const token = await caller.call(request, options).catch(throwAsUnsupported('duration'));
    if (token === handle?.token) handle.duration.extended(extension);
    else handle?.duration.lease.end('it was removed in the cluster');
    return token > 0;
  }

  async release(name: Buffer, settings: ReleaseLockOptions): Promise<boolean> {
    checkObject('releaseLock takes options such as { owner }', settings);
    const { owner, ...options } = settings;
    checkOptions(this.#deps, 'releaseLock', settings, { owner: true, ...CALL_OPTIONS }, rejectAll);
    checkOwner(owner);
    // The next holder can start before the response arrives.
    this.#handles.get(keyOf(name, owner))?.duration.lease.end('releaseLock was called');
    return this.#deps.caller.call(grantReleaseOwned(name, owner), options).catch(throwAsUnsupported('duration'));
  }
}

function keyOf(name: Buffer, owner: string): string {
  return `${name.toString('hex')} ${owner}`;
}
