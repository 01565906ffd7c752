/** The stored form of a feed: the key `feed/NAME/cursor`. The active consumer holds the lock `feed/NAME`. */
import { type CursorRecord, isCursorKey, isEncodedCursor } from '#common/feed-cursor.js';
import type { KeyValue } from '../../wire/key-value.js';
import { parseJsonObject } from '../runtime/records.js';

export { cursorKey, encodeCursor } from '#common/feed-cursor.js';

export { FEED_LAYOUT } from '#common/recipe-layouts.js';

export function decodeCursor(text: string): CursorRecord | undefined {
  const { revision, synced, prefix, pending } = parseJsonObject(text);
  if (typeof revision !== 'number' || typeof prefix !== 'string') return undefined;
  return { revision, synced: synced === true, prefix, pending: typeof pending === 'number' ? pending : undefined };
}

/** Feeds do not deliver the cursors of feeds, because each delivery would write one again. */
export function isCursor(kv: KeyValue): boolean {
  return isCursorKey(kv.key) && isEncodedCursor(kv.text());
}
