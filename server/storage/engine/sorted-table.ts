/** The sorted in-memory map of an engine without files. It never changes a value, so tables can share their values. */
import { byteStringFrom, type ByteString } from '../../lib/bytes.ts';
import { SortedKeys } from '../../lib/sorted-keys.ts';
import type { EngineOp } from './engine.ts';

export class SortedTable {
  readonly #values = new SortedKeys<Buffer>();
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  clone(): SortedTable {
    const copy = new SortedTable();
    for (const [key, value] of this.entries('')) copy.#values.set(key, value);
    copy.#bytes = this.#bytes;
    return copy;
  }

  get(key: ByteString): Buffer | undefined {
    const value = this.#values.get(key);
    return value === undefined ? undefined : Buffer.from(value);
  }

  /** Keeps the values of `batch`, which the caller must not change afterward. */
  apply(batch: readonly EngineOp[]): void {
    for (const op of batch) {
      const key = byteStringFrom(op.key);
      const before = this.#values.get(key);
      if (before !== undefined) this.#bytes -= key.length + before.length;
      if (op.type === 'put') {
        this.#values.set(key, op.value);
        this.#bytes += key.length + op.value.length;
      } else this.#values.delete(key);
    }
  }

  /** Returns a snapshot of the pairs in the range. Without `lt`, the range has no upper bound. */
  entries(gte: ByteString, lt?: ByteString): readonly (readonly [ByteString, Buffer])[] {
    const pairs: (readonly [ByteString, Buffer])[] = [];
    this.#values.scan(gte, lt, Infinity, (value, key) => pairs.push([key, value]) > 0);
    return pairs;
  }
}
