/** Derives the IDs of a work set's items from their keys. */
import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { DIGEST_MARK, ITEM_ID_BYTES_MAX } from '../recipes/work-sets.ts';

const DIGEST_LENGTH = 43;
const ESCAPED = /[%/\p{Cc}]/gu;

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

/** Returns the start of `text` and the digest of `whole`, in at most `bytesMax` bytes. */
export function withDigest(text: string, whole: Uint8Array, bytesMax: number): string {
  const room = new Uint8Array(bytesMax - DIGEST_MARK.length - DIGEST_LENGTH);
  const { read } = new TextEncoder().encodeInto(text, room);
  return text.slice(0, read) + DIGEST_MARK + createHash('sha256').update(whole).digest('base64url');
}
