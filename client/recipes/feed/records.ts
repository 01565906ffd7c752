/** The stored form of a feed: the key `feed/NAME/cursor`. The active consumer holds the lock `feed/NAME`. */
import type { KeyValue } from '../../wire/key-value.js';
import { type KeyLayout, parseJsonObject } from '../runtime/records.js';

export interface CursorRecord {
  /** The last processed revision, or the revision of the snapshot in progress. Automatic compaction keeps it. */
  readonly revision: number;
  /** False until the consumer has processed a whole snapshot. */
  readonly synced: boolean;
  readonly prefix: string;
}

export const FEED_LAYOUT: KeyLayout = { directory: 'feed/', keys: 'cursor' };

export function cursorKey(name: string): string {
  return `${FEED_LAYOUT.directory}${name}/cursor`;
}

export function encodeCursor({ revision, synced, prefix }: CursorRecord): string {
  // Members read `revision`, which must come first.
  return JSON.stringify({ revision, synced, prefix });
}

export function decodeCursor(text: string): CursorRecord | undefined {
  const { revision, synced, prefix } = parseJsonObject(text);
  if (typeof revision !== 'number' || typeof prefix !== 'string') return undefined;
  return { revision, synced: synced === true, prefix };
}

/** Feeds do not deliver the cursors of feeds, because each delivery would write one again. */
export function isCursor(kv: KeyValue): boolean {
  return /feed\/[^/]+\/cursor$/.test(kv.key) && /^\{"revision":\d+,"synced":/.test(kv.text());
}
