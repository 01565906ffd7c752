/** Counts what the keys of a store and their history take on disk and on the heap. */
import { KEY_BYTES, LIVE_KEY_BYTES, OLD_VERSION_BYTES, stringBytes, VERSION_LIST_BYTES } from '../heap-bytes.ts';
import type { KeyValue } from '../model/result.ts';
import { storedBytes } from './revision.ts';

/** An amount of data: its estimated size on disk, which the quota limits, and on the heap. */
export interface Size {
  readonly bytes: number;
  readonly heapBytes: number;
}

export const NO_SIZE: Size = { bytes: 0, heapBytes: 0 };

/** The heap that a key takes without its value and old versions, which is all that remains of a deleted key. */
function keyHeapBytes(key: string): number {
  return KEY_BYTES + stringBytes(key.length);
}

export class StoreSize {
  /** All versions that compaction has not removed yet. */
  bytes = 0;
  /** The current versions of existing keys. */
  liveBytes = 0;
  liveHeapBytes = 0;
  /** Old versions and deleted keys. */
  historyHeapBytes = 0;
  #lastDeletedAt = 0;
  #lastDeleted = { bytes: 0, heapBytes: 0 };

  /** Returns what remains of the keys that `revision` deleted, if no later revision has deleted any. */
  deletedAt(revision: number): Size {
    return revision === this.#lastDeletedAt ? this.#lastDeleted : NO_SIZE;
  }

  /**
   * Counts a new version. `before` is the version that it replaces, if the key existed. `versions` is the number of
   * versions that the key has now.
   */
  add(kv: KeyValue, before: KeyValue | undefined, versions: number): void {
    const bytes = storedBytes(kv);
    const keyBytes = keyHeapBytes(kv.key);
    this.bytes += bytes;
    if (versions > 1) this.historyHeapBytes += OLD_VERSION_BYTES + (versions === 2 ? VERSION_LIST_BYTES : 0);
    if (before !== undefined) {
      this.liveBytes -= storedBytes(before);
      this.liveHeapBytes -= keyBytes + LIVE_KEY_BYTES + stringBytes(before.value.length);
    } else if (versions > 1) this.historyHeapBytes -= keyBytes;
    if (kv.version > 0) {
      this.liveBytes += bytes;
      this.liveHeapBytes += keyBytes + LIVE_KEY_BYTES + stringBytes(kv.value.length);
      return;
    }
    this.historyHeapBytes += keyBytes;
    if (kv.modRevision !== this.#lastDeletedAt) this.#lastDeleted = { bytes: 0, heapBytes: 0 };
    this.#lastDeletedAt = kv.modRevision;
    this.#lastDeleted.bytes += bytes;
    this.#lastDeleted.heapBytes += keyBytes;
  }

  /** Counts the removal of a key's oldest version, which took `bytes` on disk. The key has `versions` left. */
  remove(key: string, bytes: number, versions: number): void {
    this.bytes -= bytes;
    this.historyHeapBytes -= removedHeapBytes(key, versions);
  }
}

/** Returns the heap that removing a key's oldest version frees, if the key then has `versions` left. */
export function removedHeapBytes(key: string, versions: number): number {
  return versions === 0 ? keyHeapBytes(key) : OLD_VERSION_BYTES + (versions === 1 ? VERSION_LIST_BYTES : 0);
}
