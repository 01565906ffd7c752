/** Computes where a batch leaves the log, and asserts the invariants that the log's recovery relies on. */
import { assert } from '../../../common/assert.ts';
import type { Entry, HardState, LogIndex } from '../../raft/types.ts';
import { engineLimits } from '../engine/engine.ts';
import type { LogMetadata } from './log-record.ts';

/** Changes that take effect atomically. */
export interface LogBatch {
  readonly hardState?: HardState | undefined;
  /** Replaces the metadata. A higher `logStart` trims the log, so the state up to it must already be durable. */
  readonly metadata?: LogMetadata | undefined;
  /** Also discards the entries after the `logStart` of `metadata`, as the installation of a snapshot does. */
  readonly discardsEntries?: boolean;
  /** Consecutive entries to append. They replace all stored entries from the first one's index on. */
  readonly entries?: readonly Entry[];
}

export interface LogPosition {
  readonly hardState: HardState;
  readonly metadata: LogMetadata;
  readonly lastIndex: LogIndex;
}

export function positionAfter(before: LogPosition, batch: LogBatch): LogPosition {
  const { hardState = before.hardState, metadata = before.metadata, entries = [], discardsEntries = false } = batch;
  checkHardState(before.hardState, hardState);
  const startIndex = metadata.logStart.index;
  assert(startIndex >= before.metadata.logStart.index, 'the log start must not decrease', { startIndex });
  assert(!discardsEntries || batch.metadata !== undefined, 'discarding the entries needs a log start');
  const keptIndex = discardsEntries ? startIndex : before.lastIndex;
  assert(startIndex <= keptIndex, 'a trim beyond the end of the log', { startIndex, keptIndex });
  const firstIndex = entries[0]?.index ?? keptIndex + 1;
  assert(firstIndex <= keptIndex + 1, 'entries leave a gap in the log', { firstIndex, keptIndex });
  const fixedIndex = Math.max(startIndex, before.hardState.commit);
  assert(firstIndex > fixedIndex, 'a batch would replace committed entries', { firstIndex, fixedIndex });
  for (const [offset, { index, term }] of entries.entries()) {
    const isTermInOrder = term >= (entries[Math.max(0, offset - 1)]?.term ?? 0) && term <= hardState.term;
    assert(index === firstIndex + offset && isTermInOrder, 'an entry has a wrong index or term', { index, term });
  }
  const bytes = entries.reduce((sum, { data }) => sum + data.length, 0);
  assert(bytes <= engineLimits.batchBytesMax, 'a batch is too large', { bytes, limit: engineLimits.batchBytesMax });
  const lastIndex = firstIndex + entries.length - 1;
  assert(hardState.commit <= lastIndex, 'commit beyond the end of the log', { commit: hardState.commit, lastIndex });
  return { hardState, metadata, lastIndex };
}

function checkHardState(before: HardState, { term, vote, commit }: HardState): void {
  assert(term >= before.term, 'the term must not decrease', { from: before.term, to: term });
  assert(term > before.term || before.vote === 0n || vote === before.vote, 'a second vote in one term', { term });
  assert(commit >= before.commit, 'the commit index must not decrease', { from: before.commit, to: commit });
}
