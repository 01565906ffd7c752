/**
 * THE answer to whether somebody may do something. Every door asks it before it begins, and apply asks it again, because what a
 * user may do, and what hangs on a lease, can change while a request is on its way. It walks the whole request: what a
 * transaction does not do this time tells something as well.
 */
import type { ByteString } from '../../lib/bytes.js';
import type { Command, Compare, PutCommand, RangeQuery, TxnOp } from '../model/command.js';
import { isOfMembers } from '../model/command-kinds.js';
import type { GrantTable } from '../grant/grant-table.js';
import type { LeaseTable } from '../lease/lease-table.js';
import type { KeyRange } from '../model/key-range.js';
import { type Refusal, refuse } from '../model/refusal.js';
import type { AuthTable } from './auth-table.js';
import { type Caller, MEMBER, NOBODY } from '../model/caller.js';
import type { KeyRights } from './key-rights.js';

/** What somebody wants to do. */
export type Action =
  | Command
  | RangeQuery
  | ({ readonly kind: 'watch' } & KeyRange)
  /** To look at the queues of these names. */
  | ({ readonly kind: 'lookAtGrants' } & KeyRange)
  /** To hear what becomes of an attempt, and whether somebody else wants the name. */
  | { readonly kind: 'awaitGrant'; readonly attempt: string; readonly name: ByteString }
  | { readonly kind: 'renewLease' | 'lookAtLease'; readonly id: bigint }
  | { readonly kind: 'lookAtUser' | 'lookAtRole'; readonly name: string }
  /** What every user may do: to see the members, for example. */
  | { readonly kind: 'look' }
  /** Whatever else concerns the whole cluster, or all that it stores. */
  | { readonly kind: 'administer' };

/** What the answer depends on. */
export interface Grounds {
  readonly auth: AuthTable;
  readonly leases: Pick<LeaseTable, 'everyKey'>;
  readonly grants: Pick<GrantTable, 'find' | 'namesOnLease'>;
}

/** Undefined: yes. */
export function authorize(grounds: Grounds, caller: Caller, action: Action): Refusal | undefined {
  const { auth } = grounds;
  if (!auth.isEnabled || caller === MEMBER || isOfMembers(action)) return undefined;
  if (caller === NOBODY) return refuse('USER_EMPTY', 'authentication is enabled: log in first');
  const user = auth.userOf(caller);
  if (user === undefined) return refuse('INVALID_AUTH_TOKEN', 'the user is gone, or has another password');
  const rights = auth.rightsOf(user);
  if (rights.isRoot) return undefined;
  const isOwn =
    (action.kind === 'lookAtUser' && action.name === user.name) ||
    (action.kind === 'lookAtRole' && user.roles.includes(action.name));
  return isOwn || new Judge(grounds, rights).allows(action) ? undefined : refuse('PERMISSION_DENIED', '');
}

class Judge {
  readonly #grounds: Grounds;
  readonly #rights: KeyRights;

  constructor(grounds: Grounds, rights: KeyRights) {
    this.#grounds = grounds;
    this.#rights = rights;
  }

  allows(action: Action | TxnOp): boolean {
    const rights = this.#rights;
    switch (action.kind) {
      case 'range':
      case 'watch':
        return rights.mayRead(action);
      case 'put':
        return this.#allowsPut(action);
      case 'deleteRange':
        return rights.mayWrite(action) && (!action.prevKv || rights.mayRead(action));
      case 'fence':
        return rights.mayWrite(keyOf(action.key));
      case 'txn':
        return (
          action.compares.every((compare) => this.#allowsCompare(compare)) &&
          action.success.every((op) => this.allows(op)) &&
          action.failure.every((op) => this.allows(op))
        );
      case 'leaseRevoke':
      case 'renewLease':
        return this.#ownsLease(action.id);
      case 'lookAtLease':
        return this.#grounds.leases.everyKey(action.id, (key) => rights.mayRead(keyOf(key)));
      case 'grantAcquire':
        return this.#ownsNames(action.names) && this.#ownsLease(action.lease);
      case 'grantRelease':
      case 'grantProclaim':
        return this.#ownsAttempt(action.attempt);
      case 'awaitGrant':
        return this.#ownsNames([action.name]) && this.#ownsAttempt(action.attempt);
      case 'lookAtGrants':
        return this.#mayLookAt(action);
      case 'leaseGrant':
      case 'sessionOpen':
      case 'void':
      case 'look':
        return true;
      // For root alone.
      case 'compact':
      case 'changeMember':
      case 'changeAuth':
      case 'changeAlarm':
      case 'grantForce':
      case 'lookAtUser':
      case 'lookAtRole':
      case 'administer':
        return false;
      // They come from members only.
      case 'publishMember':
      case 'leaseExpire':
      case 'leaseCheckpoint':
      case 'clusterTime':
      case 'raiseLevel':
        return false;
    }
  }

  /** Who hangs a key on a lease may end that lease: so it must own what hangs there already. */
  #allowsPut(put: PutCommand): boolean {
    const key = keyOf(put.key);
    if (!this.#rights.mayWrite(key) || (put.prevKv && !this.#rights.mayRead(key))) return false;
    return put.lease === 0n || this.#ownsLease(put.lease);
  }

  #allowsCompare(compare: Compare): boolean {
    return this.#rights.mayRead(compare.target === 'grant' ? placesOf(compare.key) : compare);
  }

  #ownsLease(id: bigint): boolean {
    const { leases, grants } = this.#grounds;
    const rights = this.#rights;
    return (
      leases.everyKey(id, (key) => rights.mayWrite(keyOf(key)), rights) && this.#ownsNames(grants.namesOnLease(id))
    );
  }

  /** Of the names in a range, those that its end begins with have places behind that end. */
  #mayLookAt({ key, rangeEnd }: KeyRange): boolean {
    const rights = this.#rights;
    if (rangeEnd === '') return rights.mayRead(placesOf(key));
    if (!rights.mayRead({ key, rangeEnd })) return false;
    for (let length = 1; length < rangeEnd.length; length += 1) {
      const name = rangeEnd.slice(0, length);
      if (name >= key && !rights.mayRead(placesOf(name))) return false;
    }
    return true;
  }

  #ownsAttempt(attempt: string): boolean {
    return this.#ownsNames(this.#grounds.grants.find(attempt)?.names ?? []);
  }

  #ownsNames(names: readonly ByteString[]): boolean {
    return names.every((name) => this.#rights.mayWrite(placesOf(name)));
  }
}

export function keyOf(key: ByteString): KeyRange {
  return { key, rangeEnd: '' };
}

/**
 * The keys that etcd's lock and election services use for a name. What a role allows there it allows for the grants of that
 * name: so one permission is enough for both.
 */
export function placesOf(name: ByteString): KeyRange {
  return { key: `${name}/`, rangeEnd: `${name}0` };
}
