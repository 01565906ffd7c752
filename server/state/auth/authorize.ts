/**
 * The permission check for all requests. A member runs it on receiving a request, and apply runs it again, because
 * permissions and the keys of a lease can change in between. Both branches of a transaction are checked, because even
 * the branch not taken reveals information.
 */
import type { ByteString } from '../../lib/bytes.ts';
import type { Command, Compare, PlainOp, RangeQuery, TxnOp } from '../model/command.ts';
import { commandFacts } from '../model/command-kinds.ts';
import type { GrantTable } from '../grant/grant-table.ts';
import type { LeaseTable } from '../lease/lease-table.ts';
import { type KeyRange, singleKeyRange, lockKeysOf } from '../model/key-range.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import { isPlainOp, lookUpOpKind } from '../txn/op-kinds.ts';
import type { AuthTable } from './auth-table.ts';
import { type Caller, MEMBER, NOBODY } from '../model/caller.ts';
import type { KeyRights } from './key-rights.ts';

/** An operation that needs authorization. */
export type Action =
  | Command
  | RangeQuery
  | ({ readonly kind: 'watch' } & KeyRange)
  /** Reads the holders and waiters of the lock names in this range. */
  | ({ readonly kind: 'readGrants' } & KeyRange)
  /** Waits until the acquire request `attempt` gets or loses its lock, or another client queues for the lock. */
  | { readonly kind: 'awaitGrant'; readonly attempt: string; readonly name: ByteString }
  | { readonly kind: 'renewLease' | 'readLease'; readonly id: bigint }
  | { readonly kind: 'readUser' | 'readRole'; readonly name: string }
  /** Any operation that every authenticated user may perform, such as listing the members. */
  | { readonly kind: 'anyUser' }
  /** Any other operation on the whole cluster or all its data. It needs the root role. */
  | { readonly kind: 'administer' };

/** The parts of the replicated state that authorization reads. */
export interface AuthState {
  readonly auth: AuthTable;
  readonly leases: Pick<LeaseTable, 'everyKey'>;
  readonly grants: Pick<GrantTable, 'find' | 'findOwned' | 'namesOnLease' | 'queue'>;
}

/** Returns undefined if `caller` may perform `action`, otherwise the error. */
export function authorize(state: AuthState, caller: Caller, action: Action): Refusal | undefined {
  const { auth } = state;
  if (!auth.isEnabled || caller === MEMBER || commandFacts(action)?.access === 'member') return undefined;
  if (caller === NOBODY) return refuse('USER_EMPTY', 'authentication is enabled: log in first');
  const user = auth.userOf(caller);
  if (user === undefined) return refuse('INVALID_AUTH_TOKEN', 'the user is gone, or has another password');
  const rights = auth.rightsOf(user);
  if (rights.isRoot) return undefined;
  const isOwn =
    (action.kind === 'readUser' && action.name === user.name) ||
    (action.kind === 'readRole' && user.roles.includes(action.name));
  return isOwn || new PermissionCheck(state, rights).allows(action) ? undefined : refuse('PERMISSION_DENIED', '');
}

class PermissionCheck {
  readonly #state: AuthState;
  readonly #rights: KeyRights;

  constructor(state: AuthState, rights: KeyRights) {
    this.#state = state;
    this.#rights = rights;
  }

  allows(action: Action | TxnOp): boolean {
    const rights = this.#rights;
    if (isPlainOp(action)) return this.#allowsOp(action);
    switch (action.kind) {
      case 'watch':
        return rights.mayRead(action);
      case 'txn':
        return (
          action.compares.every((compare) => this.#allowsCompare(compare)) &&
          action.success.every((op) => this.allows(op)) &&
          action.failure.every((op) => this.allows(op))
        );
      case 'leaseRevoke':
      case 'renewLease':
        return this.#ownsLease(action.id);
      case 'readLease':
        return this.#state.leases.everyKey(action.id, (key) => rights.mayRead(singleKeyRange(key)));
      case 'grantAcquire':
        if (action.steals === true && !action.names.every((name) => this.#mayEvict(name))) return false;
        return this.#ownsNames(action.names) && this.#ownsLease(action.lease);
      case 'grantRelease':
      case 'grantProclaim':
        return this.#ownsAttempt(action.attempt);
      case 'grantExtend':
      case 'grantReleaseOwned':
        return this.#ownsNames(this.#state.grants.findOwned(action)?.names ?? [action.name]);
      case 'awaitGrant':
        return this.#ownsNames([action.name]) && this.#ownsAttempt(action.attempt);
      case 'readGrants':
        return this.#mayReadGrants(action);
      case 'anyUser':
        return true;
      default:
        // All other actions need the root role.
        return commandFacts(action)?.access === 'anyUser';
    }
  }

  /** An operation with a lease also needs write permission for every key and lock already attached to that lease. */
  #allowsOp(op: PlainOp): boolean {
    const range = lookUpOpKind(op).range(op);
    const needed = lookUpOpKind(op).rights(op);
    if (needed !== 'read' && !this.#rights.mayWrite(range)) return false;
    if (needed !== 'write' && !this.#rights.mayRead(range)) return false;
    if (op.kind === 'release') return this.#ownsAttempt(op.attempt);
    return !('lease' in op) || op.lease === 0n || this.#ownsLease(op.lease);
  }

  #allowsCompare(compare: Compare): boolean {
    return this.#rights.mayRead(compare.target === 'grant' ? lockKeysOf(compare.key) : compare);
  }

  #ownsLease(id: bigint): boolean {
    const { leases, grants } = this.#state;
    const rights = this.#rights;
    return (
      leases.everyKey(id, (key) => rights.mayWrite(singleKeyRange(key)), rights) &&
      this.#ownsNames(grants.namesOnLease(id))
    );
  }

  /**
   * Whether the caller may read all lock names in the range. Reading a lock requires read permission for the keys
   * `name/...`. If a name is a prefix of `rangeEnd`, those keys can lie beyond `rangeEnd`, so they are checked
   * separately.
   */
  #mayReadGrants({ key, rangeEnd }: KeyRange): boolean {
    const rights = this.#rights;
    if (rangeEnd === '') return rights.mayRead(lockKeysOf(key));
    if (!rights.mayRead({ key, rangeEnd })) return false;
    for (let length = 1; length < rangeEnd.length; length += 1) {
      const name = rangeEnd.slice(0, length);
      if (name >= key && !rights.mayRead(lockKeysOf(name))) return false;
    }
    return true;
  }

  /** A steal also ends the holder's other locks. Only an exclusive holder can have several, so one holder is checked. */
  #mayEvict(name: ByteString): boolean {
    const holder = this.#state.grants.queue(name)?.firstHolder;
    return holder === undefined || holder.barsUntilMs > 0 || this.#ownsNames(holder.names);
  }

  #ownsAttempt(attempt: string): boolean {
    return this.#ownsNames(this.#state.grants.find(attempt)?.names ?? []);
  }

  #ownsNames(names: readonly ByteString[]): boolean {
    return names.every((name) => this.#rights.mayWrite(lockKeysOf(name)));
  }
}
