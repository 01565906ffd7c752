/** The lifecycle that mirrors and configurations share: one watch in the background, listeners, and a final error. */
import type { Watch, WatchBatch } from '../../api/watch.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { withTimeout } from '../../calls/waiting.ts';
import { checkCapacity } from '../../core/capacity.ts';
import { invalid } from '../../core/numbers.ts';
import { type Revision, revision } from '../../core/ids.ts';
import { messageOf, QuorateError } from '../../core/quorate-error.ts';
import { reportCaught } from '../../lib/callback-observer.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import type { KeyRange } from '../../wire/key-range.ts';

/** Local state that follows keys in the cluster. Reading it never waits, and it stays readable after it has ended. */
export abstract class LiveView<Change> implements AsyncDisposable {
  readonly #deps: RecipeDeps;
  readonly #name: string;
  readonly #watch: Watch;
  readonly #listeners = new Set<(change: Change) => void>();
  readonly #ended = new AbortController();
  #revision = revision(0);
  #isSynced = false;

  /** @internal `name` identifies the view in log messages. */
  protected constructor(deps: RecipeDeps, range: KeyRange, name: string) {
    this.#deps = deps;
    this.#name = name;
    this.#watch = deps.watch(range, { initial: true });
  }

  /** The revision of the store that the local state reflects. */
  get revision(): Revision {
    return this.#revision;
  }

  /** Whether updates have stopped: the connection is lost, the state is being reloaded, or the view has ended. */
  get stale(): boolean {
    return !this.#isSynced || this.#watch.isInterrupted || this.#ended.signal.aborted;
  }

  /** Aborts when updates end permanently: with CLOSED after `close`, or with an error such as PERMISSION_DENIED. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /**
   * Calls `listener` for each change, after the local state shows it. Returns a function that removes the listener.
   *
   * @throws INVALID_ARGUMENT if `listener` is not a function, or TOO_MANY_WAITING beyond 65,536 listeners.
   */
  onChange(listener: (change: Change) => void): () => void {
    if (typeof listener !== 'function') throw invalid('a listener must be a function', listener);
    checkCapacity(`listeners of ${this.#name}`, this.#listeners.size);
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Stops the updates. Idempotent. */
  close(): void {
    this.#end(new QuorateError('CLOSED', { detail: `${this.#name} is closed` }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** @internal Starts the watch, and waits for the first complete state. There is no default timeout. */
  async start({ signal, timeout }: CallOptions): Promise<this> {
    const loaded = Promise.withResolvers<void>();
    void this.#follow(loaded.resolve).then(() => loaded.reject(this.#ended.signal.reason));
    try {
      await withTimeout(this.#deps.clock, { signal, timeout }, loaded.promise, `${this.#name} did not load in time`);
      return this;
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** @internal Processes one batch of the watch. The next batch waits for it. */
  protected abstract take(batch: WatchBatch): Promise<void>;

  /** @internal Records that the local state has just become that of `at`, and reports the changes. */
  protected publish(at: Revision, changes: readonly Change[]): void {
    this.#revision = at;
    this.#isSynced = true;
    for (const change of changes) {
      for (const listener of this.#listeners) {
        const warn = (error: unknown): void => {
          reportCaught(this.#deps.logger, `a listener of ${this.#name}`, error);
          this.#deps.logger.warn(`a listener of ${this.#name} failed: ${messageOf(error)}`, error);
        };
        // A listener may be an async function.
        (async () => listener(change))().catch(warn);
      }
    }
  }

  async #follow(onLoaded: () => void): Promise<void> {
    try {
      for await (const batch of this.#watch) {
        if (batch.kind === 'resync') this.#isSynced = false;
        await this.take(batch);
        if (this.#isSynced) onLoaded();
      }
      this.close();
    } catch (error) {
      const shouldLog = this.#revision > 0 && !this.#ended.signal.aborted;
      if (shouldLog) this.#deps.logger.error(`${this.#name} no longer receives updates: ${messageOf(error)}`);
      this.#end(error);
    }
  }

  #end(reason: unknown): void {
    this.#ended.abort(reason);
    this.#watch.close();
    this.#listeners.clear();
  }
}
