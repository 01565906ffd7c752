/**
 * Estimates the heap that each part of the state takes. The estimates depend only on the data, so they are equal on all
 * members, and before and after a restart. test/server/state/heap-bytes.slow.test.ts compares them with measurements.
 */
import type { RoleRecord, UserRecord } from './model/auth-records.ts';
import type { GrantEntry } from './model/grant-entry.ts';

/** A key's index entry and newest version, without its name and value. A deleted key takes this until it is compacted. */
export const KEY_BYTES = 195;
/** What an existing key takes in addition: its entry in the index of live keys, and the header of its value. */
export const LIVE_KEY_BYTES = 30;
/** An old version: four numbers. Its value is on disk only. */
export const OLD_VERSION_BYTES = 33;
/** The array for the old versions of a key that has any. */
export const VERSION_LIST_BYTES = 48;
/** A key's entry in the key set of its lease. */
export const LEASED_KEY_BYTES = 60;
/** A lease, including the timer that the leader keeps for it. */
export const LEASE_BYTES = 350;
/** A client that has leases, without its name: its entries in the tallies of the lease table. */
export const LEASE_CLIENT_BYTES = 220;
/** The key set of a lease that has keys. */
export const LEASE_KEY_SET_BYTES = 230;
export const SESSION_BYTES = 480;

const GRANT_BYTES = 500;
/** The queue of one lock name. */
const GRANT_NAME_BYTES = 560;
const AUTH_RECORD_BYTES = 280;
/** A user's role, or a role's permission. */
const AUTH_ITEM_BYTES = 120;

/** The part of a V8 heap page that holds objects. */
const PAGE_BYTES = 257_000;
/** V8 allocates a larger object on its own, instead of in a page. */
const PAGE_OBJECT_BYTES_MAX = 128 * 1024;
/** Shorter strings leave less than 2 % of a page unused. */
const WASTEFUL_BYTES_MIN = 4_096;

/**
 * Returns the heap that a string of `length` bytes occupies. A string cannot span pages, and the unused rest of a page
 * counts toward the heap limit: strings of 130,000 bytes exhaust a heap that V8 reports as half empty.
 */
export function stringBytes(length: number): number {
  if (length < WASTEFUL_BYTES_MIN || length > PAGE_OBJECT_BYTES_MAX) return length;
  return Math.ceil(PAGE_BYTES / Math.floor(PAGE_BYTES / length));
}

/** Returns the heap that a lock holder or waiter takes. It assumes that no other entry shares its lock names. */
export function grantBytes(entry: Pick<GrantEntry, 'attempt' | 'owner' | 'names' | 'metadata' | 'value'>): number {
  const { attempt, owner, names, metadata, value } = entry;
  const texts = attempt.length + owner.length + metadata.length + value.length;
  return names.reduce((bytes, name) => bytes + GRANT_NAME_BYTES + name.length, GRANT_BYTES + texts);
}

export function userBytes(user: UserRecord | undefined): number {
  if (user === undefined) return 0;
  const own = AUTH_RECORD_BYTES + user.name.length + user.password.length;
  return user.roles.reduce((bytes, role) => bytes + AUTH_ITEM_BYTES + role.length, own);
}

export function roleBytes(role: RoleRecord | undefined): number {
  if (role === undefined) return 0;
  return role.permissions.reduce(
    (bytes, { key, rangeEnd }) => bytes + AUTH_ITEM_BYTES + stringBytes(key.length) + stringBytes(rangeEnd.length),
    AUTH_RECORD_BYTES + role.name.length,
  );
}
