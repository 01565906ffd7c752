/** A schedule as its keys show it. Pure. */
import type { Revision } from '../core/ids.js';
import type { KeyValue } from '../wire/key-value.js';
import { type Last, lastFrom, type RunRecord, runFrom, type StoredSpec, storedSpecFrom } from './records.js';
import { type ScheduleKeys, slotIn, slotOfKey } from './schedule-keys.js';

/** A slot that is to run, for the `attempt`th time. */
export interface Attempt {
  readonly slot: number;
  readonly attempt: number;
}

export interface Retry extends Attempt {
  /** Not before. */
  readonly at: number;
  /** Of its record: what is known of the attempt before. */
  readonly noted: Revision;
}

/** With the revision at which it was given: claims hold as long as it is the newest. */
export interface CurrentSpec extends StoredSpec {
  readonly revision: Revision;
}

export interface Board {
  /** Undefined: nobody has said what the schedule is, or it cannot be read. */
  readonly spec: CurrentSpec | undefined;
  readonly last: (Last & { readonly text: string }) | undefined;
  /** Undefined: nobody has ever asked for a run by hand. */
  readonly asked: number | undefined;
  /** Slots of the newest claim that are to be tried again, or have not begun, in order. */
  readonly retries: readonly Retry[];
}

const RETRY_MS = 1_000;
const RETRY_MS_MAX = 60_000;

export function boardOf(keys: ReadonlyMap<string, KeyValue>, names: ScheduleKeys): Board {
  const specEntry = keys.get(names.spec);
  const stored = specEntry === undefined ? undefined : storedSpecFrom(specEntry.text());
  const spec = stored && specEntry && { ...stored, revision: specEntry.modRevision };
  const text = keys.get(names.last)?.text() ?? '';
  const last = lastFrom(text);
  const retries = spec === undefined || last === undefined ? [] : retriesOf(keys, names, spec.retries);
  const asked = slotIn(keys.get(names.asked)?.text() ?? '');
  return { spec, last: last && { ...last, text }, asked, retries };
}

/**
 * Of the newest claim alone that was not left out for the run before it: what is older has been followed by a newer run, and runs start in order. Its slots run one after the other, each
 * once the end of the one before is noted. So of those without an end only the first can have begun.
 */
function retriesOf(keys: ReadonlyMap<string, KeyValue>, names: ScheduleKeys, retriesMax: number): readonly Retry[] {
  const open: Retry[] = [];
  const runs = newestRuns(keys, names);
  const newest = runs.findIndex(({ run }) => run.state !== 'overlapped');
  const claim = runs[newest]?.run.claim;
  for (const { slot, run, noted } of runs.slice(newest)) {
    if (run.claim !== claim || keys.has(names.liveAt(slot))) break;
    if (run.state === 'running') {
      open.unshift({ slot, attempt: run.attempt, at: 0, noted });
      continue;
    }
    if (run.state !== 'failed' || open.length > 0 || run.attempt > retriesMax) break;
    const at = (run.endedAt ?? 0) + Math.min(RETRY_MS * 2 ** (run.attempt - 1), RETRY_MS_MAX);
    return [{ slot, attempt: run.attempt + 1, at, noted }];
  }
  const [first, ...others] = open;
  if (first === undefined || first.attempt > retriesMax) return others;
  return [{ ...first, attempt: first.attempt + 1 }, ...others];
}

/** What can be read of the history, the newest first. */
export function newestRuns(
  keys: ReadonlyMap<string, KeyValue>,
  names: ScheduleKeys,
): readonly { readonly slot: number; readonly run: RunRecord; readonly noted: Revision }[] {
  const runs = [...keys].flatMap(([key, kv]) => {
    const slot = slotOfKey(names.runs, key);
    const run = runFrom(kv.text());
    return slot === undefined || run === undefined ? [] : [{ slot, run, noted: kv.modRevision }];
  });
  return runs.sort((a, b) => b.slot - a.slot);
}
