/**
 * The registry of a client's unfinished callbacks. It keeps the process from running work beside its own earlier callback,
 * counts the callbacks that have outlived their ownership, and decides `isLive`.
 */
import type { Lease } from '../../api/lease.ts';
import type { ClientState } from '../../calls/caller.ts';
import { type TimeLeft, waitAtMost, withTimeout } from '../../calls/waiting.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';

/** How long work waits for an earlier callback, which may never return. */
const EARLIER_CALLBACK_MS_MAX = 30_000;
/** How long a reason must apply without an outage. A callback that obeys its signal or waits for the cluster ends sooner. */
const LASTS_MS = 30_000;
const CHECK_MS = 1_000;
const LOG_EVERY_MS = 60_000;
/** The most callbacks or reasons that one log message names. */
const NAMED_MAX = 3;

export interface RegistryDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly state: () => ClientState;
  /** Shows an outage of etcd, during which the state stays `connected`. */
  readonly lastFailure?: () => string | undefined;
}

/** A callback that still runs after the loss of its ownership, and so keeps this process out of its work. */
export interface Abandoned {
  /** Describes the callback's work in the log, such as `the feed "mail"`. */
  readonly work: string;
  /** Set after a stall. It identifies the election, feed or partition set that this client must not win back yet. */
  readonly blocks?: string | undefined;
  /** The stalled partition of the set. */
  readonly index?: number;
  /** Returns whether a restart of the process would let the work continue. Default: never. */
  readonly needsRestart?: (() => boolean) | undefined;
}

/** An abandoned callback, or a lock or call that a hung callback holds up. */
interface Stuck {
  readonly abandoned?: Abandoned;
  /** Returns a sentence for the log while a restart would let work continue, and otherwise undefined. */
  readonly restartReason: () => string | undefined;
  /** How long the reason has applied. It sums the intervals between checks, so a pause of the process does not count. */
  appliedMs: number;
}

interface Running {
  readonly lease: Lease;
  /** Set by the first wait. */
  wait?: { readonly ended: PromiseWithResolvers<void>; readonly until: number };
}

export class UnfinishedCallbacks {
  /** The latest running callback for each piece of work, by a unique description such as `the schedule "sync"`. */
  readonly #running = new Map<string, Running>();
  readonly #stuck = new Set<Stuck>();
  #nextRemoval: PromiseWithResolvers<void> | undefined;
  #timer: Timer | undefined;
  /** Set when something is first stuck. */
  #deps: RegistryDeps | undefined;
  #logAbandonedAt: number | undefined;
  #logReasonsAt = 0;
  #isClosed = false;

  /** False if only a restart of this process lets some work continue. */
  get isLive(): boolean {
    return this.#lastingReasons().length === 0;
  }

