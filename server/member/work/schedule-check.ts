/** Checks a cron schedule for runs that keep failing, hang or are overdue. */
import { ROOT, ScheduleKeys, unescapeScheduleName } from '#common/recipes/schedule-keys.js';
import { lastFrom, runFrom, timingFrom } from '#common/recipes/schedule-records.js';
import type { ByteString } from '../../lib/bytes.js';
import type { KeyValue } from '../../state/model/result.js';
import type { RecipeObject } from '../recipe-index.js';
import { keysUnder, type Problem, recordOf, shortened, STUCK_MS, type WorkState } from './work-state.js';

/** A schedule keeps failing after this many failed runs in a row. */
const FAILURES_MIN = 3;
/** A run can count as hung when it has taken this many times as long as the longest successful run. */
const HUNG_FACTOR = 3;
/** The time after which a run counts as hung even if it blocks no other run. */
const HUNG_ALONE_MS = 3_600_000;
/** A run is overdue after this time, which outlasts the restart of an application. */
const OVERDUE_MS = 60_000;
/** A schedule keeps at most 1,000 runs, and trims its history after adding to it. */
const RUNS_MAX = 1_100;

interface Schedule {
  readonly keys: ScheduleKeys;
  readonly lock: ByteString;
  readonly runs: readonly KeyValue[];
  readonly mayOverlap: boolean;
  /** How long ago the next run was due, or NaN. An instance moves that time on even if it skips a run. */
  readonly lateMs: number;
}

/** `now` is the Unix time. */
export function checkSchedule(state: WorkState, object: RecipeObject, now: number): readonly Problem[] {
  const { keyIndex } = state.machine;
  const keys = new ScheduleKeys(object.prefix);
  const { overlap, spread } = timingFrom(recordOf(keyIndex.live(keys.spec)));
  const schedule: Schedule = {
    keys,
    lock: object.namespace + ROOT + unescapeScheduleName(object.name),
    runs: keysUnder(state, keys.runs, RUNS_MAX),
    mayOverlap: overlap === 'allow',
    lateMs: now - (lastFrom(recordOf(keyIndex.live(keys.last)))?.next ?? NaN) - spread,
  };
  return [...failing(state, schedule), ...hung(state, schedule), ...overdue(state, schedule)];
}

function overdue(state: WorkState, { keys, lateMs }: Schedule): readonly Problem[] {
  const isOverdue = lateMs >= OVERDUE_MS && keysUnder(state, keys.live, 1).length === 0;
  return isOverdue ? [{ code: 'schedule-overdue', count: 1, ageMs: lateMs }] : [];
}

/** Skipped runs, unstarted runs and those in progress neither count as failures nor end a series of them. */
function failing(state: WorkState, { keys, runs }: Schedule): readonly Problem[] {
  const failed: KeyValue[] = [];
  for (const kv of runs.toReversed()) {
    const run = runFrom(recordOf(kv));
    if (run === undefined || run.pending === 1) continue;
    if (run.state === 'succeeded') break;
    const isLost = run.state === 'running' && !state.machine.keyIndex.live(keys.live + kv.key.slice(keys.runs.length));
    if (run.state === 'failed' || isLost) failed.push(kv);
  }
  if (failed.length < FAILURES_MIN) return [];
  const { by, error } = runFrom(recordOf(failed[0])) ?? {};
  const ageMs = state.ageOf(failed.at(-1)?.modRevision ?? Infinity);
  return [{ code: 'schedule-failing', count: failed.length, ageMs, client: shortened(by), error: shortened(error) }];
}

/** Runs have no time limit, so a run is compared with the schedule's rule and with the earlier runs. */
function hung(state: WorkState, { keys, lock, runs, mayOverlap, lateMs }: Schedule): readonly Problem[] {
  const [live] = keysUnder(state, keys.live, 1);
  if (live === undefined || live.lease === 0n || state.ageOf(live.modRevision) < STUCK_MS) return [];
  const slot = live.key.slice(keys.live.length);
  const ownKey = keys.runs + slot;
  let startRevision = live.modRevision;
  let longestMs: number | undefined;
  for (const kv of runs) {
    const { state: outcome, startedAt, endedAt } = runFrom(recordOf(kv)) ?? {};
    if (startedAt === undefined || endedAt === undefined) continue;
    if (outcome === 'succeeded') longestMs = Math.max(longestMs ?? 0, endedAt - startedAt);
    // A run that was claimed earlier starts only when its predecessor has ended.
    if (!mayOverlap && kv.key < ownKey) startRevision = Math.max(startRevision, kv.modRevision);
  }
  const ageMs = state.ageOf(startRevision);
  const claimed = runs.filter(({ key, modRevision }) => key > ownKey && modRevision > startRevision).length;
  // A run that comes due during a catch-up has no record yet.
  const count = Math.max(claimed, lateMs >= OVERDUE_MS ? 1 : 0);
  const isBlocking = count > 0 && !mayOverlap;
  if (!isBlocking && longestMs === undefined) return [];
  if (ageMs < Math.max(isBlocking ? STUCK_MS : HUNG_ALONE_MS, HUNG_FACTOR * (longestMs ?? 0))) return [];
  // Skipped runs can push the run's own record out of the history. The metadata of its lock is `CLIENT SLOT`.
  const holder = state.machine.grants.queue(lock)?.granted[0]?.metadata;
  const client =
    runFrom(recordOf(state.machine.keyIndex.live(ownKey)))?.by ??
    (holder?.endsWith(slot) === true ? Buffer.from(holder.slice(0, -slot.length - 1), 'latin1').toString() : undefined);
  return [{ code: 'run-hung', count: isBlocking ? count : 0, ageMs, client: shortened(client) }];
}
