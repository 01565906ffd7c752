/** Decides the state of a work set's item, for `status`, `quoratectl`, the console and the findings of a member. */
import type { ItemFailure } from './sets.ts';

/** In the order in which the tools list the items. */
export const ITEM_STATES = ['invalid', 'failing', 'unowned', 'running'] as const;

export type ItemState = (typeof ITEM_STATES)[number];

export interface ItemFacts {
  /** The stored failure, or else one that a member remembers, with the revision at which it was known. */
  readonly failure: { readonly kind: ItemFailure['kind']; readonly revision?: number | undefined } | undefined;
  readonly isOwned: boolean;
  /** The modRevision of the item's key. Undefined if the reader does not know it. */
  readonly itemRevision?: number | undefined;
}

/**
 * An owner deletes the failure when the item has recovered or its value has changed, so neither the age of the failure nor a
 * later write of the same value matters. Without an owner, a later write counts as the repair.
 */
export function itemState({ failure, isOwned, itemRevision = 0 }: ItemFacts): ItemState {
  const isRepaired = !isOwned && itemRevision > (failure?.revision ?? Infinity);
  if (failure === undefined || isRepaired) return isOwned ? 'running' : 'unowned';
  return failure.kind === 'invalid' ? 'invalid' : 'failing';
}

export function hasError(state: ItemState): boolean {
  return state === 'invalid' || state === 'failing';
}
