/** Gives the result of `once` to a crowd of waiters as soon as it is stored. A client has one watch for each key. */
import { ownCopy } from '../../../common/own-copy.ts';
import { withLinkedSignal } from '../../calls/waiting.ts';
import { KeyValue } from '../../wire/key-value.ts';
import type { WhileCrowded } from '../locks/crowded-wait.ts';
import { untilRange } from '../runtime/range-mirror.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';

interface SharedWatch {
  /** Aborts with the stored entry, or without one when the last waiter has left. */
  readonly ending: AbortController;
  waiters: number;
}

export class OnceResults {
  readonly #deps: RecipeDeps;
  readonly #byKey = new Map<string, SharedWatch>();

  constructor(deps: RecipeDeps) {
    this.#deps = deps;
  }

  /** Returns a wrapper that cancels a wait for the lock when `key` exists, and then calls `onStored`. */
  unlessStored(key: string, onStored: (value: Uint8Array) => void): WhileCrowded {
    return async (signal, wait) => {
      const awaited = this.#byKey.get(key) ?? this.#watch(key);
      const { ending } = awaited;
      awaited.waiters += 1;
      try {
        return await withLinkedSignal([signal, ending.signal], wait);
      } finally {
        const entry: unknown = ending.signal.reason;
        // Each caller decodes its own copy, because a codec may return the bytes themselves.
        if (entry instanceof KeyValue) onStored(ownCopy(entry.value));
        awaited.waiters -= 1;
        if (awaited.waiters === 0) ending.abort();
      }
    };
  }

  #watch(key: string): SharedWatch {
    const ending = new AbortController();
    const awaited = { ending, waiters: 0 };
    this.#byKey.set(key, awaited);
    ending.signal.addEventListener('abort', () => this.#byKey.delete(key));
    untilRange(this.#deps, key, { signal: ending.signal }, ([first]) => first?.[1]).then(
      (entry) => ending.abort(entry),
      // Without the watch, each waiter reads the result when it gets the lock.
      () => undefined,
    );
    return awaited;
  }
}
