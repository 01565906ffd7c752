/** Derives the state of a schedule from its keys, without I/O. A slot is one scheduled time, in epoch milliseconds. */
import { type ScheduleKeys, slotIn, slotOfKey } from '../../../common/recipes/schedule-keys.ts';
import { type Last, lastFrom, runFrom, type RunRecord } from '../../../common/recipes/schedule-records.ts';
import type { Revision } from '../../core/ids.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { type StoredSpec, storedSpecFrom } from './spec.ts';
import { backoffDelayMs } from '../../core/backoff.ts';

/** One attempt to run a slot (a scheduled time). `attempt` counts from 1. */
export interface Attempt {
  readonly slot: number;
  readonly attempt: number;
}

export interface Retry extends Attempt {
  /** The earliest time at which the scheduled run may be retried, in epoch milliseconds. */
  readonly at: number;
  /** Set if the run has thrown a `RetryAfterError`. A backlog of newer runs then does not start the retry sooner. */
  readonly isRequested?: true;
  /** The `modRevision` of the run record that describes the previous attempt. */
  readonly recordRevision: Revision;
}

/** The stored options and their mod revision. A claim checks that revision, so no run starts under outdated options. */
export type CurrentSpec = StoredSpec & { readonly revision: Revision };

export interface ScheduleState {
  /** Undefined if the schedule is not registered or its stored spec is unreadable. */
  readonly spec: CurrentSpec | undefined;
  readonly last: (Last & { readonly text: string }) | undefined;
  /** The scheduled time of the latest manually triggered run, or undefined if there has been none. */
  readonly triggered: number | undefined;
  /** The runs of one claim (the runs that an instance took together) that need a retry or never started, oldest first. */
  readonly retries: readonly Retry[];
  /** Whether a live instance is working through a claim of several runs. */
  readonly isCatchingUp: boolean;
}

interface StoredRun {
  readonly slot: number;
  readonly run: RunRecord;
  readonly recordRevision: Revision;
  /** Whether the instance that claimed the run still owns it. */
  readonly isLive: boolean;
}

const RETRY_BACKOFF = { baseMs: 1_000, maxMs: 60_000 } as const;

export function readScheduleState(keys: ReadonlyMap<string, KeyValue>, names: ScheduleKeys): ScheduleState {
  const specEntry = keys.get(names.spec);
  const stored = specEntry === undefined ? undefined : storedSpecFrom(specEntry.text());
  const spec = stored && specEntry && { ...stored, revision: specEntry.modRevision };
  const text = keys.get(names.last)?.text() ?? '';
  const last = lastFrom(text);
  const runs = newestRuns(keys, names);
  const retries = spec === undefined || last === undefined ? [] : retriesOf(runs, spec);
  const isCatchingUp = runs.some(
    ({ isLive, run }, index) =>
      isLive && [runs[index - 1], runs[index + 1]].some((other) => other?.run.claim === run.claim),
  );
  const triggered = slotIn(keys.get(names.triggered)?.text() ?? '');
  return { spec, last: last && { ...last, text }, triggered, retries, isCatchingUp };
}

/**
 * Returns the runs to retry. Runs must start in order, so only the newest claim (the runs that one instance took
 * together) can be retried. Runs that were skipped because the previous run had not ended do not count as the newest.
 * If runs may overlap, their order does not matter, so returned runs are resumed even after a newer claim.
 */
function retriesOf(runs: readonly StoredRun[], { retries, overlap }: StoredSpec): readonly Retry[] {
  const returned = overlap === 'allow' ? runs.find(({ run }) => run.pending !== undefined) : undefined;
  const claim = (returned ?? runs.find(({ run }) => run.state !== 'overlapped'))?.run.claim;
  const own = runs.filter(({ run }) => run.claim === claim && run.state !== 'overlapped').reverse();
  if (own.some(({ isLive }) => isLive)) return [];
  const ended = own.findLastIndex(({ run }) => run.state !== 'running');
  // An instance starts each run only after recording the end of the previous one. So the last run that can have started
  // is the first without an end, unless the instance returned that run.
  const next = own[ended + 1];
  const started = next !== undefined && next.run.pending === undefined ? ended + 1 : ended;
  const unstarted = own
    .slice(started + 1)
    .map(({ slot, run, recordRevision }) => ({ slot, attempt: run.pending ?? run.attempt, at: 0, recordRevision }));
  return [...retryOf(own[started], retries), ...unstarted];
}

/** Returns the next attempt of a run that failed or whose instance died, if it has a retry left. */
function retryOf(stored: StoredRun | undefined, retriesMax: number): readonly Retry[] {
  if (stored === undefined) return [];
  const { slot, run, recordRevision } = stored;
  if ((run.state !== 'failed' && run.state !== 'running') || run.attempt > retriesMax) return [];
  const { endedAt, retryAfterMs, isFinal } = run;
  if (isFinal === true) return [];
  const delayMs = Math.max(retryAfterMs ?? 0, backoffDelayMs(RETRY_BACKOFF, run.attempt));
  const at = endedAt === undefined ? 0 : endedAt + delayMs;
  const retry = { slot, attempt: run.attempt + 1, at, recordRevision };
  return [retryAfterMs === undefined ? retry : { ...retry, isRequested: true }];
}

/** Returns the readable run records of a schedule, newest first. */
export function newestRuns(keys: ReadonlyMap<string, KeyValue>, names: ScheduleKeys): readonly StoredRun[] {
  const runs = [...keys].flatMap(([key, kv]) => {
    const slot = slotOfKey(names.runs, key);
    const run = runFrom(kv.text());
    if (slot === undefined || run === undefined) return [];
    return [{ slot, run, recordRevision: kv.modRevision, isLive: keys.has(names.liveAt(slot)) }];
  });
  return runs.sort((a, b) => b.slot - a.slot);
}
