/** Decides `isLive` from the reasons, which the recipes register, why only a restart of this process lets work continue. */
import type { ClientState } from '../../calls/caller.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';

/** How long a reason must apply without an outage. A callback that obeys its signal or waits for the cluster ends sooner. */
const LASTS_MS = 30_000;
const CHECK_MS = 1_000;
const LOG_EVERY_MS = 60_000;
/** The most reasons that one log message names. */
const NAMED_MAX = 3;

export interface RestartDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly state: () => ClientState;
  /** Shows an outage of etcd, during which the state stays `connected`. */
  readonly lastFailure?: () => string | undefined;
}

/** Returns a sentence for the log while a restart would let work continue, and otherwise undefined. */
export type RestartReason = () => string | undefined;

interface Entry {
  readonly reason: RestartReason;
  /** The sum of the intervals between checks, so a pause of the process does not count. */
  appliedMs: number;
}

export class RestartReasons {
  readonly #entries = new Set<Entry>();
  #timer: Timer | undefined;
  /** Set by the first `add`. */
  #deps: RestartDeps | undefined;
  #nextLogAt = 0;
  #isClosed = false;

  get isLive(): boolean {
    return this.#lasting().length === 0;
  }

  /** Checks `reason` once a second, until the returned function is called. */
  add(deps: RestartDeps, reason: RestartReason): () => void {
    const entry: Entry = { reason, appliedMs: 0 };
    this.#deps = deps;
    this.#entries.add(entry);
    if (this.#timer === undefined && !this.#isClosed) this.#checkLater(deps);
    return () => {
      this.#entries.delete(entry);
      if (this.#entries.size === 0) this.#stopChecking();
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#stopChecking();
  }

  get #isConnected(): boolean {
    return this.#deps?.state() === 'connected' && this.#deps.lastFailure?.() === undefined;
  }

  /** Returns the distinct reasons that have lasted, and still apply. */
  #lasting(): readonly string[] {
    if (!this.#isConnected) return [];
    const lasting = [...this.#entries].filter(({ appliedMs }) => appliedMs >= LASTS_MS);
    return [...new Set(lasting.flatMap(({ reason }) => reason() ?? []))];
  }

  #checkLater(deps: RestartDeps): void {
    const check = (): void => {
      this.#checkLater(deps);
      const isConnected = this.#isConnected;
      for (const entry of this.#entries)
        entry.appliedMs = isConnected && entry.reason() !== undefined ? entry.appliedMs + CHECK_MS : 0;
      if (deps.clock.now() >= this.#nextLogAt) this.#log(deps);
    };
    this.#timer = deps.clock.setTimer(check, CHECK_MS, { unref: true });
  }

  #log({ clock, logger }: RestartDeps): void {
    const reasons = this.#lasting();
    if (reasons.length === 0) return;
    const named = reasons.slice(0, NAMED_MAX);
    if (reasons.length > NAMED_MAX) named.push(`${reasons.length - NAMED_MAX} more`);
    this.#nextLogAt = clock.now() + LOG_EVERY_MS;
    logger.warn(`this process needs a restart, so isLive is false: ${named.join('; ')}`);
  }

  #stopChecking(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
