/**
 * Checks a schedule's guarantees against its records in the log and the jobs that started. Each slot (a scheduled run
 * time) runs once, in order, on time and under the rule in force, and no slot is dropped without a reason.
 */
import type { CronStart } from './cron-record.ts';
import {
  type CronAttempt,
  type CronClaim,
  type CronEnd,
  type CronSpec,
  type CronHistory,
  isNamed,
  lastRunClaim,
  nextNamed,
  nextSlot,
} from './cron-history.ts';

export interface CronViolation {
  readonly checker: 'cron-once' | 'cron-order' | 'cron-overlap' | 'cron-claim' | 'cron-given-up';
  readonly message: string;
}

export interface CronContext {
  /**
   * Returns how far the instance's estimate of the time may be ahead of real time, or undefined if there is no bound.
   */
  readonly earlyMs: (by: string, at: number) => number | undefined;
  /** Returns whether another run blocked this slot at some time between `from` and `to`. */
  readonly wasTaken: (slot: number, overlap: CronSpec['overlap'], from: number, to: number) => boolean;
}

/** Returns the violations of one schedule. `starts` must be in chronological order. */
export function checkSchedule(
  history: CronHistory,
  starts: readonly CronStart[],
  context: CronContext,
): readonly CronViolation[] {
  const said = (checker: CronViolation['checker'], messages: readonly string[]): readonly CronViolation[] =>
    messages.map((message) => ({ checker, message: `${history.schedule}: ${message}` }));
  return [
    ...said(
      'cron-claim',
      history.claims.flatMap((claim) => checkClaim(claim, history, context)),
    ),
    ...said('cron-given-up', droppedByRuleChange(history)),
    ...said('cron-given-up', skippedRetries(history, starts)),
    ...said('cron-once', startsWithoutClaim(history, starts)),
    ...said('cron-order', startsOutOfOrder(history, starts)),
    ...said('cron-overlap', startsBesideOthers(history, starts)),
    ...said(
      'cron-given-up',
      history.ends.flatMap((end) => checkDropped(end, history, context)),
    ),
  ];
}

/** A registration must not plan its next run beyond the pending slots that both rules name. */
function droppedByRuleChange({ specs }: CronHistory): readonly string[] {
  return specs.flatMap(({ at, spec, next }) => {
    const pending = spec.carried.at(-1);
    return pending !== undefined && next > pending ? [`the rule change at ${text(at)} drops ${text(pending)}`] : [];
  });
}

/** Checks that a claim was legal. `startsWithoutClaim` checks that every started job has a claim. */
function checkClaim(claim: CronClaim, history: CronHistory, context: CronContext): readonly string[] {
  const { kind, attempts, decided, newest, at, by = '' } = claim;
  if (kind === 'begin') return newest >= decided ? [] : [`${text(newest)} follows ${text(decided)}`];
  const earlyMs = context.earlyMs(by, at);
  const wrong = attempts.flatMap((each) => {
    if (isUntouched(each, claim, history)) return [];
    const reasons = each.attempt === 1 ? wrongSlot(each.slot, claim) : wrongRetry(each, claim, history);
    return reasons.map((reason) => `${describe(each)} claimed by ${by} at ${text(at)}: ${reason}`);
  });
  return earlyMs === undefined ? wrong : [...wrong, ...wrongTime(claim, at + earlyMs)];
}

/** Returns whether the previous claim never started this attempt: it returned it, or had it behind an unfinished slot. */
function isUntouched(each: CronAttempt, claim: CronClaim, history: CronHistory): boolean {
  const { id, attempts = [] } = claimBefore(each, claim, history) ?? {};
  const ends = history.ends.filter((end) => end.claim === id && end.revision < claim.revision);
  if (ends.some((end) => isSame(end, each) && end.state === 'returned')) return true;
  const place = attempts.findIndex((one) => isSame(one, each));
  return attempts.slice(0, Math.max(0, place)).some((one) => !ends.some((end) => isSame(end, one)));
}

