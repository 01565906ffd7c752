/**
 * What a request needs that its user may not do, for people. Told at the doors alone: sessions keep the texts of what apply refuses, and members
 * of all releases must keep the same.
 */
import { type ByteString, bytesFrom } from '../../lib/bytes.js';
import type { TxnOp } from '../model/command.js';
import { FROM_KEY_ON, isSingleKey, type KeyRange } from '../model/key-range.js';
import type { AuthView } from './auth-table.js';
import { type Action, keyOf, placesOf } from './authorize.js';
import type { Caller } from '../model/caller.js';

interface Need {
  readonly right: 'read' | 'write';
  readonly range: KeyRange;
}

/** Empty: it is about no keys that the request itself names. What else hangs on a lease is not told. */
export function denialOf(auth: AuthView, caller: Caller, action: Action): string {
  const user = auth.userOf(caller);
  if (user === undefined) return '';
  const rights = auth.rightsOf(user);
  const lacking = needsOf(action).find(({ right, range }) =>
    right === 'read' ? !rights.mayRead(range) : !rights.mayWrite(range),
  );
  return lacking === undefined
    ? ''
    : `the user ${JSON.stringify(user.name)} may not ${lacking.right} ${textOf(lacking.range)}`;
}

function needsOf(action: Action | TxnOp): readonly Need[] {
  switch (action.kind) {
    case 'range':
    case 'watch':
      return [{ right: 'read', range: action }];
    case 'put':
      return writing(keyOf(action.key), action.prevKv);
    case 'deleteRange':
      return writing(action, action.prevKv);
    case 'fence':
      return writing(keyOf(action.key), true);
    case 'txn': {
      const compared = action.compares.map((compare): Need => {
        return { right: 'read', range: compare.target === 'grant' ? placesOf(compare.key) : compare };
      });
      return [...compared, ...[...action.success, ...action.failure].flatMap(needsOf)];
    }
    case 'grantAcquire':
      return action.names.flatMap((name) => writing(placesOf(name), false));
    case 'awaitGrant':
      return writing(placesOf(action.name), false);
    default:
      return [];
  }
}

function writing(range: KeyRange, readsOld: boolean): readonly Need[] {
  return [{ right: 'write', range }, ...(readsOld ? [{ right: 'read', range } as const] : [])];
}

function textOf(range: KeyRange): string {
  const { key, rangeEnd } = range;
  if (isSingleKey(range)) return `the key ${quoted(key)}`;
  if (rangeEnd === FROM_KEY_ON) return `all keys from ${quoted(key)} on`;
  const last = key.length - 1;
  const isPrefix = rangeEnd === key.slice(0, last) + String.fromCharCode(key.charCodeAt(last) + 1);
  return isPrefix
    ? `all keys that begin with ${quoted(key)}`
    : `all keys from ${quoted(key)} up to ${quoted(rangeEnd)}`;
}

function quoted(key: ByteString): string {
  return JSON.stringify(bytesFrom(key).toString());
}
