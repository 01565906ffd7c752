/** Decides from the runs of one piece of work, such as an election or a partition, whether that work is failing. */
import { recoveryMsAfter, SERIES_GAP_MS } from '../../../common/work-outcomes.ts';

/** Work is failing after this many failed runs in a row. */
export const FAILURES_MIN = 3;
/** Work is also failing when a stalled run has had no successor for this long. */
const ORPHANED_MS = 60_000;
/** Deaths that a rolling deploy explains are reported for this long, which is less than the `for` of the alerts. */
const DEPLOY_MS = 180_000;
/** The newest runs are kept in full, because the reports of different clients can arrive in any order. */
export const RUNS_MAX = 16;

/** In the order in which they can follow each other under one token. An `open` run still runs, or was stopped. */
const ENDS = ['error', 'stall', 'expiry', 'return', 'open'] as const;

/** A run, or the runs under one fencing token that have ended alike. Times are on the member's monotonic clock. */
export interface Run {
  readonly token: number;
  readonly end: (typeof ENDS)[number];
  readonly startedAt: number;
  /** For an open run, the time at which the member last saw it. */
  readonly endedAt: number;
  /** The failed runs in a row under this token, including this one. Default: 1, if the run has failed. */
  readonly failures?: number;
  /** How long the next run is delayed on purpose, by a backoff, `rebalanceDelay` or `lockDelay`. Default: 0. */
  readonly delayMs?: number;
  /** The holder whose lease has expired. `since` is the time at which it became a candidate or worker. */
  readonly holder?: { readonly lease: bigint; readonly client: string | undefined; readonly since: number };
}

interface KeptRun extends Run {
  /** The end of the first of the merged runs. */
  readonly firstEndedAt: number;
  /** The duration of the longest run, unless that run has started a new series. */
  readonly lastedMs: number;
  /** Whether a run has lasted for `SERIES_GAP_MS`, so that the failures before it no longer count. */
  readonly isLong: boolean;
}

/** The failed runs since the work was last healthy. */
export interface Series {
  readonly count: number;
  readonly startedAt: number;
  readonly newest: Run;
  /** The failures in `count` that have the token of `newest`. */
  readonly underToken: number;
  readonly longestMs: number;
  /** Set while the newest token has stalled: the time by which a successor must have started. */
  readonly successorDueAt: number | undefined;
  readonly wasOrphaned: boolean;
  /** Set while the failures since this time are only deaths of processes that already ran then. */
  readonly deployedAt: number | undefined;
}

export interface History {
  /** The result of the runs that `runs` no longer has, and their highest token. */
  readonly earlier: { readonly series: Series | undefined; readonly token: number };
  /** Ordered by token. */
  readonly runs: readonly KeptRun[];
}

export const NO_RUNS: History = { earlier: { series: undefined, token: 0 }, runs: [] };

/** Returns `history` with `run`, which replaces the open run of its token. A repeated report changes no count. */
export function withRun(history: History, run: Run): History {
  const { earlier } = history;
  if (run.token <= earlier.token) return history;
  const isReplaced = ({ token, end }: Run): boolean => token === run.token && (end === run.end || end === 'open');
  const others = history.runs.filter((one) => !isReplaced(one));
  const same = history.runs.find(({ token, end }) => token === run.token && end === run.end);
  const runs = [...others, merge(same, run)].sort(compareRuns);
  const [oldest] = runs;
  if (oldest === undefined || runs.length <= RUNS_MAX) return { earlier, runs };
  return { earlier: { series: afterRun(earlier.series, oldest), token: oldest.token }, runs: runs.slice(1) };
}

/** Returns `history` with the expiries of `leases` as stopped runs, because their processes were only cut off. */
export function withoutExpiries(history: History, leases: ReadonlySet<bigint>): History {
  const isExcused = ({ holder }: Run): boolean => holder !== undefined && leases.has(holder.lease);
  if (!history.runs.some(isExcused)) return history;
  return { ...history, runs: history.runs.map((run) => (isExcused(run) ? { ...run, end: 'open' } : run)) };
}

