/** Checks a cron schedule. Its keys are described in client/recipes/cron/schedule-keys.ts. */
import { unescapeScheduleName } from '#common/recipe-layouts.js';
import type { ByteString } from '../../lib/bytes.js';
import type { KeyValue } from '../../state/model/result.js';
import type { RecipeObject } from '../recipe-index.js';
import { fieldsOf, keysUnder, type Problem, STUCK_MS, textOf, type WorkState } from './work-state.js';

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

/** `now` is the Unix time. */
export function checkSchedule(state: WorkState, schedule: RecipeObject, now: number): readonly Problem[] {
  const { prefix } = schedule;
  const runs = keysUnder(state, `${prefix}runs/`, RUNS_MAX);
  return [...failing(state, prefix, runs), ...hung(state, schedule, runs, now), ...overdue(state, prefix, now)];
}

/** The key `last` holds `SLOT {"next":…}`. An instance moves `next` on even if it skips a run. */
function nextDueAt(state: WorkState, prefix: ByteString): number {
  const { keyIndex } = state.machine;
  const last = keyIndex.live(`${prefix}last`)?.value ?? '';
  const { next } = fieldsOf(last.slice(last.indexOf(' ') + 1));
  const { spread } = fieldsOf(keyIndex.live(`${prefix}spec`)?.value);
  return (typeof next === 'string' ? Date.parse(next) : NaN) + Math.max(0, Number(spread) || 0);
}

function overdue(state: WorkState, prefix: ByteString, now: number): readonly Problem[] {
  const dueAt = nextDueAt(state, prefix);
  if (!(now - dueAt >= OVERDUE_MS) || keysUnder(state, `${prefix}live/`, 1).length > 0) return [];
  return [{ code: 'schedule-overdue', count: 1, ageMs: now - dueAt }];
}

/** Skipped runs, unstarted runs and those in progress neither count as failures nor end a series of them. */
function failing(state: WorkState, prefix: ByteString, runs: readonly KeyValue[]): readonly Problem[] {
  const failed: KeyValue[] = [];
  for (const kv of runs.toReversed()) {
    const { state: outcome, pending } = fieldsOf(kv.value);
    if (pending === 1) continue;
    if (outcome === 'succeeded') break;
    const isLost =
      outcome === 'running' && !state.machine.keyIndex.live(`${prefix}live/${slotOf(kv, `${prefix}runs/`)}`);
    if (outcome === 'failed' || isLost) failed.push(kv);
  }
  if (failed.length < FAILURES_MIN) return [];
  const { by, error } = fieldsOf(failed[0]?.value);
  const ageMs = state.ageOf(failed.at(-1)?.modRevision ?? Infinity);
  return [{ code: 'schedule-failing', count: failed.length, ageMs, client: textOf(by), error: textOf(error) }];
}

/** Runs have no time limit, so a run is compared with the schedule's rule and with the earlier runs. */
function hung(
  state: WorkState,
  { namespace, name, prefix }: RecipeObject,
  runs: readonly KeyValue[],
  now: number,
): readonly Problem[] {
  const { keyIndex } = state.machine;
  const [live] = keysUnder(state, `${prefix}live/`, 1);
  if (live === undefined || live.lease === 0n || state.ageOf(live.modRevision) < STUCK_MS) return [];
  const slot = slotOf(live, `${prefix}live/`);
  const ownKey = `${prefix}runs/${slot}`;
  const mayOverlap = fieldsOf(keyIndex.live(`${prefix}spec`)?.value)['overlap'] === 'allow';
  let startRevision = live.modRevision;
  let longestMs: number | undefined;
  for (const kv of runs) {
    const { state: outcome, startedAt, endedAt } = fieldsOf(kv.value);
    if (typeof startedAt !== 'number' || typeof endedAt !== 'number') continue;
    if (outcome === 'succeeded') longestMs = Math.max(longestMs ?? 0, endedAt - startedAt);
    // A run that was claimed earlier starts only when its predecessor has ended.
    if (!mayOverlap && kv.key < ownKey) startRevision = Math.max(startRevision, kv.modRevision);
  }
  const ageMs = state.ageOf(startRevision);
  const claimed = runs.filter(({ key, modRevision }) => key > ownKey && modRevision > startRevision).length;
  // A run that comes due during a catch-up has no record yet.
  const count = Math.max(claimed, now - nextDueAt(state, prefix) >= OVERDUE_MS ? 1 : 0);
  const isBlocking = count > 0 && !mayOverlap;
  if (!isBlocking && longestMs === undefined) return [];
  if (ageMs < Math.max(isBlocking ? STUCK_MS : HUNG_ALONE_MS, HUNG_FACTOR * (longestMs ?? 0))) return [];
  // Skipped runs can push the run's own record out of the history. The metadata of its lock is `CLIENT SLOT`.
  const holder = state.machine.grants.queue(`${namespace}cron/${unescapeScheduleName(name)}`)?.granted[0]?.metadata;
  const client =
    fieldsOf(keyIndex.live(ownKey)?.value)['by'] ??
    (holder?.endsWith(slot) === true ? Buffer.from(holder.slice(0, -slot.length - 1), 'latin1').toString() : undefined);
  return [{ code: 'run-hung', count: isBlocking ? count : 0, ageMs, client: textOf(client) }];
}

function slotOf({ key }: KeyValue, directory: ByteString): ByteString {
  return key.slice(directory.length);
}
