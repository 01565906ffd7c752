/**
 * Builds the detail of a PERMISSION_DENIED error, naming the missing permission. Only the member that received the
 * request adds it: error texts from apply are replicated in stored replies, so they must not differ between releases.
 */
import { formatId } from '../../../common/format.ts';
import { type ByteString, bytesFrom } from '../../lib/bytes.ts';
import type { GrantView } from '../grant/grant-table.ts';
import type { LeaseView } from '../lease/lease-table.ts';
import type { TxnOp } from '../model/command.ts';
import { FROM_KEY_ON, isSingleKey, type KeyRange, lockKeysOf, singleKeyRange } from '../model/key-range.ts';
import type { Refusal } from '../model/refusal.ts';
import { isPlainOp, lookUpOpKind } from '../txn/op-kinds.ts';
import type { AuthView } from './auth-table.ts';
import type { Action } from './authorize.ts';
import type { Caller } from '../model/caller.ts';
import { operationsOf } from './entry-rules.ts';
import type { KeyRights } from './key-rights.ts';

interface Need {
  readonly right: 'read' | 'write';
  readonly range: KeyRange;
}

interface DenialState {
  readonly auth: AuthView;
  readonly leases: LeaseView;
  readonly grants: GrantView;
}

/** A longer key is shortened, because the detail travels in a gRPC trailer. */
const QUOTED_BYTES_MAX = 256;

/** Adds the user and the first permission that it lacks to a denial. Returns any other refusal unchanged. */
export function explained(state: DenialState, caller: Caller, action: Action, refusal: Refusal): Refusal {
  if (refusal.code !== 'PERMISSION_DENIED') return refusal;
  return { ...refusal, detail: describeDenial(state, caller, action, refusal.detail) };
}

function describeDenial(state: DenialState, caller: Caller, action: Action, reason: string): string {
  const user = state.auth.userOf(caller);
  if (user === undefined) return reason;
  const rights = state.auth.rightsOf(user);
  const subject = `the user ${JSON.stringify(user.name)}`;
  const lacking = needsOf(action).find(({ right, range }) =>
    right === 'read' ? !rights.mayRead(range) : !rights.mayWrite(range),
  );
  if (lacking !== undefined) return `${subject} may not ${lacking.right} ${formatRange(lacking.range)}`;
  if (reason !== '') return `${subject} may not use the lease: ${reason}`;
  const indirect = new IndirectNeeds(state, user.id, rights).firstLacking(action);
  return indirect === undefined ? `${subject} needs the role root` : `${subject} may not ${indirect}`;
}

/** Describes a denial from apply, when the member no longer has the request. */
export function describeLateDenial(auth: AuthView, caller: Caller): string {
  const user = JSON.stringify(auth.userOf(caller)?.name ?? '');
  return `the user ${user} lacked a required permission when the request was applied`;
}

/**
 * Describes permissions for keys that a request reaches through a lease or a lock request. It discloses only keys that
 * the user may read, and the locks on the user's own leases.
 */
class IndirectNeeds {
  readonly #state: DenialState;
  readonly #userId: number;
  readonly #rights: KeyRights;

  constructor(state: DenialState, userId: number, rights: KeyRights) {
    this.#state = state;
    this.#userId = userId;
    this.#rights = rights;
  }

  firstLacking(action: Action): string | undefined {
    for (const op of operationsOf(action)) {
      const lacking = this.#ofOperation(op);
      if (lacking !== undefined) return lacking;
    }
    return undefined;
  }

