/** The stored form of a work set. Its items are the keys under another prefix, and `sets.ts` describes its own keys. */
import { WORK_SET_LAYOUT } from './layouts.ts';

/** The longest ID of an item. */
export const ITEM_ID_BYTES_MAX = 128;
/** Precedes the digest in a shortened text. An escaped key never contains it. */
export const DIGEST_MARK = '%#';
/** The part of an ID from its digest, from an escape that the digest has cut off, or from a byte that is not UTF-8. */
const INEXACT_END = new RegExp(`(?:\uFFFD|(?:%C2)?(?:%[0-9A-F]?)?${DIGEST_MARK}).*`, 's');

export function workSetPrefix(name: string): string {
  return `${WORK_SET_LAYOUT.directory}${name}/`;
}

/** Returns the key of an item, or undefined if its ID has only a digest of that key. */
export function keyOfItemId(id: string): string | undefined {
  if (id.includes(DIGEST_MARK)) return undefined;
  try {
    return decodeURIComponent(id);
  } catch {
    return undefined;
  }
}

/** Returns the start of the key of an item whose ID ends in a digest. */
export function keyStartOfItemId(id: string): string {
  return keyOfItemId(id.replace(INEXACT_END, '')) ?? '';
}
