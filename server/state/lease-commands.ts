/**
 * Applies the lease commands: grant, revoke, expire and checkpoint. Expire and checkpoint rely on the proposing
 * leader's clock, so they carry its term and have no effect in a log entry of another term. They identify a lease by ID
 * and by the log index that granted it, because a client may revoke and reuse the ID while the proposal is in flight.
 */
import type {
  Command,
  LeaseCheckpointCommand,
  LeaseExpireCommand,
  LeaseGrantCommand,
  LeaseGranted,
  LeaseRevokeCommand,
} from './model/command.ts';
import { type PreparedKeys, RevisionWriter } from './mvcc/revision-writer.ts';
import type { Store } from './mvcc/store.ts';
import { type Refusal, refuse } from './model/refusal.ts';
import type { Effects, Event, LeaseInfo, StateWrite } from './model/result.ts';
import { outageGraceOf } from '../lib/outage-grace.ts';

/** etcd's maximum TTL, 9,000,000,000 seconds. */
export const LEASE_TTL_MS_MAX = 9_000_000_000_000;
/**
 * An expiry command ends leases only up to this total of attached keys, lock holders and waiters, so that apply stays
 * short during a mass expiry. The first lease is always ended, whatever its size.
 */
export const EXPIRE_KEYS_TARGET = 2_000;

export function grantLease(
  store: Store,
  { id, ttlMs, outageGraceMs }: LeaseGrantCommand,
  grantedIndex: number,
  owner = 0,
  client = '',
): Effects | Refusal {
  if (ttlMs > LEASE_TTL_MS_MAX) return refuse('LEASE_TTL_TOO_LARGE', `${ttlMs} ms, at most ${LEASE_TTL_MS_MAX}`);
  if (id === 0n || !Number.isSafeInteger(ttlMs) || ttlMs < 1) return refuse('INVALID_LEASE', `${id} for ${ttlMs} ms`);
  if (store.leases.get(id) !== undefined) return refuse('LEASE_EXISTS', `lease ${id}`);
  const owned = { ...(owner !== 0 && { owner }), ...(client !== '' && { client }) };
  const grace = outageGraceOf({ outageGraceMs });
  const lease: LeaseInfo = { id, ttlMs, remainingMs: 0, grantedIndex, ...owned, ...grace };
  store.leases.set(lease);
  return { result: { kind: 'leaseGrant', id, ttlMs, ...grace }, events: [], writes: [{ kind: 'putLease', lease }] };
}

export function revokeLease(
  store: Store,
  { id, isForced }: LeaseRevokeCommand,
  timeMs: number,
  prepared?: PreparedKeys,
): Effects | Refusal {
  const revokedLease = store.leases.get(id);
  if (revokedLease === undefined) return refuse('LEASE_NOT_FOUND', `lease ${id}`);
  const { events, writes } = endKeys(store, id, 'leaseRevoked', prepared);
  const grants = store.grants.endLeases([id], isForced === true ? 'forced' : 'leaseRevoked', timeMs);
  store.leases.remove(id);
  return {
    result: { kind: 'leaseRevoke' },
    events,
    writes: [...writes, { kind: 'deleteLease', id }, ...grants.writes],
    grantNames: grants.names,
    lostGrants: grants.lost,
    revokedLease,
  };
}

/**
 * Returns the leases that a revoke or expire command ends, in order. It does not check for an expire command from an
 * outdated Raft term, which ends no leases when it is applied.
 */
export function leasesEndedBy(store: Store, command: Command): readonly bigint[] {
  if (command.kind === 'leaseRevoke') return [command.id];
  const ids = new Set<bigint>();
  let taken = 0;
  for (const named of command.kind === 'leaseExpire' ? command.leases : []) {
    const { id } = named;
    if (find(store, named) === undefined || ids.has(id)) continue;
    const attached = store.leases.keyCount(id) + store.grants.onLease(id);
    if (taken > 0 && taken + attached > EXPIRE_KEYS_TARGET) break;
    taken += attached;
    ids.add(id);
  }
  return [...ids];
}

/** Ends expired leases in the order listed. The keys of each lease are deleted in a revision of their own. */
export function expireLeases(
  store: Store,
  command: LeaseExpireCommand,
  entryTerm: number,
  timeMs: number,
  prepared?: PreparedKeys,
): Effects {
  const expired = command.term === entryTerm ? leasesEndedBy(store, command) : [];
  const events: Event[] = [];
  const writes: StateWrite[] = [];
  for (const id of expired) {
    const writer = endKeys(store, id, 'leaseExpired', prepared);
    for (const event of writer.events) events.push(event);
    for (const write of writer.writes) writes.push(write);
    writes.push({ kind: 'deleteLease', id });
  }
  // End all leases in one call, so that no lock is granted to a waiter whose lease also expires here.
  const grants = store.grants.endLeases(expired, 'leaseExpired', timeMs);
  for (const write of grants.writes) writes.push(write);
  for (const id of expired) store.leases.remove(id);
  const result = { kind: 'leaseExpire', expired } as const;
  return { result, events, writes, grantNames: grants.names, lostGrants: grants.lost };
}

/** Stores the remaining TTLs for the next leader. A value that is not below the full TTL clears the checkpoint. */
export function checkpointLeases(store: Store, { term, leases }: LeaseCheckpointCommand, entryTerm: number): Effects {
  const writes: StateWrite[] = [];
  for (const named of term === entryTerm ? leases : []) {
    const { remainingMs } = named;
    const known = find(store, named);
    if (known === undefined) continue;
    const isPart = remainingMs > 0 && remainingMs < known.ttlMs;
    const lease = { ...known, remainingMs: isPart ? remainingMs : 0 };
    if (lease.remainingMs === known.remainingMs) continue;
    store.leases.set(lease);
    writes.push({ kind: 'putLease', lease });
  }
  return { result: { kind: 'leaseCheckpoint' }, events: [], writes };
}

function find(store: Store, { id, grantedIndex }: LeaseGranted): LeaseInfo | undefined {
  const known = store.leases.get(id);
  return known?.grantedIndex === grantedIndex ? known : undefined;
}

/** Deletes the keys of a lease. */
function endKeys(
  store: Store,
  id: bigint,
  cause: 'leaseRevoked' | 'leaseExpired',
  prepared: PreparedKeys | undefined,
): Pick<RevisionWriter, 'events' | 'writes'> {
  const writer = new RevisionWriter(store, cause, prepared);
  writer.deleteLeaseKeys(id);
  return writer;
}
