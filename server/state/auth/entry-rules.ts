/**
 * Permission rules that only the member that receives a request checks, in addition to authorize.ts. Apply must not use them:
 * members of older releases apply the same log without them (adr/0020).
 */
import type { TxnOp } from '../model/command.js';
import type { LeaseView } from '../lease/lease-table.js';
import type { KeyRange } from '../model/key-range.js';
import { type Refusal, refuse } from '../model/refusal.js';
import type { AuthView } from './auth-table.js';
import { type Action, keyOf, lockKeysOf } from './authorize.js';
import type { Caller } from '../model/caller.js';
import type { KeyRights } from './key-rights.js';

interface EntryState {
  readonly auth: AuthView;
  readonly leases: LeaseView;
}

/** One use of a lease, with the key ranges that it attaches. */
interface LeaseUse {
  readonly kind: 'put' | 'grantAcquire' | 'leaseRevoke';
  readonly id: bigint;
  readonly attached: readonly KeyRange[];
}

/** Returns undefined if the rules allow the action. */
export function authorizeAtEntry(state: EntryState, caller: Caller, action: Action): Refusal | undefined {
  const rights = restrictedRightsOf(state.auth, caller);
  if (rights === undefined) return undefined;
  for (const op of operationsOf(action)) {
    // The outcome of a fence reveals the value of its key.
    if (op.kind === 'fence' && !rights.mayRead(keyOf(op.key))) return refuse('PERMISSION_DENIED', '');
    const use = leaseUseOf(op);
    if (use !== undefined && !mayUseLease(state, rights, use)) {
      return refuse('PERMISSION_DENIED', `lease ${use.id} belongs to another user`);
    }
  }
  return undefined;
}

/** Whether the rules depend on the owner of a lease that this member does not have, perhaps because the member lags. */
export function usesUnknownLease({ auth, leases }: EntryState, caller: Caller, action: Action): boolean {
  if (restrictedRightsOf(auth, caller) === undefined) return false;
  return operationsOf(action)
    .map(leaseUseOf)
    .some((use) => use !== undefined && leases.get(use.id) === undefined);
}

/** Returns undefined for a caller that the rules do not restrict. */
function restrictedRightsOf(auth: AuthView, caller: Caller): KeyRights | undefined {
  const user = auth.isEnabled ? auth.userOf(caller) : undefined;
  const rights = user && auth.rightsOf(user);
  return rights?.isRoot === false ? rights : undefined;
}

function operationsOf(action: Action | TxnOp): readonly (Action | TxnOp)[] {
  return action.kind === 'txn' ? [...action.success, ...action.failure].flatMap(operationsOf) : [action];
}

function leaseUseOf(op: Action | TxnOp): LeaseUse | undefined {
  if (op.kind === 'put' && op.lease !== 0n) return { kind: op.kind, id: op.lease, attached: [keyOf(op.key)] };
  if (op.kind === 'grantAcquire') return { kind: op.kind, id: op.lease, attached: op.names.map(lockKeysOf) };
  return op.kind === 'leaseRevoke' ? { kind: op.kind, id: op.id, attached: [] } : undefined;
}

function mayUseLease({ auth, leases }: EntryState, rights: KeyRights, { kind, id, attached }: LeaseUse): boolean {
  const owner = auth.userWithId(leases.get(id)?.owner ?? 0);
  if (owner === undefined) return true;
  const ownerRights = auth.rightsOf(owner);
  // Otherwise the owner could no longer use, renew or revoke its lease.
  if (!attached.every((range) => ownerRights.mayWrite(range))) return false;
  // Such a user can release each of the owner's locks anyway.
  if (rights.includesWritesOf(ownerRights)) return true;
  // As in etcd: root hands leases out, and a lease with keys is open to users that may write all of them (authorize.ts).
  return ownerRights.isRoot || (kind !== 'grantAcquire' && leases.keyCount(id) > 0);
}
