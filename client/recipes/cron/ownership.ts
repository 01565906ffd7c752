/** Distinguishes a cron schedule's own keys from application keys under the same `cron/NAME/` prefix. */
import { exactSlot, type ScheduleKeys, slotOfKey } from '../../../common/recipes/schedule-keys.ts';
import { lastFrom, runFrom, unusedFrom } from '../../../common/recipes/schedule-records.ts';
import { invalidArgument } from '../../core/quorate-error.ts';
import type { KeyRange } from '../../wire/key-range.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { storedSpecFrom } from './spec.ts';

/** Range deletes per transaction, well below the server's default limit of 128 operations. */
export const DELETES_MAX = 32;

type Entry = KeyValue | null | undefined;

/** Whether a schedule's `spec` or `last` key holds a valid record. One is enough: the schedule repairs the other. */
export function scheduleExists(spec: Entry, last: Entry): boolean {
  return storedSpecFrom(spec?.text() ?? '') !== undefined || (lastFrom(last?.text() ?? '')?.claim ?? '') !== '';
}

/** Throws INVALID_ARGUMENT if a new schedule would overwrite a key of the application. */
export function checkUnoccupied(spec: Entry, last: Entry, triggered: Entry): void {
  if (scheduleExists(spec, last)) return;
  const foreign = spec ?? last ?? (triggered && exactSlot(triggered.text()) === undefined ? triggered : undefined);
  if (foreign === undefined) return;
  const detail = `the key ${JSON.stringify(foreign.key)} is not a schedule record: move it, or rename the schedule`;
  throw invalidArgument(detail);
}

/**
 * Returns key ranges that cover the schedule's own records but no application keys stored under the same prefix.
 * `entries` must hold all keys under that prefix, in key order.
 */
export function recordRanges(entries: readonly KeyValue[], keys: ScheduleKeys): readonly KeyRange[] {
  const [spec, last] = [keys.spec, keys.last].map((name) => entries.find(({ key }) => key === name));
  return [
    ...(scheduleExists(spec, last) ? [keys.spec, keys.last, keys.triggered] : []),
    ...selectRanges(entries, (kv) => kv.key === keys.unused && unusedFrom(kv.text()) !== undefined),
    ...selectRanges(entries, ({ key, lease }) => slotOfKey(keys.live, key) !== undefined && lease !== undefined),
    ...selectRanges(entries, (kv) => slotOfKey(keys.runs, kv.key) !== undefined && runFrom(kv.text()) !== undefined),
  ];
}

/** Returns one range for each sequence of adjacent selected entries. `entries` must be sorted by key. */
export function selectRanges(entries: readonly KeyValue[], isSelected: (kv: KeyValue) => boolean): readonly KeyRange[] {
  const spans: { start: string; end: string }[] = [];
  let open: { start: string; end: string } | undefined;
  for (const kv of entries) {
    if (!isSelected(kv)) open = undefined;
    else if (open !== undefined) open.end = `${kv.key}\0`;
    else {
      open = { start: kv.key, end: `${kv.key}\0` };
      spans.push(open);
    }
  }
  return spans;
}
