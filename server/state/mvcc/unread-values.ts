/** Values that a start has left on the disk, and that nobody has read since. */
import type { ByteString } from '../../lib/bytes.js';
import type { Command, TxnCommand, TxnOp } from '../model/command.js';
import { leasesEndedBy } from '../lease-commands.js';
import type { HeldKeyValue, UnreadKeyValue } from '../model/result.js';
import { isInMemory } from '../model/held-value.js';
import type { KeyRange } from '../model/key-range.js';
import type { PreparedKeys } from './revision-writer.js';
import type { Store } from './store.js';

export interface UnreadSlice {
  readonly unread: readonly UnreadKeyValue[];
  /** The key to go on from; undefined at the end. */
  readonly next: ByteString | undefined;
}

/** What the next `maxKeys` keys have on the disk only. */
export function unreadFrom(store: Store, from: ByteString, maxKeys: number): UnreadSlice {
  const unread: UnreadKeyValue[] = [];
  const next = store.keys.scan(from, undefined, maxKeys, ({ live }) => {
    if (live !== undefined && !isInMemory(live)) unread.push(live);
    return true;
  });
  return { unread, next };
}

/** Whether somebody is told what this key was before a change. */
export type IsTold = (key: ByteString) => boolean;

/** Values that one call of `unreadValuesOf` returns. It keeps their Set far below V8's limit of 2^24 entries. */
const UNREAD_VALUES_MAX = 1_000_000;

/**
 * Those that a command looks at, and those that it ends and somebody is told. Applying never waits, so they are read before. It names too
 * many rather than too few: of a transaction, those of both branches. Returns at most `max` values, so the caller repeats the call
 * after reading them, until the result is empty.
 */
export function unreadValuesOf(
  store: Store,
  command: Command,
  isTold: IsTold,
  prepared?: PreparedKeys,
  max = UNREAD_VALUES_MAX,
): readonly UnreadKeyValue[] {
  const unread = new Set<UnreadKeyValue>();
  const add = (kv: HeldKeyValue | undefined, isNeeded: boolean): boolean => {
    if (unread.size >= max) return false;
    if (kv !== undefined && !isInMemory(kv) && (isNeeded || isTold(kv.key))) unread.add(kv);
    return true;
  };
  const lookAt = (range: KeyRange, isNeeded = true): void => store.everyLive(range, (kv) => add(kv, isNeeded));
  const endLease = (id: bigint): void => {
    const deletions = prepared?.get(id);
    if (deletions === undefined) for (const key of store.leases.keysOf(id)) add(store.live(key), false);
    else for (const { history } of deletions) add(history.live, false);
  };
  const visit = (op: Command | TxnOp): void => {
    if (op.kind === 'put') {
      lookAt({ key: op.key, rangeEnd: '' }, op.prevKv || op.ignoreValue);
    } else if (op.kind === 'deleteRange') {
      lookAt(op, op.prevKv);
    } else if (op.kind === 'leaseRevoke' || op.kind === 'leaseExpire') {
      for (const id of leasesEndedBy(store, op)) endLease(id);
    } else if (op.kind === 'fence') {
      lookAt({ key: op.key, rangeEnd: '' });
    } else if (op.kind === 'txn') {
      for (const compare of op.compares) if (compare.target === 'value') lookAt(compare);
      for (const branch of [op.success, op.failure]) branch.forEach(visit);
    }
  };
  visit(command);
  return [...unread];
}

/** Whether a comparison of the transaction, at any depth, needs a value that has not been read from disk. */
export function comparesUnreadValue(store: Store, { compares, success, failure }: TxnCommand): boolean {
  if (store.unreadBytes === 0) return false;
  const isUnread = (range: KeyRange): boolean => {
    let isRead = true;
    store.everyLive(range, (kv) => (isRead = isInMemory(kv)));
    return !isRead;
  };
  return (
    compares.some((compare) => compare.target === 'value' && isUnread(compare)) ||
    [...success, ...failure].some((op) => op.kind === 'txn' && comparesUnreadValue(store, op))
  );
}
