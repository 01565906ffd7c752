/** Checks a work queue for overdue schedules. It reads the due times from the keys, and decodes only overdue schedules. */
import { parseCount } from '../../../common/recipes/queue-groups.ts';
import { decodeSchedule, scheduleOfKey } from '../../../common/recipes/queue-schedules.ts';
import { DUE_DIGITS, type QueueKeys } from '../../../common/recipes/queue.ts';
import {
  DELAY_TEXTS,
  delayOf,
  SCHEDULE_OVERDUE_MS,
  type ScheduleDelay,
} from '../../../common/recipes/schedule-delays.ts';
import { type ByteString, byteStringFrom } from '../../lib/bytes.ts';
import { prefixKeyRange } from '../../state/model/key-range.ts';
import type { KeyValue } from '../../state/model/result.ts';
import { deadHeadOf, type Pause } from './group-check.ts';
import { changedWithin, countUnder, type Problem, type ProblemItem, recordOf, type WorkState } from './work-state.ts';

/** The schedules between two pauses. */
const SLICE_SCHEDULES = 2_000;
/** The most overdue schedules of one queue that a check inspects. A postponed schedule eventually is among the oldest. */
const INSPECTED_MAX = 2_000;
/** The most schedules that a problem names for each reason. */
const NAMED_MAX = 20;

export interface ScheduleSearch {
  /** The Unix time. */
  readonly now: number;
  readonly pause: Pause;
  /** Returns the start of the IDs of a schedule's jobs. */
  readonly jobStart: (id: string) => string;
}

interface Overdue {
  readonly kv: KeyValue;
  readonly dueAt: number;
}

export async function checkQueueSchedules(
  state: WorkState,
  keys: QueueKeys,
  search: ScheduleSearch,
): Promise<readonly Problem[]> {
  if (countUnder(state, keys.schedules) === 0) return [];
  const hasConsumer = countUnder(state, keys.consumers) > 0;
  // During a deploy, a schedule that has waited for its own job is already overdue.
  const consumersHaveChanged = changedWithin(state, keys.consumers, SCHEDULE_OVERDUE_MS);
  if (!hasConsumer && consumersHaveChanged) return [];
  const { oldest, total } = await findOverdue(state, keys, search);
  const named = new Map<ScheduleDelay, ProblemItem[]>();
  let count = 0;
  let ageMs = 0;
  for (const { kv, dueAt } of oldest) {
    if (!(await search.pause())) break;
    const { id, delay } = inspect(state, keys, kv, hasConsumer, search) ?? {};
    if (id === undefined || delay === undefined || delay === 'earlier-job') continue;
    // A new consumer needs some seconds to catch up.
    if (delay === 'unknown' && consumersHaveChanged) continue;
    count += 1;
    ageMs = Math.max(ageMs, search.now - dueAt);
    const items = named.getOrInsert(delay, []);
    if (items.length < NAMED_MAX)
      items.push({ item: encodeURIComponent(id), failures: 0, client: '', error: DELAY_TEXTS[delay] });
  }
  if (count === 0) return [];
  const items = [...named.values()].flat();
  return [{ code: 'queue-schedules-overdue', count: hasConsumer ? count : total, ageMs, items }];
}

/** Counts the overdue schedules, and returns the oldest. */
async function findOverdue(
  { machine: { keyIndex } }: WorkState,
  { schedules }: QueueKeys,
  { now, pause }: ScheduleSearch,
): Promise<{ readonly oldest: readonly Overdue[]; readonly total: number }> {
  const range = prefixKeyRange(schedules);
  const oldestOf = (all: Overdue[]): Overdue[] => all.sort((a, b) => a.dueAt - b.dueAt).slice(0, INSPECTED_MAX);
  let oldest: Overdue[] = [];
  let total = 0;
  let from = range.key;
  for (;;) {
    let left = SLICE_SCHEDULES;
    keyIndex.everyLive({ ...range, key: from }, (kv) => {
      const timeAt = kv.key.indexOf('/', schedules.length) + 1;
      const dueAt = Number(kv.key.slice(timeAt, timeAt + DUE_DIGITS));
      if (dueAt > 0 && now - dueAt >= SCHEDULE_OVERDUE_MS) {
        total += 1;
        oldest.push({ kv, dueAt });
      }
      if ((left -= 1) === 0) from = `${kv.key}\0`;
      return left > 0;
    });
    oldest = oldestOf(oldest);
    if (left > 0 || !(await pause())) return { oldest, total };
  }
}

/** Returns undefined for a schedule that is about to add its job or has just done so, and for a key of another program. */
function inspect(
  state: WorkState,
  keys: QueueKeys,
  kv: KeyValue,
  hasConsumer: boolean,
  { jobStart }: ScheduleSearch,
): { readonly id: string; readonly delay: ScheduleDelay } | undefined {
  const { keyIndex } = state.machine;
  const { id } = scheduleOfKey(Buffer.from(kv.key.slice(keys.schedules.length), 'latin1').toString(), '') ?? {};
  const schedule = decodeSchedule(Buffer.from(`${recordOf(keyIndex.live(kv.key))}\n`));
  if (id === undefined || schedule === undefined) return undefined;
  const start = byteStringFrom(Buffer.from(jobStart(id)));
  const delay = delayOf(schedule, {
    hasConsumer,
    queueDepth: parseCount(keyIndex.live(keys.depth)?.value) ?? 0,
    jobs: countUnder(state, keys.ids + start),
    deadLetters: countUnder(state, keys.dead + start),
    group: schedule.groupId === undefined ? undefined : groupFacts(state, keys, schedule.groupId),
  });
  const hasJobJustEnded = (): boolean =>
    [keys.ids, keys.dead].some((directory) => changedWithin(state, directory + start, SCHEDULE_OVERDUE_MS));
  return delay === 'unknown' && hasJobJustEnded() ? undefined : { id, delay };
}

function groupFacts(
  state: WorkState,
  keys: QueueKeys,
  id: ByteString,
): { readonly depth: number; readonly isBlocked: boolean } {
  const heads = Number(state.machine.keyIndex.live(keys.heads + id) !== undefined);
  const depth = heads + countUnder(state, `${keys.waiting}${id}/`) + countUnder(state, `${keys.aside}${id}/`);
  return { depth, isBlocked: deadHeadOf(state, keys, id) !== undefined };
}
