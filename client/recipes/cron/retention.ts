/** Selects the run records that a schedule's history no longer keeps. */
import type { RunRecord } from '../../../common/recipes/schedule-records.ts';

/** A record of the history. `run` is undefined if the record is unreadable. */
export interface HistoryEntry {
  readonly key: string;
  readonly run: Pick<RunRecord, 'state' | 'startedAt' | 'endedAt'> | undefined;
}

/**
 * Returns the entries beyond `keep`, from a history in key order. The runs that have failed or were lost since the last
 * success are the last to expire, so skipped runs cannot hide a failing schedule from the members.
 */
export function expiredEntries(history: readonly HistoryEntry[], keep: number): readonly HistoryEntry[] {
  const sinceSuccess = history.slice(history.findLastIndex(({ run }) => run?.state === 'succeeded') + 1);
  const failures = sinceSuccess.filter(({ run }) => run?.state === 'failed' || run?.state === 'running');
  const newestFirst = new Set([...history.slice(-1), ...failures.reverse(), ...history.toReversed()]);
  const kept = new Set([...newestFirst].slice(0, keep));
  return history.filter((entry) => !kept.has(entry));
}

/** Returns the successful run that has taken the longest. */
export function longestSuccess(entries: readonly HistoryEntry[]): HistoryEntry | undefined {
  const durationOf = ({ run }: HistoryEntry): number => (run?.endedAt ?? 0) - (run?.startedAt ?? 0);
  const successes = entries.filter(({ run }) => run?.state === 'succeeded');
  return successes.sort((a, b) => durationOf(a) - durationOf(b)).at(-1);
}
