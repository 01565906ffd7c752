/**
 * The leases and their attached keys. The table has no clock: the leader tracks deadlines, and only its checkpoints of
 * the remaining TTL are replicated here. Only apply may modify the table.
 *
 * Invariant: every live key with a lease is attached to exactly that lease, and the lease exists.
 */
import { assert } from '../../../common/assert.ts';
import { type ByteString, compareByteStrings } from '../../lib/bytes.ts';
import { LEASE_BYTES, LEASE_CLIENT_BYTES, LEASE_KEY_SET_BYTES, LEASED_KEY_BYTES } from '../heap-bytes.ts';
import { REQUEST_WRITE_BYTES_MAX, REQUEST_WRITES_MAX } from '../model/write-limits.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { LeaseInfo } from '../model/result.ts';
import { type Owner, OwnerTally } from '../../lib/owners.ts';

/** Limits on a lease's keys. They equal a request's write limits, because one batch must delete them all. */
export const LEASE_KEYS_MAX = REQUEST_WRITES_MAX;
export const LEASE_KEY_BYTES_MAX = REQUEST_WRITE_BYTES_MAX;

interface Attached {
  readonly keys: Set<ByteString>;
  bytes: number;
  /**
   * Cached result of `everyKey`: all attached keys passed the predicate that `by` identifies, except those in `since`,
   * which were attached later and are not checked yet.
   */
  approval?: { readonly by: object; readonly since: Set<ByteString> };
}

/** The read-only part of the table, for code outside apply. */
export type LeaseView = Pick<
  LeaseTable,
  'size' | 'get' | 'keyCount' | 'keysOf' | 'everyKey' | 'all' | 'owners' | 'withOutageGrace'
>;

export function ownerOfLease(lease: LeaseInfo | undefined): Owner {
  return lease?.owner ?? lease?.client ?? '';
}

export class LeaseTable {
  readonly owners = new OwnerTally();
  /** The names of the leases' clients, so that the leases of a client share one copy of its name. */
  readonly #clients = new OwnerTally<string>();
  readonly #leases = new Map<bigint, LeaseInfo>();
  /** The attached keys by lease ID. Leases without keys are omitted to save memory. */
  readonly #attached = new Map<bigint, Attached>();
  #attachedKeys = 0;
  #withOutageGrace = 0;

  get size(): number {
    return this.#leases.size;
  }

  /** The number of leases with an outage grace. */
  get withOutageGrace(): number {
    return this.#withOutageGrace;
  }

  get heapBytes(): number {
    const keyBytes = this.#attached.size * LEASE_KEY_SET_BYTES + this.#attachedKeys * LEASED_KEY_BYTES;
    return this.size * LEASE_BYTES + this.#clients.total.bytes + keyBytes;
  }

  get(id: bigint): LeaseInfo | undefined {
    return this.#leases.get(id);
  }

  /** Iterates over the leases in insertion order. The iterator stays valid while leases are added and removed. */
  all(): IterableIterator<LeaseInfo> {
    return this.#leases.values();
  }

  keyCount(id: bigint): number {
    return this.#attached.get(id)?.keys.size ?? 0;
  }

  /** Returns the keys attached to a lease, in byte order. */
  keysOf(id: bigint): readonly ByteString[] {
    return [...(this.#attached.get(id)?.keys ?? [])].sort(compareByteStrings);
  }

  /**
   * Whether `holds` is true for every key of the lease. `by` identifies the predicate for caching: after a success with
   * the same `by`, only newly attached keys are checked. Otherwise filling a lease key by key would take quadratic
   * time.
   */
  everyKey(id: bigint, holds: (key: ByteString) => boolean, by?: object): boolean {
    const attached = this.#attached.get(id);
    if (attached === undefined) return true;
    const { approval, keys } = attached;
    const isKnown = by !== undefined && approval?.by === by;
    for (const key of isKnown ? approval.since : keys) if (!holds(key)) return false;
    if (by !== undefined) attached.approval = { by, since: new Set() };
    return true;
  }

  /** Adds a lease, or replaces it when a checkpoint has recorded its remaining TTL. */
  set(lease: LeaseInfo): void {
    const added = this.#leases.has(lease.id) ? 0 : 1;
    if (lease.outageGraceMs !== undefined) this.#withOutageGrace += added;
    this.owners.add(ownerOfLease(lease), added, added * LEASE_BYTES);
    const client = this.#countClient(lease.client ?? '', added);
    this.#leases.set(lease.id, client === '' ? lease : { ...lease, client });
  }

  /** Removes a lease. Its keys and locks must have been deleted first. */
  remove(id: bigint): void {
    assert(!this.#attached.has(id), 'removed lease still has keys', { id });
    this.owners.add(ownerOfLease(this.get(id)), -1, -LEASE_BYTES);
    this.#countClient(this.get(id)?.client ?? '', -1);
    if (this.get(id)?.outageGraceMs !== undefined) this.#withOutageGrace -= 1;
    this.#leases.delete(id);
  }

  /** Changes the number of a client's leases, and returns the shared copy of its name. */
  #countClient(name: string, change: number): string {
    if (name === '') return name;
    const { count, bytes } = this.#clients.of(name);
    const bytesAfter = count + change === 0 ? 0 : LEASE_CLIENT_BYTES + name.length;
    return this.#clients.add(name, change, bytesAfter - bytes);
  }

  /** Moves a key from one lease to another. 0n stands for no lease. */
  move(key: ByteString, from: bigint, to: bigint): void {
    if (from === to) return;
    if (from !== 0n) this.#detach(key, from);
    if (to !== 0n) this.#attach(key, to);
    this.#attachedKeys += Number(to !== 0n) - Number(from !== 0n);
  }

  /** Asserts at the end of a rebuild that every attached key has a lease. Keys may be loaded before their leases. */
  assertComplete(): void {
    for (const id of this.#attached.keys()) assert(this.#leases.has(id), 'key is attached to an unknown lease', { id });
  }

  /** Returns LEASE_TOO_LARGE if attaching `keys` more keys with `bytes` in total would exceed the lease's limits. */
  checkRoom(id: bigint, keys: number, bytes: number): Refusal | undefined {
    const attached = this.#attached.get(id);
    if ((attached?.keys.size ?? 0) + keys > LEASE_KEYS_MAX) {
      return refuse('LEASE_TOO_LARGE', `more than ${LEASE_KEYS_MAX} keys on lease ${id}`);
    }
    if ((attached?.bytes ?? 0) + bytes <= LEASE_KEY_BYTES_MAX) return undefined;
    return refuse('LEASE_TOO_LARGE', `more than ${LEASE_KEY_BYTES_MAX} bytes of keys on lease ${id}`);
  }

  #attach(key: ByteString, id: bigint): void {
    const attached = this.#attached.get(id);
    if (attached === undefined) {
      this.#attached.set(id, { keys: new Set([key]), bytes: key.length });
      return;
    }
    attached.keys.add(key);
    attached.bytes += key.length;
    attached.approval?.since.add(key);
  }

  #detach(key: ByteString, id: bigint): void {
    const attached = this.#attached.get(id);
    const wasThere = attached?.keys.delete(key) === true;
    assert(wasThere, 'detached key was not attached to this lease', { id });
    attached.bytes -= key.length;
    attached.approval?.since.delete(key);
    if (attached.keys.size === 0) this.#attached.delete(id);
  }
}
