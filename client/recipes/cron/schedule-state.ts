/** Derives the state of a schedule from its keys, without I/O. A slot is one scheduled time, in epoch milliseconds. */
import type { Revision } from '../../core/ids.js';
import type { KeyValue } from '../../wire/key-value.js';
import { type Last, lastFrom, type RunRecord, runFrom, type StoredSpec, storedSpecFrom } from './records.js';
import { type ScheduleKeys, slotIn, slotOfKey } from './schedule-keys.js';

/** One attempt to run a slot (a scheduled time). `attempt` counts from 1. */
export interface Attempt {
  readonly slot: number;
  readonly attempt: number;
}

export interface Retry extends Attempt {
  /** The earliest time at which the scheduled run may be retried, in epoch milliseconds. */
  readonly at: number;
  /** The `modRevision` of the run record that describes the previous attempt. */
  readonly recordRevision: Revision;
}

/** The stored options and their mod revision. A claim checks that revision, so no run starts under outdated options. */
export interface CurrentSpec extends StoredSpec {
  readonly revision: Revision;
}

export interface ScheduleState {
  /** Undefined if the schedule is not registered or its stored spec is unreadable. */
  readonly spec: CurrentSpec | undefined;
  readonly last: (Last & { readonly text: string }) | undefined;
  /** The scheduled time of the latest manually triggered run, or undefined if there has been none. */
  readonly triggered: number | undefined;
  /**
   * The runs that need a retry or never started, oldest first. It includes only the runs of the newest claim (the runs
   * that one instance took together).
   */
  readonly retries: readonly Retry[];
}

const RETRY_MS = 1_000;
const RETRY_MS_MAX = 60_000;

export function readScheduleState(keys: ReadonlyMap<string, KeyValue>, names: ScheduleKeys): ScheduleState {
  const specEntry = keys.get(names.spec);
  const stored = specEntry === undefined ? undefined : storedSpecFrom(specEntry.text());
  const spec = stored && specEntry && { ...stored, revision: specEntry.modRevision };
  const text = keys.get(names.last)?.text() ?? '';
  const last = lastFrom(text);
  const retries = spec === undefined || last === undefined ? [] : retriesOf(keys, names, spec.retries);
  const triggered = slotIn(keys.get(names.triggered)?.text() ?? '');
  return { spec, last: last && { ...last, text }, triggered, retries };
}

/**
 * Returns the runs to retry. Runs must start in order, so only the newest claim (the runs that one instance took
 * together) can be retried. Runs that were skipped because the previous run had not ended do not count as the newest.
 * An instance starts each run only after recording the end of the previous one, so only the first unfinished run of a
 * claim can have started.
 */
function retriesOf(keys: ReadonlyMap<string, KeyValue>, names: ScheduleKeys, retriesMax: number): readonly Retry[] {
  const open: Retry[] = [];
  const runs = newestRuns(keys, names);
  const newest = runs.findIndex(({ run }) => run.state !== 'overlapped');
  const claim = runs[newest]?.run.claim;
  for (const { slot, run, recordRevision } of runs.slice(newest)) {
    if (run.claim !== claim || keys.has(names.liveAt(slot))) break;
    if (run.state === 'running') {
      open.unshift({ slot, attempt: run.attempt, at: 0, recordRevision });
      continue;
    }
    if (run.state !== 'failed' || open.length > 0 || run.attempt > retriesMax) break;
    const at = (run.endedAt ?? 0) + Math.min(RETRY_MS * 2 ** (run.attempt - 1), RETRY_MS_MAX);
    return [{ slot, attempt: run.attempt + 1, at, recordRevision }];
  }
  const [first, ...others] = open;
  if (first === undefined || first.attempt > retriesMax) return others;
  return [{ ...first, attempt: first.attempt + 1 }, ...others];
}

/** Returns the readable run records of a schedule, newest first. */
export function newestRuns(
  keys: ReadonlyMap<string, KeyValue>,
  names: ScheduleKeys,
): readonly { readonly slot: number; readonly run: RunRecord; readonly recordRevision: Revision }[] {
  const runs = [...keys].flatMap(([key, kv]) => {
    const slot = slotOfKey(names.runs, key);
    const run = runFrom(kv.text());
    return slot === undefined || run === undefined ? [] : [{ slot, run, recordRevision: kv.modRevision }];
  });
  return runs.sort((a, b) => b.slot - a.slot);
}