/** Returns the failures since the work was last healthy, if there are any, and whether they are a finding. */
export function judge(
  { earlier, runs }: History,
  { now, isRunning }: { readonly now: number; readonly isRunning: boolean },
): { readonly series: Series | undefined; readonly isFailing: boolean } {
  const series = runs.reduce(afterRun, earlier.series);
  if (series === undefined) return { series, isFailing: false };
  const { count, successorDueAt, wasOrphaned, deployedAt } = series;
  const isOrphaned = wasOrphaned || (successorDueAt !== undefined && now >= successorDueAt);
  const isDeploy = isRunning && deployedAt !== undefined && now - deployedAt >= DEPLOY_MS;
  return { series, isFailing: isOrphaned || (count >= FAILURES_MIN && !isDeploy) };
}

function merge(same: KeptRun | undefined, run: Run): KeptRun {
  const ms = run.endedAt - run.startedAt;
  const isLong = ms >= SERIES_GAP_MS;
  if (same === undefined || run.end === 'open' || isLong)
    return { ...run, firstEndedAt: run.endedAt, isLong, lastedMs: isLong ? 0 : ms };
  return {
    // Only errors repeat under one token, so any other run is a repeated report.
    ...(run.end === 'error' ? run : same),
    startedAt: same.startedAt,
    firstEndedAt: same.firstEndedAt,
    failures: Math.max(same.failures ?? 1, run.failures ?? 1),
    lastedMs: Math.max(same.lastedMs, ms),
    isLong: same.isLong,
  };
}

function compareRuns(a: Run, b: Run): number {
  return a.token - b.token || ENDS.indexOf(a.end) - ENDS.indexOf(b.end);
}

function afterRun(before: Series | undefined, run: KeptRun): Series | undefined {
  const series = run.isLong || before === undefined ? undefined : afterStart(before, run);
  switch (run.end) {
    case 'return':
      return undefined;
    case 'open':
      return series !== undefined && run.lastedMs < recoveryMsOf(series) ? series : undefined;
    case 'expiry':
      return run.isLong ? undefined : afterFailure(series, run);
    case 'error':
    case 'stall':
      return afterFailure(series, run);
  }
}

/** Ends the wait for the successor of a stalled run. */
function afterStart(series: Series, run: Run): Series {
  const { successorDueAt, newest } = series;
  if (successorDueAt === undefined || run.token === newest.token) return series;
  return { ...series, successorDueAt: undefined, wasOrphaned: series.wasOrphaned || run.startedAt >= successorDueAt };
}

function afterFailure(series: Series | undefined, run: KeptRun): Series {
  const { token, end, firstEndedAt, endedAt, failures = 1, delayMs = 0, lastedMs } = run;
  const counted = series !== undefined && series.newest.token === token ? series.underToken : 0;
  return {
    count: (series?.count ?? 0) + Math.max(0, failures - counted),
    startedAt: series?.startedAt ?? firstEndedAt,
    newest: run,
    underToken: Math.max(failures, counted),
    longestMs: Math.max(series?.longestMs ?? 0, lastedMs),
    successorDueAt: end === 'stall' ? endedAt + delayMs + ORPHANED_MS : series?.successorDueAt,
    wasOrphaned: series?.wasOrphaned ?? false,
    deployedAt: deployedAtAfter(series, run),
  };
}

/** A rolling deploy kills each old process once. Work that kills its process also kills the replacements. */
function deployedAtAfter(series: Series | undefined, { end, holder, endedAt, lastedMs }: KeptRun): number | undefined {
  if (end !== 'expiry' || holder === undefined) return undefined;
  if (series === undefined || lastedMs >= recoveryMsOf(series)) return endedAt;
  const { deployedAt } = series;
  return deployedAt !== undefined && holder.since < deployedAt ? deployedAt : undefined;
}

function recoveryMsOf({ longestMs }: Series): number {
  return recoveryMsAfter(longestMs);
}
