/** Keeps a local copy of a key range from the batches of a watch with `initial: true`. */
import type { WatchBatch } from '../api/watch.js';
import type { KeyValue } from '../wire/key-value.js';

export class RangeMirror {
  readonly #keys = new Map<string, KeyValue>();
  #isKnown = false;

  /** The current entries, by key. */
  get keys(): ReadonlyMap<string, KeyValue> {
    return this.#keys;
  }

  /** False while the initial snapshot, or the snapshot after a resync, is incomplete. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  apply(batch: WatchBatch): void {
    switch (batch.kind) {
      case 'resync':
        this.#keys.clear();
        this.#isKnown = false;
        break;
      case 'initial':
        for (const kv of batch.entries) this.#keys.set(kv.key, kv);
        break;
      case 'synced':
        this.#isKnown = true;
        break;
      case 'events':
        for (const event of batch.events) {
          if (event.kind === 'put') this.#keys.set(event.kv.key, event.kv);
          else this.#keys.delete(event.key);
        }
        break;
    }
  }
}
