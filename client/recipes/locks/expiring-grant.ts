/** The handle of an expiring lock. */
import type { CallOptions } from '../../calls/caller.js';
import { isQuorateError, isUnavailable } from '../../core/quorate-error.js';
import { grantRelease } from '../../wire/grant-wire.js';
import { Grant, type GrantArgs, type GrantState } from './grant.js';
import type { LockDuration } from './lock-duration.js';

export class ExpiringGrant extends Grant {
  readonly #deps: GrantArgs['deps'];
  readonly #duration: LockDuration;
  #lateRelease: Promise<boolean> | undefined;

  constructor(args: Omit<GrantArgs, 'use' | 'keep'> & { readonly owner: string }, duration: LockDuration) {
    const { lease } = duration;
    // After a failed release, the client retries until the deadline.
    const end = (isClean: boolean): unknown => isClean && lease.end('it was released');
    super({ ...args, use: { lease, isRetired: false, end }, keep: undefined });
    this.#deps = args.deps;
    this.#duration = duration;
  }

  /** An expiring lock needs no keepalives, so it is never in `jeopardy`. */
  override get state(): GrantState {
    const state = super.state;
    return state === 'jeopardy' ? 'held' : state;
  }

  /** Sends the release after the local deadline too, because another process may have extended the lock. */
  override async release(options: CallOptions = {}): Promise<boolean> {
    if (await super.release(options)) return true;
    if (!this.#duration.hasExpired) return false;
    this.#lateRelease ??= this.#deps.caller.call(grantRelease(this.attempt), options).catch((error: unknown) => {
      this.#lateRelease = undefined;
      if (isUnavailable(error) || isQuorateError(error, 'CLOSED')) return false;
      throw error;
    });
    return this.#lateRelease;
  }

  override toJSON(): object {
    return { ...super.toJSON(), owner: this.owner };
  }
}
