/** A piece of work is an election, a partition, or an item of a work set. This module reads its state. */
import { type KeyLayout, PARTITIONS_LAYOUT, WORK_SET_LAYOUT } from '../../../common/recipes/layouts.ts';
import { decodeWorker, OWNERS, WORKERS } from '../../../common/recipes/sets.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { type GrantEntry, isHeld } from '../../state/model/grant-entry.ts';
import { type RecipeObject, recipeObject } from '../recipe-index.ts';
import { deletedKeys, itemKeysOf, itemName, workersOf } from './work-set.ts';
import { type ForeignKeys, keysUnder, lockObject, recordOf, type WorkState } from './work-state.ts';

export interface Piece {
  readonly kind: 'election' | 'partition' | 'item';
  /** The full name of the election or set, such as `shop/partitions/mail`. */
  readonly name: ByteString;
  /** The number of the partition, or the ID of the item. Empty for an election. */
  readonly item: ByteString;
  /** The keys of a work set's items, if known. */
  readonly itemKeys?: ForeignKeys | undefined;
}

export const SET_LAYOUTS: Readonly<Record<'partition' | 'item', KeyLayout>> = {
  partition: PARTITIONS_LAYOUT,
  item: WORK_SET_LAYOUT,
};

export interface PieceState extends WorkState {
  /** Returns how long a holder has had its lock. */
  readonly heldMs: (holder: GrantEntry) => number;
}

/** The current term or ownership. */
export interface Ownership {
  readonly token: number;
  readonly heldMs: number;
  readonly lockDelayMs: number;
}

export function ownershipOf(state: PieceState, { kind, name, item }: Piece): Ownership | undefined {
  const { grants, keyIndex } = state.machine;
  if (kind === 'election') {
    const leader = grants.queue(name)?.firstHolder;
    if (leader === undefined || !isHeld(leader)) return undefined;
    return { token: leader.token, heldMs: state.heldMs(leader), lockDelayMs: leader.lockDelayMs };
  }
  const token = keyIndex.live(`${name}/${OWNERS}${item}`)?.modRevision;
  return token === undefined ? undefined : { token, heldMs: state.ageOf(token), lockDelayMs: 0 };
}

/** Returns the keys of a work set's items as its workers name them, or else the known ones. */
export function currentItemKeys(state: WorkState, group: Omit<Piece, 'item'>): ForeignKeys | undefined {
  if (group.kind !== 'item') return undefined;
  const set = objectOf(group);
  return itemKeysOf(set, workersOf(state, set.prefix)[0]?.kv) ?? group.itemKeys;
}

/** Returns a test of whether an item no longer exists: its key is deleted, or the workers now use fewer partitions. */
export function deletedItems(
  state: WorkState,
  { kind, name, itemKeys }: Omit<Piece, 'item'>,
): (item: ByteString) => boolean {
  if (kind === 'item') return deletedKeys(state, `${name}/`, itemKeys);
  const [worker] = kind === 'election' ? [] : keysUnder(state, `${name}/${WORKERS}`, 1);
  const count = decodeWorker(recordOf(worker))?.count ?? Infinity;
  return (item) => Number(item) >= count;
}

/** Names an item in a message. */
export function itemText({ kind, item }: Piece): string {
  return kind === 'item' ? `item ${itemName(item)}` : `partition ${item}`;
}

export function objectOf({ kind, name }: Omit<Piece, 'item'>): RecipeObject {
  if (kind === 'election') return lockObject(name);
  return recipeObject(SET_LAYOUTS[kind].directory, `${name}/`);
}
