/**
 * Keeps one application's leak from stopping the others. Each limited resource has a reserve of one sixteenth, which only
 * owners that use little may take. The reserve of a count lies above its limit. For the heap, see `isHeapReserved`.
 */
import { HEAP_GUARANTEED, type HeapLoad, roomFor, shareOf } from './memory-budget.ts';
import { assert } from '../../common/assert.ts';

const RESERVE_SHARE = 1 / 16;
/** An owner uses little up to this share of a limit, so one owner cannot exhaust the reserve. */
const LITTLE_SHARE = RESERVE_SHARE / 2;
/** An owner with this share of the heap is a cause of a full heap. Locks take about twice their counted bytes. */
export const FILLING_SHARE = 1 / 16;
/** These amounts are little under any limit. */
const LITTLE_COUNT = 64;
const LITTLE_BYTES = 256 * 1024;
/** The feature level from which the limits that apply enforces have a reserve: those on sessions and lock names. */
const OWNER_RESERVE_LEVEL = 7;

/** The owner of a lease, lock or session: a user's ID, or else a client's name, which is empty if it is unknown. */
export type Owner = number | string;

export interface Usage {
  readonly count: number;
  /** The estimated heap. */
  readonly bytes: number;
}

const NO_USAGE: Usage = { count: 0, bytes: 0 };

export function withReserve(limit: number): number {
  return limit + Math.floor(limit * RESERVE_SHARE);
}

/** Returns the total that apply accepts from any owner. Apply cannot distinguish owners: stored records may lack them. */
export function limitAtLevel(limit: number, level: number): number {
  return level >= OWNER_RESERVE_LEVEL ? withReserve(limit) : limit;
}

/** Returns the limit that leaves room for a reserve within `capacity`. */
export function withoutReserve(capacity: number): number {
  return Math.ceil(capacity / (1 + RESERVE_SHARE));
}

/** Returns the highest total that an owner may cause if it already has `own` of a resource. */
export function limitFor(own: number, limit: number): number {
  return own > Math.max(LITTLE_COUNT, limit * LITTLE_SHARE) ? limit : withReserve(limit);
}

/**
 * Whether the rest of the heap is reserved for owners that use less than `own`. An owner that fills the heap stops before
 * the NOSPACE alarm, which would block all puts. Other large owners keep working during an alarm that keys have caused.
 * History does not count, because it is compacted.
 */
export function isHeapReserved(own: Usage, heap: HeapLoad): boolean {
  if (own.bytes <= Math.max(LITTLE_BYTES, heap.limitBytes * LITTLE_SHARE)) return false;
  const { limitBytes, retainedBytes, deletingBytes, historyBytes = 0 } = heap;
  const load = { limitBytes, retainedBytes: retainedBytes - historyBytes, deletingBytes };
  if (own.bytes > limitBytes * FILLING_SHARE) return shareOf(load) >= 1 - RESERVE_SHARE;
  return roomFor('coordination', load) < limitBytes * HEAP_GUARANTEED;
}

/** The use of one resource by owner. It has at most one entry per item, so the resource's limit bounds it. */
export class OwnerTally<Key extends Owner = Owner> {
  readonly #owners = new Map<Key, { readonly owner: Key; count: number; bytes: number }>();
  readonly #total = { count: 0, bytes: 0 };

  get total(): Usage {
    return this.#total;
  }

  of(owner: Key): Usage {
    return this.#owners.get(owner) ?? NO_USAGE;
  }

  /** Adds items, or removes them with negative numbers. Returns the stored copy of `owner`, which items can share. */
  add(owner: Key, count: number, bytes: number): Key {
    const usage = this.#owners.get(owner) ?? { owner, count: 0, bytes: 0 };
    if (usage.count === 0) this.#owners.set(owner, usage);
    usage.count += count;
    assert(usage.count >= 0, 'an owner has released more than it had');
    usage.bytes += bytes;
    this.#total.count += count;
    this.#total.bytes += bytes;
    if (usage.count === 0) this.#owners.delete(owner);
    return usage.owner;
  }

  owners(): Iterable<Key> {
    return this.#owners.keys();
  }

  /** Returns the owner that takes the most heap. It visits all owners. */
  largest(): Key | undefined {
    let largest: (Usage & { readonly owner: Key }) | undefined;
    for (const usage of this.#owners.values()) if (usage.bytes > (largest?.bytes ?? 0)) largest = usage;
    return largest?.owner;
  }
}

/** The use of a resource that only one member holds, by owner label. */
export class LocalTally extends OwnerTally<string> {
  /** The limit on the count, without its reserve, for reports. The component that enforces the limit sets it. */
  limit = Infinity;
}

export interface Sender {
  /** Returns the client's `host:port`. */
  address(): string;
  clientName?(): string;
}

/** Returns the label by which operators know an owner. The first name that is not empty counts. */
export function ownerLabel(user: string, client = '', host = ''): string {
  if (user !== '') return `user:${user}`;
  if (client !== '') return `client:${client}`;
  return host === '' ? 'unnamed' : `host:${host}`;
}

export function senderLabel(user: string, sender: Sender): string {
  return ownerLabel(user, sender.clientName?.(), sender.address().replace(/:\d+$/, ''));
}
