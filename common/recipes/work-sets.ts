/** The stored form of a work set. Its items are the keys under another prefix, and `sets.ts` describes its own keys. */
import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { WORK_SET_LAYOUT } from './layouts.js';

/** The longest ID of an item. */
export const ITEM_ID_BYTES_MAX = 128;
/** Precedes the digest in a shortened text. An escaped key never contains it. */
const DIGEST_MARK = '%#';
const DIGEST_LENGTH = 43;
const ESCAPED = /[%/\p{Cc}]/gu;

export function workSetPrefix(name: string): string {
  return `${WORK_SET_LAYOUT.directory}${name}/`;
}

/**
 * Returns the name of an item in the set's own keys. `key` is relative to the prefix of the items. The ID is the key with
 * `%`, `/` and control characters percent-encoded. A key that is empty, too long or not UTF-8 ends in a digest instead.
 */
export function itemId(key: Uint8Array): string {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  const start = bytes.subarray(0, ITEM_ID_BYTES_MAX + 1).toString();
  const escaped = start.replace(ESCAPED, encodeURIComponent);
  const isPlain = key.length > 0 && Buffer.byteLength(escaped) <= ITEM_ID_BYTES_MAX && isUtf8(bytes);
  return isPlain ? escaped : withDigest(escaped, bytes, ITEM_ID_BYTES_MAX);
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

/** Returns the start of `text` and the digest of `whole`, in at most `bytesMax` bytes. */
export function withDigest(text: string, whole: Uint8Array, bytesMax: number): string {
  const room = new Uint8Array(bytesMax - DIGEST_MARK.length - DIGEST_LENGTH);
  const { read } = new TextEncoder().encodeInto(text, room);
  return text.slice(0, read) + DIGEST_MARK + createHash('sha256').update(whole).digest('base64url');
}
