/** The cursor of a change feed. Clients write it, and members read it to hold back automatic compaction. */

export interface CursorRecord {
  /** The last processed revision, or the revision of the snapshot in progress. Automatic compaction keeps it. */
  readonly revision: number;
  /** False until the consumer has processed a whole snapshot. */
  readonly synced: boolean;
  readonly prefix: string;
  /** The revision of a batch whose `batch.commit` operations wait for the sink's commit. */
  readonly pending?: number | undefined;
}

export const FEED_DIRECTORY = 'feed/';
const CURSOR_KEY = /feed\/[^/]{1,128}\/cursor$/;
const CURSOR_VALUE = /^\{"revision":(\d{1,16}),/;
const ENCODED_CURSOR = /^\{"revision":\d+,"synced":/;

export function cursorKey(name: string): string {
  return `${FEED_DIRECTORY}${name}/cursor`;
}

export function encodeCursor({ revision, synced, prefix, pending }: CursorRecord): string {
  // The patterns above depend on the order of the fields.
  return JSON.stringify({ revision, synced, prefix, pending });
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

/** Recognizes the result of `encodeCursor`. It is stricter than `cursorRevision`, because feeds skip such values. */
export function isEncodedCursor(value: string): boolean {
  return ENCODED_CURSOR.test(value);
}
