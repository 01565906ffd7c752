/**
 * Limits how much one request writes. A small request can write a lot, such as a delete of all keys or puts with
 * ignoreValue on large values, and all of it must fit into one atomic batch of the storage engine. The check is
 * deterministic, so every member rejects the same requests.
 */
import type { ByteString } from '../../lib/bytes.ts';
import type { PutCommand } from '../model/command.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { KeyValue } from '../model/result.ts';
import { isSingleKey, type KeyRange } from '../model/key-range.ts';
import type { PreparedKeys } from './revision-writer.ts';
import type { Store } from './store.ts';
import { REQUEST_WRITE_BYTES_MAX, REQUEST_WRITES_MAX } from '../model/write-limits.ts';

export class WriteSize {
  readonly #store: Store;
  readonly #prepared: PreparedKeys | undefined;
  #writes = 0;
  #bytes = 0;
  #hasDeleted = false;
  /** The keys that the request attaches to each lease, by lease ID. Allocated lazily, because most puts have no lease. */
  #attached: Map<bigint, { keys: number; bytes: number }> | undefined;

  constructor(store: Store, prepared?: PreparedKeys) {
    this.#store = store;
    this.#prepared = prepared;
  }

  addPut(put: PutCommand): Refusal | undefined {
    const kept = put.ignoreValue ? this.#store.live(put.key) : undefined;
    return this.addWrite(put.key.length + (kept ?? put).value.length);
  }

  /**
   * Counts a key toward the limits of its lease. Keys that the request detaches are not subtracted, so a request that
   * would just fit may be rejected.
   */
  attach(key: ByteString, lease: bigint): Refusal | undefined {
    if (lease === 0n || this.#store.live(key)?.lease === lease) return undefined;
    this.#attached ??= new Map();
    const load = this.#attached.get(lease) ?? { keys: 0, bytes: 0 };
    this.#attached.set(lease, load);
    load.keys += 1;
    load.bytes += key.length;
    return this.#store.leases.checkRoom(lease, load.keys, load.bytes);
  }

  /** Like `attach`, unless the key exists and no earlier operation of the request can have deleted it. */
  attachIfNew(key: ByteString, lease: bigint): Refusal | undefined {
    return this.#hasDeleted || this.#store.live(key) === undefined ? this.attach(key, lease) : undefined;
  }

  /** Counts the keys that a delete removes, and stops scanning at the limit. */
  addDelete(range: KeyRange): Refusal | undefined {
    this.#hasDeleted = true;
    if (isSingleKey(range)) return this.addWrite(range.key.length);
    let refusal: Refusal | undefined;
    const fits = ({ key }: KeyValue): boolean => {
      refusal = this.addWrite(key.length);
      return refusal === undefined;
    };
    const prepared = this.#prepared?.get(range);
    if (prepared === undefined) this.#store.everyLive(range, fits);
    else prepared.every(({ event }) => fits(event.kv));
    return refusal;
  }

  /** Counts the writes of `count` keys, whose keys and values have `bytes` in total. */
  addWrite(bytes: number, count = 1): Refusal | undefined {
    this.#writes += count;
    this.#bytes += bytes;
    if (this.#writes > REQUEST_WRITES_MAX) {
      return refuse('TOO_MANY_WRITES', `more than ${REQUEST_WRITES_MAX} keys in one request`);
    }
    if (this.#bytes <= REQUEST_WRITE_BYTES_MAX) return undefined;
    return refuse('TOO_MANY_WRITES', `more than ${REQUEST_WRITE_BYTES_MAX} bytes in one request`);
  }
}
