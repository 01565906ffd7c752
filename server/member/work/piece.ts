/** A piece of work is an election, or one item of a set, such as a partition. This module reads its state. */
import { PARTITIONS_LAYOUT } from '#common/recipes/layouts.js';
import { decodeWorker, OWNERS, WORKERS } from '#common/recipes/sets.js';
import type { ByteString } from '../../lib/bytes.js';
import { type GrantEntry, isHeld } from '../../state/model/grant-entry.js';
import { type RecipeObject, recipeObject } from '../recipe-index.js';
import { keysUnder, lockObject, recordOf, type WorkState } from './work-state.js';

export interface Piece {
  readonly kind: 'election' | 'partition';
  /** The full name of the election or set, such as `shop/partitions/mail`. */
  readonly name: ByteString;
  /** The number of the partition. Empty for an election. */
  readonly item: ByteString;
}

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

/** Returns a test of whether the items of a set no longer exist, because its workers now use fewer partitions. */
export function deletedItems(state: WorkState, { kind, name }: Omit<Piece, 'item'>): (item: ByteString) => boolean {
  const [worker] = kind === 'election' ? [] : keysUnder(state, `${name}/${WORKERS}`, 1);
  const count = decodeWorker(recordOf(worker))?.count ?? Infinity;
  return (item) => Number(item) >= count;
}

/** Names an item in a message. */
export function itemText({ item }: Piece): string {
  return `partition ${item}`;
}

export function objectOf({ kind, name }: Omit<Piece, 'item'>): RecipeObject {
  return kind === 'election' ? lockObject(name) : recipeObject(PARTITIONS_LAYOUT.directory, `${name}/`);
}
