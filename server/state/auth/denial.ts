/**
 * Builds the detail of a PERMISSION_DENIED error, naming the missing permission. Only the member that received the
 * request adds it: error texts from apply are replicated in stored replies, so they must not differ between releases.
 */
import { type ByteString, bytesFrom } from '../../lib/bytes.js';
import type { TxnOp } from '../model/command.js';
import { FROM_KEY_ON, isSingleKey, type KeyRange, lockKeysOf } from '../model/key-range.js';
import { isPlainOp, lookUpOpKind } from '../txn/op-kinds.js';
import type { AuthView } from './auth-table.js';
import type { Action } from './authorize.js';
import type { Caller } from '../model/caller.js';

interface Need {
  readonly right: 'read' | 'write';
  readonly range: KeyRange;
}

/**
 * Names the first permission that the caller lacks. Returns '' if the denial concerns no key of the request itself, so
 * that other keys attached to a lease are not disclosed.
 */
export function describeDenial(auth: AuthView, caller: Caller, action: Action): string {
  const user = auth.userOf(caller);
  if (user === undefined) return '';
  const rights = auth.rightsOf(user);
  const lacking = needsOf(action).find(({ right, range }) =>
    right === 'read' ? !rights.mayRead(range) : !rights.mayWrite(range),
  );
  return lacking === undefined
    ? ''
    : `the user ${JSON.stringify(user.name)} may not ${lacking.right} ${formatRange(lacking.range)}`;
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
  return JSON.stringify(bytesFrom(key).toString());
}
