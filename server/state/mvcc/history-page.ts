/** Selects a page of one key's changes from the index in memory, so that only those are read from disk. */
import type { ByteString } from '../../lib/bytes.ts';
import type { Revision } from '../model/result.ts';
import { afterAllOf } from './revision.ts';
import type { Store } from './store.ts';

export interface HistoryQuery {
  readonly key: ByteString;
  /** Only changes below this revision are selected. */
  readonly before: number;
  readonly limit: number;
}

export interface HistoryPage {
  /** Newest first. */
  readonly revisions: readonly Revision[];
  /** The stored size of those versions. */
  readonly bytes: number;
  readonly more: boolean;
}

export const HISTORY_PAGE_BYTES = 1024 * 1024;

/**
 * The history consists of the changes after the compacted revision, and of the put that was current at that revision. It
 * therefore does not depend on how many old versions this member has removed so far. A page never splits a revision.
 */
export function selectHistoryPage(store: Store, { key, before, limit }: HistoryQuery): HistoryPage {
  const history = store.keys.get(key);
  const { compactedRevision } = store;
  const oldest = history?.at(afterAllOf(compactedRevision))?.modRevision;
  const revisions: Revision[] = [];
  let bytes = 0;
  let more = false;
  history?.visitVersions(afterAllOf(before - 1), (main, sub, size) => {
    const isCompacted = main <= compactedRevision;
    if (isCompacted && main !== oldest) return false;
    more = (revisions.length >= limit || bytes >= HISTORY_PAGE_BYTES) && revisions.at(-1)?.main !== main;
    if (more) return false;
    revisions.push({ main, sub });
    bytes += size;
    return !isCompacted;
  });
  return { revisions, bytes, more };
}
