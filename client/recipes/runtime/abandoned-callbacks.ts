/**
 * Tracks the callbacks that still run after the loss of their ownership, and so keep this process out of their work:
 * a call, schedule or worker waits for each of them. Only the end of the callback or a restart of the process ends that.
 */
import { createDeferred, type Deferred } from '#common/deferred.js';
import type { Timer } from '../../lib/clock.js';
import type { RestartDeps, RestartReasons } from './restart-reasons.js';

const LOG_EVERY_MS = 60_000;
/** The most callbacks that one log message names. */
const NAMED_MAX = 3;

export interface Abandoned {
  /** Describes the callback's work in the log, such as `the feed "mail"`. */
  readonly work: string;
  /** Set after a stall. It identifies the election, feed or partition set that this client must not win back yet. */
  readonly blocks?: string;
  /** The stalled partition of the set. */
  readonly index?: number;
  /** Returns whether a restart of the process would let the work continue, which decides `isLive`. Default: never. */
  readonly needsRestart?: () => boolean;
}

/** The reason for a restart while an abandoned callback blocks `work`. */
export function keptOutOf(work: string): string {
  return `an abandoned callback keeps it out of ${work}`;
}

export class AbandonedCallbacks {
  /** The key is the lock or partition that the callback has lost. */
  readonly #byOwner = new Map<object, Abandoned & { readonly withdrawReason: (() => void) | undefined }>();
  readonly #restartReasons: RestartReasons;
  #nextRemoval: Deferred<void> | undefined;
  #logTimer: Timer | undefined;
  #isClosed = false;

  constructor(restartReasons: RestartReasons) {
    this.#restartReasons = restartReasons;
  }

  get count(): number {
    return this.#byOwner.size;
  }

  /** Records a callback until `remove`. A further call for the same `owner` changes nothing. */
  add(deps: RestartDeps, owner: object, callback: Abandoned): void {
    if (this.#byOwner.has(owner)) return;
    const { work, needsRestart } = callback;
    const withdrawReason =
      needsRestart && this.#restartReasons.add(deps, () => (needsRestart() ? keptOutOf(work) : undefined));
    this.#byOwner.set(owner, { ...callback, withdrawReason });
    if (this.#logTimer === undefined && !this.#isClosed) this.#logLater(deps);
  }

  remove(owner: object): void {
    const callback = this.#byOwner.size === 0 ? undefined : this.#byOwner.get(owner);
    if (callback === undefined) return;
    this.#byOwner.delete(owner);
    callback.withdrawReason?.();
    if (this.#byOwner.size === 0) this.#stopLogging();
    this.#nextRemoval?.resolve();
    this.#nextRemoval = undefined;
  }

  /** Returns the stalled callbacks that keep this client out of `work`. */
  blocking(work: string): readonly Abandoned[] {
    return [...this.#byOwner.values()].filter(({ blocks }) => blocks === work);
  }

  /** Resolves when any callback has ended. */
  nextRemoval(): Promise<void> {
    this.#nextRemoval ??= createDeferred();
    return this.#nextRemoval.promise;
  }

  close(): void {
    this.#isClosed = true;
    this.#stopLogging();
  }

  #logLater(deps: RestartDeps): void {
    const log = (): void => {
      const all = [...this.#byOwner.values()];
      const names = all.slice(0, NAMED_MAX).map(({ work }) => work);
      if (all.length > NAMED_MAX) names.push(`${all.length - NAMED_MAX} more`);
      this.#logLater(deps);
      deps.logger.warn(
        `an abandoned callback still runs, and keeps this process out of its work: ${names.join(', ')}. ` +
          'Pass its signal to every call that can hang, or restart the process',
      );
    };
    this.#logTimer = deps.clock.setTimer(log, LOG_EVERY_MS, { unref: true });
  }

  #stopLogging(): void {
    this.#logTimer?.cancel();
    this.#logTimer = undefined;
  }
}