function wrongSlot(slot: number, { spec, decided }: CronClaim): readonly string[] {
  const isOld = slot <= decided || (slot <= spec.since && !spec.carried.includes(slot) && !spec.asked.includes(slot));
  return [
    ...(isOld ? [`it follows ${text(decided)}, and the rule is of ${text(spec.since)}`] : []),
    ...(isNamed(spec, slot) || spec.asked.includes(slot) ? [] : [`no slot of "${spec.rule}"`]),
  ];
}

/** Returns the claim from which `claim` may take over a slot: the newest one, unless runs may overlap. */
function claimBefore({ slot }: CronAttempt, claim: CronClaim, history: CronHistory): CronClaim | undefined {
  const earlier = history.claims.slice(0, history.claims.indexOf(claim));
  if (claim.spec.overlap === 'allow')
    return earlier.findLast(({ attempts }) => attempts.some((one) => one.slot === slot));
  const before = earlier.at(-1);
  return before && lastRunClaim(history, before).claim;
}

/** An instance must not start the next run of its claim while a failed run has retries left. */
function skippedRetries({ claims, ends }: CronHistory, starts: readonly CronStart[]): readonly string[] {
  return ends.flatMap((end) => {
    const claim = claims.find(({ id }) => id === end.claim);
    if (claim === undefined || end.state !== 'failed' || end.attempt > claim.spec.retries) return [];
    const next = starts.find((start) => start.slot > end.slot && claimOf(claims, start) === claim);
    return next === undefined ? [] : [`${describeStart(next)} started before the retry of ${describe(end)}`];
  });
}

/** Checks a retry. A slot that has started may be retried even if the current rule no longer includes it. */
function wrongRetry({ slot, attempt }: CronAttempt, claim: CronClaim, history: CronHistory): readonly string[] {
  const { ends } = history;
  const first = { slot, attempt: attempt - 1 };
  const before = claimBefore(first, claim, history);
  const isNext = before?.attempts.some((one) => isSame(one, first)) === true;
  const end = ends.find((one) => one.claim === before?.id && isSame(one, first) && one.revision < claim.revision);
  return [
    ...(attempt > 1 + claim.spec.retries ? [`only ${claim.spec.retries} retries`] : []),
    ...(isNext ? [] : ['the attempt before it is not the newest claim']),
    ...(end === undefined || end.state === 'failed' ? [] : [`the attempt before it is ${end.state}`]),
  ];
}

/** Checks the timing of a claim. `now` is the latest time that the claiming instance could have assumed. */
function wrongTime({ kind, attempts, spec, decided, newest, at, by }: CronClaim, now: number): readonly string[] {
  const what = `${text(newest)}, claimed by ${by} at ${text(at)},`;
  if (newest > now) return [`${what} is not due`];
  if (kind === 'miss') return isTooLate(spec, newest, now) ? [] : [`${what} is not too late`];
  if (typeof spec.missed !== 'object' || attempts[0]?.attempt !== 1) return [];
  const wanted: number[] = [];
  for (let slot = nextNamed(spec, decided); slot <= newest; slot = nextNamed(spec, slot)) {
    wanted.push(slot);
  }
  // Manually triggered slots count toward the `missed.all` limit.
  const count = Math.max(0, spec.missed.all - attempts.filter(({ slot }) => !isNamed(spec, slot)).length);
  const left = wanted
    .slice(Math.max(0, wanted.length - count))
    .filter((slot) => !isTooLate(spec, slot, now) && !attempts.some((each) => each.slot === slot));
  return left.map((slot) => `${what} leaves out ${text(slot)}`);
}

