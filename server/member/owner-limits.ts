/**
 * Applies the rule of lib/owners.ts to leases, locks and sessions. A member checks it before proposing, not during apply,
 * so that all releases apply the log alike. Requests in flight can exceed a limit.
 */
import { clientOfSession } from '../../common/client-name.ts';
import { limitFor, type Owner, ownerLabel, type OwnerTally } from '../lib/owners.ts';
import { type ErrorCode, QuorateError } from '../lib/quorate-error.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { EXPIRING_LOCKS_MAX, GRANT_NAMES_MAX } from '../state/grant/grant-limits.ts';
import { ownerOfLease } from '../state/lease/lease-table.ts';
import type { Caller } from '../state/model/caller.ts';
import type { Command, Stamp } from '../state/model/command.ts';
import { SESSIONS_MAX } from '../state/session/session-limits.ts';
import type { StateMachine } from '../state/state-machine.ts';

export const LEASES_MAX = 1_000_000;
/**
 * Maximum holders and waiters of all locks, including lost holders that still block a lock. It keeps the Maps below the
 * V8 limit (safe up to 2^23 entries).
 */
export const GRANT_ENTRIES_MAX = 4_000_000;

/** A limit on a part of the replicated state. `code` is the error beyond it. */
export interface StateLimit {
  readonly resource: string;
  readonly limit: number;
  readonly code: ErrorCode;
  count(machine: StateMachine): number;
  tally(machine: StateMachine): OwnerTally;
}

export const STATE_LIMITS: Readonly<Record<'leases' | 'entries' | 'names' | 'expiring' | 'sessions', StateLimit>> = {
  leases: {
    resource: 'leases',
    limit: LEASES_MAX,
    code: 'TOO_MANY_LEASES',
    count: ({ leases }) => leases.size,
    tally: ({ leases }) => leases.owners,
  },
  entries: {
    resource: 'locks and waiters',
    limit: GRANT_ENTRIES_MAX,
    code: 'NO_SPACE',
    count: ({ grants }) => grants.size,
    tally: ({ grants }) => grants.owners,
  },
  names: {
    resource: 'locks',
    limit: GRANT_NAMES_MAX,
    code: 'TOO_MANY_GRANTS',
    count: ({ grants }) => grants.nameCount,
    tally: ({ grants }) => grants.owners,
  },
  expiring: {
    resource: 'expiring locks',
    limit: EXPIRING_LOCKS_MAX,
    code: 'TOO_MANY_GRANTS',
    count: ({ grants }) => grants.expiringOwners.total.count,
    tally: ({ grants }) => grants.expiringOwners,
  },
  sessions: {
    resource: 'sessions',
    limit: SESSIONS_MAX,
    code: 'TOO_MANY_SESSIONS',
    count: ({ sessions }) => sessions.size,
    tally: ({ sessions }) => sessions.owners,
  },
};

/** Throws if `command` adds a lease, lock, waiter or session for which its owner has no room. */
export function assertOwnerRoom(node: RaftNode, command: Command, caller: Caller, stamp: Stamp | undefined): void {
  const { machine } = node;
  if (command.kind === 'leaseGrant') {
    const owner = machine.userIdOf(caller) || machine.sessions.clientOf(stamp?.session ?? 0);
    assertRoom(node, STATE_LIMITS.leases, owner);
  } else if (command.kind === 'sessionOpen') {
    assertRoom(node, STATE_LIMITS.sessions, machine.userIdOf(caller) || clientOfSession(command.clientName));
  } else if (command.kind === 'grantAcquire' && machine.grants.find(command.attempt) === undefined) {
    const { grants, leases } = machine;
    const isExpiring = command.durationMs !== undefined;
    const lease = isExpiring ? undefined : leases.get(command.lease);
    // This member may not have applied the lease yet.
    const owner = lease
      ? ownerOfLease(lease)
      : machine.userIdOf(caller) || machine.sessions.clientOf(stamp?.session ?? 0);
    const isHidden = owner !== machine.userIdOf(caller) && (typeof owner === 'number' || machine.auth.isEnabled);
    assertRoom(node, STATE_LIMITS.entries, owner, isHidden);
    if (isExpiring) assertRoom(node, STATE_LIMITS.expiring, owner, isHidden);
    if (grants.nameCount >= GRANT_NAMES_MAX && command.names.some((name) => grants.queue(name) === undefined))
      assertRoom(node, STATE_LIMITS.names, owner, isHidden);
  }
}

function assertRoom(node: RaftNode, limited: StateLimit, owner: Owner, isHidden = false): void {
  const { machine } = node;
  const own = limited.tally(machine).of(owner);
  const count = limited.count(machine);
  const max = limitFor(own.count, limited.limit);
  if (count < max && node.admission?.isHeapReserved(own) !== true) return;
  const owned = `${isHidden ? "the lease's owner" : labelOf(machine, owner)} has ${own.count}`;
  if (count >= max) throw new QuorateError(limited.code, `${count} ${limited.resource}, at most ${max}, and ${owned}`);
  const reason = 'the rest of the memory is reserved for owners that use little';
  throw new QuorateError('NO_SPACE', `${owned} ${limited.resource} in ${own.bytes} bytes, and ${reason}`);
}

/** Returns the label of an owner. That of a deleted user has the user's ID. */
export function labelOf({ auth }: StateMachine, owner: Owner): string {
  return typeof owner === 'string' ? ownerLabel('', owner) : ownerLabel(auth.userWithId(owner)?.name ?? `#${owner}`);
}
