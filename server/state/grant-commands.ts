/** Applies the commands of locks, semaphores and elections to the grant table, and builds their results. */
import type {
  GrantAcquireCommand,
  GrantCommand,
  GrantExtendCommand,
  GrantReleaseOwnedCommand,
} from './model/command.ts';
import { unknownKind } from './check-request.ts';
import type { Store } from './mvcc/store.ts';
import { type Refusal, refuse } from './model/refusal.ts';
import { type GrantEntry, isExpiring, isHeld } from './model/grant-entry.ts';
import type { CommandResult, Effects } from './model/result.ts';
import { checkOwned } from './grant/check-acquire.ts';
import { type GrantChanges, type GrantTable, NO_GRANT_CHANGES } from './grant/grant-table.ts';
import { limitAtLevel, type Owner } from '../lib/owners.ts';
import { GRANT_NAMES_MAX } from './grant/grant-limits.ts';

/** `account` is the user or client that has sent the command. */
export function applyGrant(store: Store, command: GrantCommand, timeMs: number, account: Owner): Effects | Refusal {
  switch (command.kind) {
    case 'grantAcquire':
      return acquire(store, command, timeMs, account);
    case 'grantExtend':
      return checkOwned(command) ?? extend(store, command, timeMs);
    case 'grantReleaseOwned':
      return checkOwned(command) ?? releaseOwned(store.grants, command, timeMs);
    case 'grantRelease': {
      if (command.unlessExtended === true && isExtended(store.grants.find(command.attempt)))
        return effectsOf({ kind: 'grantRelease', released: false }, NO_GRANT_CHANGES);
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
    default:
      return unknownKind(command);
  }
}

function effectsOf(result: CommandResult, changes: GrantChanges | Refusal): Effects | Refusal {
  if ('ok' in changes) return changes;
  return { result, events: [], writes: changes.writes, grantNames: changes.names, lostGrants: changes.lost };
}

function acquire(store: Store, request: GrantAcquireCommand, timeMs: number, account: Owner): Effects | Refusal {
  const { grants, leases, level } = store;
  if (needsLease(grants, request) && leases.get(request.lease) === undefined)
    return refuse('LEASE_NOT_FOUND', `lease ${request.lease}`);
  const acquired = grants.acquire(request, timeMs, limitAtLevel(GRANT_NAMES_MAX, level), account, level);
  return 'ok' in acquired ? acquired : effectsOf(acquireResult(grants, acquired.entry), acquired.changes);
}

/** An expiring lock needs no lease for a try-lock, nor for the retry of a request that has been granted. */
function needsLease(grants: GrantTable, { durationMs, lease, attempt }: GrantAcquireCommand): boolean {
  return durationMs === undefined || (lease !== 0n && grants.find(attempt) === undefined);
}

function extend({ grants, level }: Store, command: GrantExtendCommand, timeMs: number): Effects | Refusal {
  const { token } = command;
  const holder = grants.findOwned(command);
  if (holder === undefined || (token !== undefined && token !== holder.token))
    return effectsOf(acquireResult(grants, undefined), NO_GRANT_CHANGES);
  const changes =
    token === undefined
      ? grants.extend(holder, command.durationMs, timeMs, level)
      : grants.restart(holder, Math.max(command.durationMs, holder.durationMs), timeMs);
  return effectsOf(acquireResult(grants, holder), changes);
}

function isExtended(entry: GrantEntry | undefined): boolean {
  return entry !== undefined && isExpiring(entry) && entry.isExtended === true;
}

function releaseOwned(grants: GrantTable, command: GrantReleaseOwnedCommand, timeMs: number): Effects | Refusal {
  const holder = grants.findOwned(command);
  const changes = holder === undefined ? NO_GRANT_CHANGES : grants.releaseAll([holder.attempt], timeMs);
  return effectsOf({ kind: 'grantRelease', released: holder !== undefined }, changes);
}

function acquireResult(grants: GrantTable, entry: GrantEntry | undefined): CommandResult {
  const { place, token, slots } = entry ?? { place: 0, token: 0, slots: [] };
  return { kind: 'grantAcquire', place, token, slots, change: grants.clock.changes };
}