  #ofOperation(op: Action | TxnOp): string | undefined {
    switch (op.kind) {
      case 'leaseRevoke':
      case 'renewLease':
        return this.#ofLease(op.id);
      case 'readLease':
        return `read all keys of the lease ${formatId(op.id)}`;
      case 'readGrants':
        return `read the locks among ${formatRange(op)}`;
      case 'grantAcquire':
        return this.#ofLease(op.lease) ?? 'write the other locks of the holder, which a steal would also end';
      case 'grantExtend':
      case 'grantReleaseOwned':
        return this.#ofLocks(this.#state.grants.findOwned(op)?.names ?? [], 0n, 'the lock request');
      case 'release':
      case 'grantRelease':
      case 'grantProclaim':
      case 'awaitGrant': {
        const entry = this.#state.grants.find(op.attempt);
        return entry && this.#ofLocks(entry.names, entry.lease, 'the lock request');
      }
      default:
        return isPlainOp(op) && 'lease' in op && op.lease !== 0n ? this.#ofLease(op.lease) : undefined;
    }
  }

  #ofLease(id: bigint): string | undefined {
    const { leases, grants } = this.#state;
    const rights = this.#rights;
    const lease = `the lease ${formatId(id)}`;
    let last = singleKeyRange('');
    if (leases.everyKey(id, (key) => rights.mayWrite((last = singleKeyRange(key))), rights))
      return this.#ofLocks(grants.namesOnLease(id), id, lease);
    return `write ${rights.mayRead(last) ? formatRange(last) : 'all keys'} of ${lease}`;
  }

  #ofLocks(names: readonly ByteString[], lease: bigint, source: string): string | undefined {
    const range = names.map(lockKeysOf).find((keys) => !this.#rights.mayWrite(keys));
    if (range === undefined) return undefined;
    const isDisclosed = this.#rights.mayRead(range) || this.#state.leases.get(lease)?.owner === this.#userId;
    return isDisclosed ? `write ${formatRange(range)}, which ${source} needs` : `write all locks of ${source}`;
  }
}

function needsOf(action: Action | TxnOp): readonly Need[] {
  if (isPlainOp(action)) {
    const range = lookUpOpKind(action).range(action);
    // A fence needs read permission too, which entry-rules.ts checks.
    const rights = action.kind === 'fence' ? 'readWrite' : lookUpOpKind(action).rights(action);
    return rights === 'read' ? [{ right: 'read', range }] : writing(range, rights === 'readWrite');
  }
  switch (action.kind) {
    case 'watch':
      return [{ right: 'read', range: action }];
    case 'txn': {
      const compared = action.compares.map((compare): Need => {
        return { right: 'read', range: compare.target === 'grant' ? lockKeysOf(compare.key) : compare };
      });
      return [...compared, ...[...action.success, ...action.failure].flatMap(needsOf)];
    }
    case 'grantAcquire':
      return action.names.flatMap((name) => writing(lockKeysOf(name), false));
    case 'awaitGrant':
    case 'grantExtend':
    case 'grantReleaseOwned':
      return writing(lockKeysOf(action.name), false);
    case 'readGrants':
      return [{ right: 'read', range: isSingleKey(action) ? lockKeysOf(action.key) : action }];
    default:
      return [];
  }
}

function writing(range: KeyRange, readsOld: boolean): readonly Need[] {
  return [{ right: 'write', range }, ...(readsOld ? [{ right: 'read', range } as const] : [])];
}

function formatRange(range: KeyRange): string {
  const { key, rangeEnd } = range;
  if (isSingleKey(range)) return `the key ${quoted(key)}`;
  if (rangeEnd === FROM_KEY_ON) return key <= '\0' ? 'all keys' : `all keys from ${quoted(key)} on`;
  const last = key.length - 1;
  const isPrefix = rangeEnd === key.slice(0, last) + String.fromCharCode(key.charCodeAt(last) + 1);
  return isPrefix
    ? `all keys that begin with ${quoted(key)}`
    : `all keys from ${quoted(key)} up to ${quoted(rangeEnd)}`;
}

function quoted(key: ByteString): string {
  const start = JSON.stringify(bytesFrom(key.slice(0, QUOTED_BYTES_MAX)).toString());
  return key.length > QUOTED_BYTES_MAX ? `${start}...` : start;
}
