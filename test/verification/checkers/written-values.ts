/** Maps each written value to its call. Values are unique per key, so reading one proves that its call took effect. */
import { describeOperation } from './describe.ts';
import type { Operation } from './operation.ts';
import { putsOf } from './operation-facts.ts';

export class WrittenValues {
  /** Keyed by value, then by key. */
  readonly #writers = new Map<string, Map<string, Operation>>();
  /** One message for each value that two calls wrote to the same key. Such a history cannot be checked. */
  readonly duplicates: readonly string[];

  constructor(history: readonly Operation[]) {
    const duplicates: string[] = [];
    for (const operation of history) {
      for (const { key, value } of putsOf(operation.call)) {
        const byKey = this.#writers.get(value) ?? new Map<string, Operation>();
        this.#writers.set(value, byKey);
        const other = byKey.get(key) ?? operation;
        if (other !== operation) {
          duplicates.push(
            `two calls write ${key}=${value}: ${describeOperation(other)}; ${describeOperation(operation)}`,
          );
        }
        byKey.set(key, other);
      }
    }
    this.duplicates = duplicates;
  }

  writerOf(key: string, value: string): Operation | undefined {
    return this.#writers.get(value)?.get(key);
  }

  /** Returns the keys that the value was written to. */
  keysOf(value: string): readonly string[] {
    return [...(this.#writers.get(value)?.keys() ?? [])];
  }
}
