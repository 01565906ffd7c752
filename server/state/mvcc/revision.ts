/** Positions in MVCC history. Every write has a (main, sub) position, and every read sees the writes up to one. */
import type { KeyValue, Revision } from '../model/result.ts';

/** The revision of an empty store. The first write has revision 2. */
export const FIRST_REVISION = 1;
/** The compacted revision of a store that was never compacted. */
export const NEVER_COMPACTED = -1;

/** One stored version of a key, as read from disk for a historical read, a hash or a rebuild. */
export interface RevisionRecord {
  readonly revision: Revision;
  /** The record is a delete, and only `kv.key` and `kv.modRevision` are meaningful. */
  readonly tombstone: boolean;
  readonly kv: KeyValue;
}

/** The approximate overhead of a stored version, beyond its key and value. */
export const RECORD_BYTES = 48;

/** Returns the estimated disk size of a version. The estimate is identical on every member. */
export function storedBytes(kv: KeyValue): number {
  return RECORD_BYTES + kv.key.length + kv.value.length;
}

/** Returns the position after the last write of revision `main`. */
export function afterAllOf(main: number): Revision {
  return { main, sub: Number.MAX_SAFE_INTEGER };
}

/** Whether a read at the history position `at` sees the write at revision (main, sub). */
export function isVisibleAt(at: Revision, main: number, sub: number): boolean {
  return main < at.main || (main === at.main && sub <= at.sub);
}