/** Checks that each attempt starts at most once, and only on the instance that claimed it. */
function startsWithoutClaim({ claims }: CronHistory, starts: readonly CronStart[]): readonly string[] {
  const started = new Map<string, CronStart>();
  return starts.flatMap((start) => {
    const what = `${describe(start)} started by ${start.by} at ${text(start.at)}`;
    const other = started.get(describe(start));
    if (other !== undefined) return [`${what}, and by ${other.by} at ${text(other.at)}`];
    started.set(describe(start), start);
    const claim = claimOf(claims, start);
    return claim?.by === start.by && claim.at <= start.at ? [] : [`${what}, and claimed by ${claim?.by ?? 'nobody'}`];
  });
}

/** Checks that slots and tokens rise. Runs with `overlap: 'allow'` are exempt, because each has its own lock. */
function startsOutOfOrder({ claims }: CronHistory, starts: readonly CronStart[]): readonly string[] {
  const alone = starts.filter((start) => isAlone(claims, start));
  return alone.flatMap((start, place) => {
    const last = alone[place - 1];
    if (last === undefined || (start.token > last.token && start.slot >= last.slot)) return [];
    return [`${describeStart(start)} started after ${describeStart(last)}`];
  });
}

function startsBesideOthers({ claims }: CronHistory, starts: readonly CronStart[]): readonly string[] {
  return starts.flatMap((start) => {
    const other = start.besides.find((one) => isAlone(claims, one));
    if (other === undefined || !isAlone(claims, start)) return [];
    return [`${describeStart(start)} started while ${describeStart(other)} was held`];
  });
}

function isAlone(claims: readonly CronClaim[], start: CronStart): boolean {
  return claimOf(claims, start)?.spec.overlap !== 'allow';
}

function describeStart(start: CronStart): string {
  return `${describe(start)} with token ${start.token} by ${start.by} at ${text(start.at)}`;
}

/** A claimed slot may be dropped only if a newer slot replaced it, another run blocked it, or it was too late. */
function checkDropped(end: CronEnd, { claims }: CronHistory, context: CronContext): readonly string[] {
  const claim = claims.find(({ id }) => id === end.claim);
  if (claim === undefined) return [`${describe(end)} ended, but it was never claimed`];
  const { spec, at } = claim;
  const what = `${describe(end)}, claimed by ${claim.by} at ${text(at)}, is ${end.state} at ${text(end.at)}`;
  const isPassed = claims.some(({ newest, at: movedAt }) => newest > claim.newest && movedAt <= end.at);
  if (end.state === 'missed' && !isPassed) {
    const earlyMs = context.earlyMs(claim.by ?? '', end.at);
    return earlyMs === undefined || isTooLate(spec, end.slot, end.at + earlyMs) ? [] : [`${what}, and not too late`];
  }
  if (end.state !== 'overlapped') return [];
  return isPassed || context.wasTaken(end.slot, spec.overlap, at, end.at)
    ? []
    : [`${what}, but no other run blocked it`];
}

/** Any run may start this late, unless the schedule's `startWithin` is shorter. */
const LATE_MS = 10_000;

function isTooLate(spec: CronSpec, slot: number, now: number): boolean {
  const { missed, startWithin } = spec;
  const lateMs = now - slot;
  if (lateMs > startWithin) return true;
  return lateMs > LATE_MS && (missed === 'skip' || (missed === 'once' && nextSlot(spec, slot) <= now));
}

/** Returns the latest claim of an attempt. An attempt that never started can be claimed more than once. */
export function claimOf(claims: readonly CronClaim[], attempt: CronAttempt): CronClaim | undefined {
  return claims.findLast(({ kind, attempts }) => kind === 'run' && attempts.some((each) => isSame(each, attempt)));
}

function isSame(one: CronAttempt, other: CronAttempt): boolean {
  return one.slot === other.slot && one.attempt === other.attempt;
}

function describe({ slot, attempt }: CronAttempt): string {
  return `attempt ${attempt} of ${text(slot)}`;
}

export function text(at: number): string {
  return new Date(at).toISOString().slice(11, 23);
}
