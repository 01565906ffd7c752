/** Applies the commands of locks, semaphores and elections to the grant table, and builds their results. */
import type {
  GrantAcquireCommand,
  GrantForceCommand,
  GrantProclaimCommand,
  GrantReleaseCommand,
} from './model/command.js';
import type { Store } from './mvcc/store.js';
import { type Refusal, refuse } from './model/refusal.js';
import { isHeld } from './model/grant-entry.js';
import type { CommandResult, Effects } from './model/result.js';
import { type GrantChanges, NO_GRANT_CHANGES } from './grant/grant-table.js';
import { limitAtLevel } from '../lib/owners.js';
import { GRANT_NAMES_MAX } from './grant/grant-limits.js';

type GrantCommand = GrantAcquireCommand | GrantReleaseCommand | GrantForceCommand | GrantProclaimCommand;

export function applyGrant(store: Store, command: GrantCommand, timeMs: number): Effects | Refusal {
  switch (command.kind) {
    case 'grantAcquire':
      return acquire(store, command, timeMs);
    case 'grantRelease': {
      const lost = command.isLost && store.grants.find(command.attempt);
      const changes = store.grants.release(command.attempt, command.to, timeMs);
      const effects = effectsOf({ kind: 'grantRelease', released: changes !== undefined }, changes ?? NO_GRANT_CHANGES);
      return lost === undefined || !isHeld(lost) || 'ok' in effects ? effects : { ...effects, lostGrants: [lost] };
    }
    case 'grantForce':
      return effectsOf({ kind: 'grantForce' }, store.grants.force(command.name, command.token, timeMs));
    case 'grantProclaim': {
      const changes = store.grants.proclaim(command.attempt, command.token, command.value, timeMs);
      return effectsOf({ kind: 'grantProclaim' }, changes);
    }
  }
}

function effectsOf(result: CommandResult, changes: GrantChanges | Refusal): Effects | Refusal {
  if ('ok' in changes) return changes;
  return { result, events: [], writes: changes.writes, grantNames: changes.names, lostGrants: changes.lost };
}

function acquire({ grants, leases, level }: Store, request: GrantAcquireCommand, timeMs: number): Effects | Refusal {
  if (leases.get(request.lease) === undefined) return refuse('LEASE_NOT_FOUND', `lease ${request.lease}`);
  const acquired = grants.acquire(request, timeMs, limitAtLevel(GRANT_NAMES_MAX, level));
  if ('ok' in acquired) return acquired;
  const { place, token, slots } = acquired.entry ?? { place: 0, token: 0, slots: [] };
  return effectsOf({ kind: request.kind, place, token, slots, change: grants.clock.changes }, acquired.changes);
}
