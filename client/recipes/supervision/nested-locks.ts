/**
 * Tracks the locks that a callback with a time limit acquires. A stall does not release them, because the callback may still
 * use what they protect, so they are a reason to restart the process. Callbacks without a limit create no async context.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock } from '../../lib/clock.ts';
import { peekAborted } from '../../lib/signal-use.ts';
import type { RegistryDeps, UnfinishedCallbacks } from './unfinished-callbacks.ts';

interface NestedDeps extends RegistryDeps {
  readonly tasks: { readonly unfinished: UnfinishedCallbacks };
}

/** A held lock, semaphore permit or term. */
export interface NestedLock {
  readonly label: string;
  readonly stopSignal: AbortSignal;
  whenEnded(callback: () => void): void;
}

/** Holds the locks of a callback until that callback ends. A leftover timer keeps the frame alive, but not the locks. */
interface Frame {
  locks?: NestedLocks | undefined;
  /** Set by `reserveFrame` until the callback starts. */
  isReserved?: boolean;
}

const frames = new AsyncLocalStorage<Frame>();

export class NestedLocks {
  readonly #deps: NestedDeps;
  readonly #describe: () => string;
  /** After the stall, each lock has a function that withdraws its reason for a restart. */
  readonly #held = new Map<NestedLock, (() => void) | undefined>();
  #isRunning = true;
  #hasStalled = false;

  /** `describe` names the callback's work, such as `the feed "mail"`. */
  constructor(deps: NestedDeps, describe: () => string) {
    this.#deps = deps;
    this.#describe = describe;
  }

  /**
   * Returns the locks of the innermost running callback with a limit that encloses the current code. `clock` identifies
   * the process, because a test cluster simulates several processes in one.
   */
  static enclosing(clock: Clock): NestedLocks | undefined {
    const locks = frames.getStore()?.locks;
    return locks !== undefined && locks.#deps.clock === clock ? locks : undefined;
  }

  async run<Result>(callback: () => Result): Promise<Awaited<Result>> {
    const outer = frames.getStore();
    const frame: Frame = outer?.isReserved === true ? outer : {};
    frame.isReserved = false;
    frame.locks = this;
    try {
      return await frames.run(frame, callback);
    } finally {
      frame.locks = undefined;
      this.#isRunning = false;
    }
  }

  add(lock: NestedLock): void {
    this.#held.set(lock, this.#hasStalled ? this.#report(lock) : undefined);
    lock.whenEnded(() => this.remove(lock));
  }

  remove(lock: NestedLock): void {
    this.#held.get(lock)?.();
    this.#held.delete(lock);
  }

  /** Records that the callback has stalled. Call it at most once. */
  onStall(): void {
    this.#hasStalled = true;
    for (const lock of this.#held.keys()) this.#held.set(lock, this.#report(lock));
  }

  #report(lock: NestedLock): () => void {
    const reason = `the stalled callback of ${this.#describe()} still holds the lock ${lock.label}`;
    // A callback that has ended may have left the lock to healthy code, unless that code ignores a stop.
    const isStuck = (): boolean => this.#isRunning || peekAborted(lock.stopSignal);
    return this.#deps.tasks.unfinished.addRestartReason(this.#deps, () => (isStuck() ? reason : undefined));
  }
}

/**
 * Adds the result of `acquiring` to the locks of the enclosing callback, if any. Call it in the async context of the
 * application's call, which is lost in the queue of a lock.
 */
export function trackNested<Lock extends NestedLock | null>(clock: Clock, acquiring: Promise<Lock>): Promise<Lock> {
  const locks = NestedLocks.enclosing(clock);
  if (locks === undefined) return acquiring;
  return acquiring.then((lock) => {
    if (lock !== null) locks.add(lock);
    return lock;
  });
}

/** Makes the current async context count as part of the next callback that starts in it. `node-cron` calls its job there. */
export function reserveFrame(): void {
  frames.enterWith({ isReserved: true });
}
