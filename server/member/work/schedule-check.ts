/** Checks a cron schedule for runs that keep failing, were interrupted, hang or are overdue, and for an unused version. */
import { ROOT, ScheduleKeys, slotOfKey, unescapeScheduleName } from '../../../common/recipes/schedule-keys.ts';
import {
  lastFrom,
  runFrom,
  type RunRecord,
  timingFrom,
  UNUSED_MS,
  unusedFrom,
} from '../../../common/recipes/schedule-records.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { KeyValue } from '../../state/model/result.ts';
import type { RecipeObject } from '../recipe-index.ts';
import type { LostRuns } from './lost-runs.ts';
import { keysUnder, type Problem, recordOf, shortened, STUCK_MS, type WorkState } from './work-state.ts';

/** A schedule keeps failing after this many failed runs in a row. */
const FAILURES_MIN = 3;
/** A run can count as hung when it has taken this many times as long as the longest successful run. */
const HUNG_FACTOR = 3;
/** The time after which a run counts as hung even if it blocks no other run, or if no healthy duration is known. */
const HUNG_ALONE_MS = 3_600_000;
/** Runs that are lost over a longer time count as failures, because no single deploy explains them. */
const DEPLOY_MS = 3_600_000;
/** A run is overdue after this time, which outlasts the restart of an application. */
const OVERDUE_MS = 60_000;
/** A schedule keeps at most 1,000 runs, and trims its history after adding to it. */
const RUNS_MAX = 1_100;

interface Schedule {
  readonly keys: ScheduleKeys;
  readonly lock: ByteString;
  readonly runs: readonly KeyValue[];
  readonly mayOverlap: boolean;
  readonly retries: number;
  /** How long ago the next run was due, or NaN. An instance moves that time on even if it skips a run. */
  readonly lateMs: number;
}

/** A run that has failed, was interrupted, or was lost. The `state` of a lost run is `running`. */
interface FailedRun extends RunRecord {
  readonly slot: number;
  readonly revision: number;
  readonly liveKey: ByteString;
}

export type Losses = Pick<LostRuns, 'lossesOf'>;

/** `now` is the Unix time. */
export async function checkSchedule(
  state: WorkState,
  object: RecipeObject,
  lostRuns: Losses,
  now: number,
): Promise<readonly Problem[]> {
  const { keyIndex } = state.machine;
  const keys = new ScheduleKeys(object.prefix);
  const { overlap, spread, retries } = timingFrom(recordOf(keyIndex.live(keys.spec)));
  const schedule: Schedule = {
    keys,
    lock: object.namespace + ROOT + unescapeScheduleName(object.name),
    runs: keysUnder(state, keys.runs, RUNS_MAX),
    mayOverlap: overlap === 'allow',
    retries,
    lateMs: now - (lastFrom(recordOf(keyIndex.live(keys.last)))?.next ?? NaN) - spread,
  };
  // The state can change while `failing` waits.
  const others = [...hung(state, schedule), ...overdue(state, schedule), ...pinned(state, keys)];
  const unfinished = unfinishedRuns(state, schedule);
  const interruptions = interrupted(state, schedule, unfinished);
  const failures = await failing(state, unfinished, lostRuns);
  return [...(failures.length > 0 ? failures : interruptions), ...others];
}

function overdue(state: WorkState, { keys, lateMs }: Schedule): readonly Problem[] {
  const isOverdue = lateMs >= OVERDUE_MS && keysUnder(state, keys.live, 1).length === 0;
  return isOverdue ? [{ code: 'schedule-overdue', count: 1, ageMs: lateMs }] : [];
}

/** Reports a stored version that no instance has, and that is too high for the instances to replace. */
function pinned({ machine: { keyIndex }, ageOf }: WorkState, keys: ScheduleKeys): readonly Problem[] {
  const [spec, entry] = [keyIndex.live(keys.spec), keyIndex.live(keys.unused)];
  if (spec === undefined || entry === undefined || entry.modRevision < spec.modRevision) return [];
  const unused = unusedFrom(recordOf(entry));
  const { version } = timingFrom(recordOf(spec));
  if (unused === undefined || unused.ms < UNUSED_MS || unused.version >= version) return [];
  const error = `the stored version is ${version}, and an instance has version ${unused.version}`;
  return [{ code: 'schedule-pinned', count: 1, ageMs: UNUSED_MS + ageOf(entry.modRevision), error }];
}

/** Returns the runs since the last success, newest first, except those that were skipped, have not started or are in progress. */
function unfinishedRuns(state: WorkState, { keys, runs }: Schedule): readonly FailedRun[] {
  const failed: FailedRun[] = [];
  for (const kv of runs.toReversed()) {
    const run = runFrom(recordOf(kv));
    if (run === undefined || run.pending === 1) continue;
    if (run.state === 'succeeded') break;
    const liveKey = keys.live + kv.key.slice(keys.runs.length);
    const isLost = run.state === 'running' && !state.machine.keyIndex.live(liveKey);
    if (run.state !== 'failed' && !isLost) continue;
    const slot = slotOfKey(keys.runs, kv.key) ?? NaN;
    failed.push({ ...run, slot, revision: kv.modRevision, liveKey });
  }
  return failed;
}

