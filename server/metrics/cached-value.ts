/** Caches for metric values that are slow to compute. */
import { systemClock, waitAtMost } from '../lib/clock.ts';

/** A scrape waits at most this long for a refresh and then uses the old value, because a disk may hang. */
const WAIT_MS_MAX = 500;
/** How long a computed value is reused. */
const FRESH_MS = 10_000;

export class CachedValue<Value> {
  readonly #compute: () => Promise<Value>;
  readonly #freshMs: number;
  #value: Value | undefined;
  #computedAt = -Infinity;
  #pending: Promise<void> | undefined;

  constructor(compute: () => Promise<Value>, freshMs = FRESH_MS) {
    this.#freshMs = freshMs;
    this.#compute = compute;
  }

  async value(): Promise<Value | undefined> {
    if (performance.now() - this.#computedAt < this.#freshMs) return this.#value;
    this.#pending ??= this.#refresh();
    await waitAtMost(systemClock, WAIT_MS_MAX, this.#pending);
    return this.#value;
  }

  async #refresh(): Promise<void> {
    try {
      this.#value = await this.#compute();
      this.#computedAt = performance.now();
    } catch {
      // The store is closed or its disk has failed, which is reported elsewhere.
      this.#value = undefined;
    } finally {
      this.#pending = undefined;
    }
  }
}

export const BRIEF_CACHE_MS = 200;

/** Wraps `read` in a short-lived cache, so that the metrics of one scrape share one expensive computation. */
export function cachedBriefly<T>(read: () => T): () => T {
  let known: { readonly value: T; readonly at: number } | undefined;
  return () => {
    const now = performance.now();
    if (known === undefined || now - known.at > BRIEF_CACHE_MS) known = { value: read(), at: now };
    return known.value;
  };
}
