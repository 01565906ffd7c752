import { closableIterator } from '../../api/closable-iterator.ts';
import { integerIn } from '../../api/decimal.ts';
import { READ_OPTIONS, type ReadOptions } from '../../api/kv.ts';
import type { AddOptions } from '../../api/txn.ts';
import type { Watch } from '../../api/watch.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { checkOptions } from '../../core/option-names.ts';
import type { PlainOptions } from '../../core/plain-options.ts';
import { RangeMirror } from '../runtime/range-mirror.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import type { AddResult } from '../../wire/txn-wire.ts';

/**
 * An integer that all clients share. It starts at 0.
 *
 * @example
 * ```ts
 * const { value } = await client.counter('visits').add();
 * ```
 */
export class Counter {
  readonly #deps: RecipeDeps;
  readonly #key: string;

  /** @internal */
  constructor(deps: RecipeDeps, key: string) {
    this.#deps = deps;
    this.#key = key;
  }

  /** Atomically adds `delta` (default: 1), and returns the new value. See {@link Kv.add}. */
  add(delta = 1, options: AddOptions & CallOptions = {}): Promise<AddResult> {
    return this.#deps.kv.add(this.#key, delta, options);
  }

  /** Returns the value. Rejects with NOT_AN_INTEGER if the counter's key was overwritten with something else. */
  async get(options: ReadOptions = {}): Promise<number> {
    checkOptions('counter.get', options, READ_OPTIONS);
    return integerIn(await this.#deps.kv.get(this.#key, options));
  }

  /** Yields the current value, and then each change. Changes that arrive together yield only the newest value. */
  watch(options: { readonly signal?: AbortSignal } & PlainOptions = {}): AsyncIterableIterator<number> {
    checkOptions('counter.watch', options, { signal: true });
    const { signal } = options;
    const watch = this.#deps.watch(this.#key, { initial: true, ...(signal && { signal }) });
    return closableIterator(readValues(watch), () => watch.close());
  }
}

async function* readValues(watch: Watch): AsyncGenerator<number, void, undefined> {
  const copy = new RangeMirror();
  for await (const batch of watch) {
    copy.apply(batch);
    const [entry = null] = copy.keys.values();
    if (copy.isKnown) yield integerIn(entry);
  }
}