/** Reports the interrupted and lost runs that no instance will repeat. A retry replaces the record of its run. */
function interrupted(
  state: WorkState,
  { runs, retries }: Schedule,
  unfinished: readonly FailedRun[],
): readonly Problem[] {
  const ended = unfinished.filter(
    (run) => run.wasInterrupted === true || (run.state === 'running' && run.pending === undefined),
  );
  if (ended.length === 0) return [];
  // Runs start in order, so only the runs of the newest claim can be retried.
  const newest = runs
    .map((kv) => runFrom(recordOf(kv)))
    .findLast((run) => run !== undefined && run.state !== 'overlapped');
  const dropped = ended.filter(({ attempt, claim }) => attempt > retries || claim !== newest?.claim);
  return dropped.length === 0 ? [] : [problemOf(state, 'run-interrupted', dropped)];
}

/** Interrupted runs neither count as failures nor end a series of them. */
async function failing(
  state: WorkState,
  unfinished: readonly FailedRun[],
  lostRuns: Losses,
): Promise<readonly Problem[]> {
  const failed = unfinished.filter(({ wasInterrupted }) => wasInterrupted !== true);
  if (failed.length < FAILURES_MIN) return [];
  const lost = failed.filter((run) => run.state === 'running');
  if (failed.length - lost.length + (await crashesAmong(lost, lostRuns)) < FAILURES_MIN) return [];
  return [problemOf(state, 'schedule-failing', failed)];
}

/** `runs` is ordered newest first. */
function problemOf(state: WorkState, code: Problem['code'], runs: readonly FailedRun[]): Problem {
  const { by, error } = runs[0] ?? {};
  const ageMs = state.ageOf(runs.at(-1)?.revision ?? Infinity);
  return { code, count: runs.length, ageMs, client: shortened(by), error: shortened(error) };
}

/**
 * Counts the instances that the job may have killed, from the lost runs, newest first. A deploy or an outage hits only the
 * instances that already ran at the first loss. A job that kills its process also kills the replacements.
 */
async function crashesAmong(lost: readonly FailedRun[], lostRuns: Losses): Promise<number> {
  const spanMs = (lost[0]?.slot ?? 0) - (lost.at(-1)?.slot ?? 0);
  if (spanMs >= DEPLOY_MS) return instancesOf(lost);
  const losses = await lostRuns.lossesOf(lost.map(({ liveKey }) => liveKey));
  const crashed = lost.filter(({ liveKey }) => losses.get(liveKey)?.wasStopped !== true);
  // A restarted member assumes the earliest time of a loss, so that its finding has no gap.
  const firstAt = crashed.reduce(
    (first, { liveKey, slot }) => Math.min(first, losses.get(liveKey)?.at ?? slot),
    Infinity,
  );
  return crashed.some(({ joinedAt = Infinity }) => joinedAt > firstAt) ? instancesOf(crashed) : 0;
}

/** Each stored run without `joinedAt` counts as an instance of its own. */
function instancesOf(runs: readonly FailedRun[]): number {
  return new Set(runs.map(({ slot, by, joinedAt = slot }) => `${joinedAt} ${by}`)).size;
}

/** Runs have no time limit, so a run is compared with the schedule's rule, its `expectedDuration` and the earlier runs. */
function hung(state: WorkState, { keys, lock, runs, mayOverlap, lateMs }: Schedule): readonly Problem[] {
  const [live] = keysUnder(state, keys.live, 1);
  if (live === undefined || live.lease === 0n || state.ageOf(live.modRevision) < STUCK_MS) return [];
  const slot = live.key.slice(keys.live.length);
  const ownKey = keys.runs + slot;
  const own = runFrom(recordOf(state.machine.keyIndex.live(ownKey)));
  let startRevision = live.modRevision;
  let longestMs = own?.expectedMs;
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
  const minMs = isBlocking && longestMs !== undefined ? STUCK_MS : HUNG_ALONE_MS;
  if (ageMs < Math.max(minMs, HUNG_FACTOR * (longestMs ?? 0))) return [];
  // Skipped runs can push the run's own record out of the history. The metadata of its lock is `CLIENT SLOT`.
  const holder = state.machine.grants.queue(lock)?.granted[0]?.metadata;
  const client =
    own?.by ??
    (holder?.endsWith(slot) === true ? Buffer.from(holder.slice(0, -slot.length - 1), 'latin1').toString() : undefined);
  return [{ code: 'run-hung', count: isBlocking ? count : 0, ageMs, client: shortened(client) }];
}
