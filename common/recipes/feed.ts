/** The cursor of a change feed. Clients write it, and members read it to hold back automatic compaction. */
import { parseJsonObject } from './fields.ts';
import { FEED_LAYOUT } from './layouts.ts';

export interface CursorRecord {
  /** The last processed revision, or the revision of the snapshot in progress. Automatic compaction keeps it. */
  readonly revision: number;
  /** False until the consumer has processed a whole snapshot. */
  readonly synced: boolean;
  readonly prefix: string;
  /** The revision of a batch whose `batch.commit` operations wait for the sink's commit. */
  readonly pending?: number | undefined;
  /** The hexadecimal ID of the cluster that issued `revision`. Stored cursors can lack this field. */
  readonly cluster?: string | undefined;
}

const CURSOR_KEY = /feed\/[^/]{1,128}\/cursor$/;
const CURSOR_VALUE = /^\{"revision":(\d{1,16}),/;
const ENCODED_CURSOR = /^\{"revision":\d+,"synced":/;

/** Returns the name of the lock that the active consumer holds. */
export function feedLock(name: string): string {
  return FEED_LAYOUT.directory + name;
}

export function cursorKey(name: string): string {
  return `${feedLock(name)}/cursor`;
}

export function encodeCursor({ revision, synced, prefix, pending, cluster }: CursorRecord): string {
  // The patterns above depend on the order of the fields.
  return JSON.stringify({ revision, synced, prefix, pending, cluster });
}

export function decodeCursor(text: string): CursorRecord | undefined {
  const { revision, synced, prefix, pending, cluster } = parseJsonObject(text);
  if (typeof revision !== 'number' || typeof prefix !== 'string') return undefined;
  return {
    revision,
    synced: synced === true,
    prefix,
    pending: typeof pending === 'number' ? pending : undefined,
    cluster: typeof cluster === 'string' ? cluster : undefined,
  };
}

/** Returns whether `key` has the form of a cursor's key, in any namespace. */
export function isCursorKey(key: string): boolean {
  return key.endsWith('/cursor') && CURSOR_KEY.test(key);
}

/** Reads only the revision of a cursor. Returns undefined if `value` does not start with a revision. */
export function cursorRevision(value: string): number | undefined {
  const digits = CURSOR_VALUE.exec(value)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** Recognizes a cursor more strictly than `cursorRevision`. Feeds skip cursors, because each delivery would write one. */
export function isCursor(kv: { readonly key: string; text(): string }): boolean {
  return isCursorKey(kv.key) && ENCODED_CURSOR.test(kv.text());
}
