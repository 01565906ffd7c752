/**
 * Permission rules that only the member that receives a request checks, in addition to authorize.ts. Apply must not use them:
 * stored logs were applied without them, and must replay identically (adr/0020).
 */
import type { TxnOp } from '../model/command.ts';
import type { GrantTable } from '../grant/grant-table.ts';
import type { LeaseView } from '../lease/lease-table.ts';
import { type KeyRange, singleKeyRange, lockKeysOf } from '../model/key-range.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import { isPlainOp, lookUpOpKind } from '../txn/op-kinds.ts';
import type { AuthView } from './auth-table.ts';
import type { Action } from './authorize.ts';
import type { Caller } from '../model/caller.ts';
import type { KeyRights } from './key-rights.ts';

interface EntryState {
  readonly auth: AuthView;
  readonly leases: LeaseView;
  readonly grants: Pick<GrantTable, 'namesOnLease'>;
}

/**
 * An operation that names a lease. `attached` holds the keys that it attaches to the lease, or for a lock request, the
 * key ranges of its locks.
 */
interface LeaseUse {
  readonly kind: (Action | TxnOp)['kind'];
  readonly id: bigint;
  readonly attached: readonly KeyRange[];
}

/**
 * Checks, before a request is proposed, that the caller may use the leases that it names and may read the keys of its
 * fence operations (fencing token checks). Returns undefined if the request is allowed.
 */
export function authorizeAtEntry(state: EntryState, caller: Caller, action: Action): Refusal | undefined {
  const rights = restrictedRightsOf(state.auth, caller);
  if (rights === undefined) return undefined;
  for (const op of operationsOf(action)) {
    // The outcome of a fence operation reveals the fencing token stored at its key, so it needs read permission too.
    if (op.kind === 'fence' && !rights.mayRead(singleKeyRange(op.key))) return refuse('PERMISSION_DENIED', '');
    const use = leaseUseOf(op);
    if (use !== undefined && !mayUseLease(state, rights, use)) {
      return refuse('PERMISSION_DENIED', `lease ${use.id} belongs to another user`);
    }
  }
  return undefined;
}

/**
 * Whether a non-root caller's action uses a lease that is missing from this member's state. The member may only be
 * lagging, and cannot check the lease's owner until it catches up.
 */
export function usesUnknownLease({ auth, leases }: EntryState, caller: Caller, action: Action): boolean {
  if (restrictedRightsOf(auth, caller) === undefined) return false;
  return operationsOf(action)
    .map(leaseUseOf)
    .some((use) => use !== undefined && leases.get(use.id) === undefined);
}

/** Returns the caller's key permissions. Undefined for root, an unknown user, or with authentication disabled. */
function restrictedRightsOf(auth: AuthView, caller: Caller): KeyRights | undefined {
  const user = auth.isEnabled ? auth.userOf(caller) : undefined;
  const rights = user && auth.rightsOf(user);
  return rights?.isRoot === false ? rights : undefined;
}

export function operationsOf(action: Action | TxnOp): readonly (Action | TxnOp)[] {
  return action.kind === 'txn' ? [...action.success, ...action.failure].flatMap(operationsOf) : [action];
}

function leaseUseOf(op: Action | TxnOp): LeaseUse | undefined {
  if (isPlainOp(op) && 'lease' in op && op.lease !== 0n)
    return { kind: op.kind, id: op.lease, attached: [lookUpOpKind(op).range(op)] };
  if (op.kind === 'grantAcquire' && op.lease !== 0n)
    return { kind: op.kind, id: op.lease, attached: op.names.map(lockKeysOf) };
  return op.kind === 'leaseRevoke' ? { kind: op.kind, id: op.id, attached: [] } : undefined;
}

function mayUseLease(
  { auth, leases, grants }: EntryState,
  rights: KeyRights,
  { kind, id, attached }: LeaseUse,
): boolean {
  const owner = auth.userWithId(leases.get(id)?.owner ?? 0);
  if (owner === undefined) return true;
  const ownerRights = auth.rightsOf(owner);
  // The lease's owner must be able to write all attached keys, or it could no longer use, renew or revoke the lease.
  if (!attached.every((range) => ownerRights.mayWrite(range))) return false;
  // Allow a user who may write everything that the lease's owner may write: such a user can already release each of the
  // owner's locks, so using the lease gives no new power.
  if (rights.includesWritesOf(ownerRights)) return true;
  // No permission on a key or lock protects an empty lease.
  const isEmpty = leases.keyCount(id) === 0 && grants.namesOnLease(id).length === 0;
  if (kind === 'leaseRevoke' && isEmpty) return false;
  // Two more cases rely on authorize.ts, which requires write permission for every key and lock on the lease:
  // - The lease's owner has the root role.
  // - The lease has keys, and the request does not acquire a lock.
  return ownerRights.isRoot || (kind !== 'grantAcquire' && leases.keyCount(id) > 0);
}