  get abandoned(): readonly Abandoned[] {
    return [...this.#stuck].flatMap(({ abandoned }) => abandoned ?? []);
  }

  /** Records that a callback runs under `lease`. Returns a function to call when the callback has ended. */
  begin(work: string, lease: Lease): () => void {
    const callback: Running = { lease };
    this.#running.set(work, callback);
    return () => this.#forget(work, callback);
  }

  /** Whether new work must wait for an earlier callback of `work`, which an outage has left without its lease. */
  hasEarlier(work: string): boolean {
    const callback = this.#running.get(work);
    // A callback that a timeout or an operator has ended probably hangs.
    if (callback === undefined || !callback.lease.wasLostInOutage) return false;
    const { lease, wait } = callback;
    // The work can take a TTL to return to this process. A callback that also outlasts the time limit probably hangs.
    return wait !== undefined || !lease.hasBeenGivenUpFor(lease.ttlMs + EARLIER_CALLBACK_MS_MAX);
  }

  /** Waits until the earlier callback ends, `signal` aborts, or the first wait's time limit has passed. Returns the duration. */
  async waitForEarlier({ clock, logger }: RegistryDeps, work: string, signal: AbortSignal): Promise<number> {
    const callback = this.#running.get(work);
    if (callback === undefined || !callback.lease.wasLostInOutage) return 0;
    const startedAt = clock.now();
    callback.wait ??= { ended: Promise.withResolvers(), until: clock.now() + EARLIER_CALLBACK_MS_MAX };
    const { ended, until } = callback.wait;
    await waitAtMost(clock, until - clock.now(), ended.promise, signal);
    const waitedMs = Math.min(clock.now() - startedAt, EARLIER_CALLBACK_MS_MAX);
    if (signal.aborted || this.#running.get(work) !== callback) return waitedMs;
    logger.warn(
      `${work} no longer waits for its earlier callback, which still runs after ${EARLIER_CALLBACK_MS_MAX} ms`,
    );
    this.#forget(work, callback);
    return waitedMs;
  }

  /** Records an abandoned callback until the returned function is called. */
  abandon(deps: RegistryDeps, abandoned: Abandoned): () => void {
    const restartReason = (): string | undefined =>
      abandoned.needsRestart?.() === true ? keptOutOf(abandoned.work) : undefined;
    this.#logAbandonedAt ??= deps.clock.now() + LOG_EVERY_MS;
    return this.#add(deps, { abandoned, restartReason, appliedMs: 0 });
  }

  /** Checks `restartReason` once a second, until the returned function is called. */
  addRestartReason(deps: RegistryDeps, restartReason: Stuck['restartReason']): () => void {
    return this.#add(deps, { restartReason, appliedMs: 0 });
  }

  /** Returns the stalled callbacks that keep this client out of `work`. */
  blocking(work: string): readonly Abandoned[] {
    return this.abandoned.filter(({ blocks }) => blocks === work);
  }

  /** Waits until no stalled callback blocks `work`. Rejects with DEADLINE_EXCEEDED or CANCELED. */
  async outlastStalled(deps: RegistryDeps, work: string, left: TimeLeft): Promise<void> {
    if (this.blocking(work).length === 0) return;
    const detail = `a stalled callback of ${work} is still running`;
    const withdrawReason = this.addRestartReason(deps, () => keptOutOf(work));
    try {
      while (this.blocking(work).length > 0)
        await withTimeout(deps.clock, left(), (this.#nextRemoval ??= Promise.withResolvers()).promise, detail);
    } finally {
      withdrawReason();
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#stopChecking();
  }

  #forget(work: string, callback: Running): void {
    if (this.#running.get(work) === callback) this.#running.delete(work);
    callback.wait?.ended.resolve();
  }

  #add(deps: RegistryDeps, stuck: Stuck): () => void {
    this.#deps = deps;
    this.#stuck.add(stuck);
    if (this.#timer === undefined && !this.#isClosed) this.#checkLater(deps);
    return () => {
      this.#stuck.delete(stuck);
      if (this.#stuck.size === 0) this.#stopChecking();
      this.#nextRemoval?.resolve();
      this.#nextRemoval = undefined;
    };
  }

  get #isConnected(): boolean {
    return this.#deps?.state() === 'connected' && this.#deps.lastFailure?.() === undefined;
  }

  /** Returns the distinct reasons for a restart that have lasted, and still apply. */
  #lastingReasons(): readonly string[] {
    if (!this.#isConnected) return [];
    const lasting = [...this.#stuck].filter(({ appliedMs }) => appliedMs >= LASTS_MS);
    return [...new Set(lasting.flatMap(({ restartReason }) => restartReason() ?? []))];
  }

  #checkLater(deps: RegistryDeps): void {
    const check = (): void => {
      this.#checkLater(deps);
      const isConnected = this.#isConnected;
      for (const stuck of this.#stuck)
        stuck.appliedMs = isConnected && stuck.restartReason() !== undefined ? stuck.appliedMs + CHECK_MS : 0;
      if (deps.clock.now() >= (this.#logAbandonedAt ?? Infinity)) this.#logAbandoned(deps);
      if (deps.clock.now() >= this.#logReasonsAt) this.#logReasons(deps);
    };
    this.#timer = deps.clock.setTimer(check, CHECK_MS, { unref: true });
  }

  #logAbandoned({ clock, logger }: RegistryDeps): void {
    const works = this.abandoned.map(({ work }) => work);
    this.#logAbandonedAt = works.length === 0 ? undefined : clock.now() + LOG_EVERY_MS;
    if (works.length === 0) return;
    logger.warn(
      `an abandoned callback still runs, and keeps this process out of its work: ${firstOf(works).join(', ')}. ` +
        'Pass its signal to every call that can hang, or restart the process',
    );
  }

  #logReasons({ clock, logger }: RegistryDeps): void {
    const reasons = this.#lastingReasons();
    if (reasons.length === 0) return;
    this.#logReasonsAt = clock.now() + LOG_EVERY_MS;
    logger.warn(`this process needs a restart, so isLive is false: ${firstOf(reasons).join('; ')}`);
  }

  #stopChecking(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#logAbandonedAt = undefined;
  }
}

function keptOutOf(work: string): string {
  return `an abandoned callback keeps it out of ${work}`;
}

function firstOf(names: readonly string[]): readonly string[] {
  return names.length > NAMED_MAX ? [...names.slice(0, NAMED_MAX), `${names.length - NAMED_MAX} more`] : names;
}
