/**
 * Estimates the heap that a member needs for restored data. It keeps its table of keys outside the heap, so that it also
 * works if the data is far too large for this process.
 */
import { crc32 } from 'node:zlib';
import { heapLimitFor } from '../lib/memory-budget.ts';
import {
  grantBytes,
  KEY_BYTES,
  LEASE_BYTES,
  LEASE_KEY_SET_BYTES,
  LEASED_KEY_BYTES,
  LIVE_KEY_BYTES,
  OLD_VERSION_BYTES,
  roleBytes,
  stringBytes,
  userBytes,
  VERSION_LIST_BYTES,
} from '../state/heap-bytes.ts';
import type { PutRevision, StateWrite } from '../state/model/result.ts';
import { REQUEST_WRITES_MAX } from '../state/model/write-limits.ts';

const MIB = 1024 * 1024;
/** The numbers in a slot of the table: the key's hash, its number of versions, and its heap if it exists now. */
const HASH = 0;
const VERSIONS = 1;
const LIVE_BYTES = 2;
const SLOT = 3;

export class HeapEstimate {
  /** A hash table with linear probing. Keys with equal hashes count as one: about 0.1 % of ten million keys. */
  #table = new Uint32Array(1024 * SLOT);
  #keys = 0;
  #liveKeys = 0;
  #liveBytes = 0;
  #historyBytes = 0;

  add(write: StateWrite): void {
    if (write.kind === 'putRevision') this.#addVersion(write);
    else if (write.kind === 'putLease') this.#liveBytes += LEASE_BYTES + LEASE_KEY_SET_BYTES;
    else if (write.kind === 'putGrant') this.#liveBytes += grantBytes(write.entry);
    else if (write.kind === 'putUser') this.#liveBytes += userBytes(write.user);
    else if (write.kind === 'putRole') this.#liveBytes += roleBytes(write.role);
  }

  /** Returns the lines for the summary of a restore that runs with a heap limit of `limitBytes`. */
  describe(limitBytes: number): readonly string[] {
    const neededBytes = heapLimitFor(this.#liveBytes, this.#historyBytes, Math.min(this.#liveKeys, REQUEST_WRITES_MAX));
    const needed = Math.ceil(neededBytes / MIB);
    const limit = Math.floor(limitBytes / MIB);
    const line = `every member needs a heap of at least ${needed} MiB for this data, and more to grow`;
    if (needed <= limit) return [line];
    const remedy = `start the members with NODE_OPTIONS=--max-old-space-size=${needed} or more. Quorate's image ignores that option: give its containers twice that memory`;
    return [line, `warning: the heap limit of this process is only ${limit} MiB: ${remedy}`];
  }

  #addVersion({ kv, tombstone }: PutRevision): void {
    if (2 * SLOT * this.#keys >= this.#table.length) this.#grow();
    const table = this.#table;
    const hash = crc32(kv.key);
    const at = this.#slotOf(hash);
    const versions = table[at + VERSIONS] ?? 0;
    const before = table[at + LIVE_BYTES] ?? 0;
    const keyBytes = KEY_BYTES + stringBytes(kv.key.length);
    const ownBytes = LIVE_KEY_BYTES + stringBytes(kv.value.length) + (kv.lease === 0n ? 0 : LEASED_KEY_BYTES);
    const after = tombstone ? 0 : keyBytes + ownBytes;
    const gainedKeys = Number(after > 0) - Number(before > 0);
    [table[at + HASH], table[at + VERSIONS], table[at + LIVE_BYTES]] = [hash, versions + 1, after];
    this.#keys += Number(versions === 0);
    this.#liveKeys += gainedKeys;
    this.#liveBytes += after - before;
    // A deleted key stays in the index as history.
    this.#historyBytes += (Number(versions === 0) - gainedKeys) * keyBytes;
    if (versions > 0) this.#historyBytes += OLD_VERSION_BYTES + (versions === 1 ? VERSION_LIST_BYTES : 0);
  }

  /** Returns the offset of the slot that has `hash`, or else of the free slot for it. */
  #slotOf(hash: number): number {
    const table = this.#table;
    let at = (hash * SLOT) % table.length;
    while (table[at + VERSIONS] !== 0 && table[at + HASH] !== hash) at = (at + SLOT) % table.length;
    return at;
  }

  #grow(): void {
    const old = this.#table;
    this.#table = new Uint32Array(2 * old.length);
    for (let at = 0; at < old.length; at += SLOT) {
      if (old[at + VERSIONS] !== 0) this.#table.set(old.subarray(at, at + SLOT), this.#slotOf(old[at + HASH] ?? 0));
    }
  }
}
