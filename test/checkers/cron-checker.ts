/**
 * What a schedule promises, held against its story in the log and the jobs that were started: each slot once, in order, on time and by the
 * rule in force, and nothing given up without a reason.
 */
import type { CronStart } from './cron-record.js';
import {
  type CronAttempt,
  type CronClaim,
  type CronEnd,
  type CronSpec,
  type CronStory,
  isNamed,
  lastRunClaim,
  nextNamed,
  nextSlot,
} from './cron-story.js';

export interface CronComplaint {
  readonly checker: 'cron-once' | 'cron-order' | 'cron-overlap' | 'cron-claim' | 'cron-given-up';
  readonly message: string;
}

export interface CronContext {
  /** By how much an instance may take the time to be later than it is; undefined: nobody knows what time it is. */
  readonly earlyMs: (by: string, at: number) => number | undefined;
  /** Whether another run kept the place of this slot at some moment in between. */
  readonly wasTaken: (slot: number, overlap: CronSpec['overlap'], from: number, to: number) => boolean;
}

/** `starts` in the order in which they happened. */
export function checkSchedule(
  story: CronStory,
  starts: readonly CronStart[],
  context: CronContext,
): readonly CronComplaint[] {
  const said = (checker: CronComplaint['checker'], messages: readonly string[]): readonly CronComplaint[] =>
    messages.map((message) => ({ checker, message: `${story.schedule}: ${message}` }));
  return [
    ...said(
      'cron-claim',
      story.claims.flatMap((claim) => claimComplaints(claim, story, context)),
    ),
    ...said('cron-given-up', droppedByRuleChange(story)),
    ...said('cron-once', startsWithoutClaim(story, starts)),
    ...said('cron-order', startsOutOfOrder(story, starts)),
    ...said('cron-overlap', startsBesideOthers(story, starts)),
    ...said(
      'cron-given-up',
      story.ends.flatMap((end) => givenUpForNothing(end, story, context)),
    ),
  ];
}

/** A registration must not plan its next run beyond the pending slots that both rules name. */
function droppedByRuleChange({ specs }: CronStory): readonly string[] {
  return specs.flatMap(({ at, spec, next }) => {
    const pending = spec.carried.at(-1);
    return pending !== undefined && next > pending ? [`the rule change at ${text(at)} drops ${text(pending)}`] : [];
  });
}

/** The claim says what may start: that each start has its own is looked at elsewhere. */
function claimComplaints(claim: CronClaim, story: CronStory, context: CronContext): readonly string[] {
  const { kind, attempts, decided, newest, at, by = '' } = claim;
  if (kind === 'begin') return newest >= decided ? [] : [`${text(newest)} follows ${text(decided)}`];
  const earlyMs = context.earlyMs(by, at);
  const wrong = attempts.flatMap((each) => {
    if (isUntouched(each, claim, story)) return [];
    const reasons = each.attempt === 1 ? wrongSlot(each.slot, claim) : wrongRetry(each, claim, story);
    return reasons.map((reason) => `${describe(each)} claimed by ${by} at ${text(at)}: ${reason}`);
  });
  return earlyMs === undefined ? wrong : [...wrong, ...wrongTime(claim, at + earlyMs)];
}

/** An older slot of the claim before has no end: this one has waited for it, and nobody has begun it. */
function isUntouched(each: CronAttempt, claim: CronClaim, story: CronStory): boolean {
  const { ends } = story;
  const before = attemptsBefore(claim, story);
  const place = before.findIndex((one) => isSame(one, each));
  return before.slice(0, Math.max(0, place)).some((one) => !ends.some((end) => isSame(end, one) && end.at <= claim.at));
}

function wrongSlot(slot: number, { spec, decided }: CronClaim): readonly string[] {
  const isOld = slot <= decided || (slot <= spec.since && !spec.carried.includes(slot) && !spec.asked.includes(slot));
  return [
    ...(isOld ? [`it follows ${text(decided)}, and the rule is of ${text(spec.since)}`] : []),
    ...(isNamed(spec, slot) || spec.asked.includes(slot) ? [] : [`no slot of "${spec.rule}"`]),
  ];
}

function attemptsBefore(claim: CronClaim, story: CronStory): readonly CronAttempt[] {
  const before = story.claims[story.claims.indexOf(claim) - 1];
  return (before && lastRunClaim(story, before).claim?.attempts) ?? [];
}

/** What has begun is tried again whatever the rule says by now. */
function wrongRetry({ slot, attempt }: CronAttempt, claim: CronClaim, story: CronStory): readonly string[] {
  const { ends } = story;
  const first = { slot, attempt: attempt - 1 };
  const isNext = attemptsBefore(claim, story).some((one) => isSame(one, first));
  const end = ends.find((one) => isSame(one, first) && one.at <= claim.at);
  return [
    ...(attempt > 1 + claim.spec.retries ? [`only ${claim.spec.retries} retries`] : []),
    ...(isNext ? [] : ['the attempt before it is not the newest claim']),
    ...(end === undefined || end.state === 'failed' ? [] : [`the attempt before it is ${end.state}`]),
  ];
}

/** `now`: the latest that it could be taken to be. */
function wrongTime({ kind, attempts, spec, decided, newest, at, by }: CronClaim, now: number): readonly string[] {
  const what = `${text(newest)}, claimed by ${by} at ${text(at)},`;
  if (newest > now) return [`${what} is not due`];
  if (kind === 'miss') return isTooLate(spec, newest, now) ? [] : [`${what} is not too late`];
  if (typeof spec.missed !== 'object' || attempts[0]?.attempt !== 1) return [];
  const wanted: number[] = [];
  for (let slot = nextNamed(spec, decided); slot <= newest; slot = nextNamed(spec, slot)) {
    wanted.push(slot);
  }
  // Those that were asked for are among them.
  const count = Math.max(0, spec.missed.all - attempts.filter(({ slot }) => !isNamed(spec, slot)).length);
  const left = wanted
    .slice(Math.max(0, wanted.length - count))
    .filter((slot) => !isTooLate(spec, slot, now) && !attempts.some((each) => each.slot === slot));
  return left.map((slot) => `${what} leaves out ${text(slot)}`);
}

/** So a slot starts as often as it was claimed, and its claims are counted. */
function startsWithoutClaim({ claims }: CronStory, starts: readonly CronStart[]): readonly string[] {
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

/** Runs that may overlap have a lock each, and no order. */
function startsOutOfOrder({ claims }: CronStory, starts: readonly CronStart[]): readonly string[] {
  const alone = starts.filter((start) => isAlone(claims, start));
  return alone.flatMap((start, place) => {
    const last = alone[place - 1];
    if (last === undefined || (start.token > last.token && start.slot >= last.slot)) return [];
    return [`${describeStart(start)} started after ${describeStart(last)}`];
  });
}

function startsBesideOthers({ claims }: CronStory, starts: readonly CronStart[]): readonly string[] {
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

/** A slot that was claimed is left out for a newer one, for the run before it, or because it is too late. */
function givenUpForNothing(end: CronEnd, { claims }: CronStory, context: CronContext): readonly string[] {
  const claim = claims.find(({ id }) => id === end.claim);
  if (claim === undefined) return [`${describe(end)} ended, and nobody has claimed it`];
  const { spec, at } = claim;
  const what = `${describe(end)}, claimed by ${claim.by} at ${text(at)}, is ${end.state} at ${text(end.at)}`;
  if (end.state === 'missed') {
    const earlyMs = context.earlyMs(claim.by ?? '', end.at);
    return earlyMs === undefined || isTooLate(spec, end.slot, end.at + earlyMs) ? [] : [`${what}, and not too late`];
  }
  if (end.state !== 'overlapped') return [];
  const isPassed = claims.some(({ newest, at: movedAt }) => newest > claim.newest && movedAt <= end.at);
  return isPassed || context.wasTaken(end.slot, spec.overlap, at, end.at)
    ? []
    : [`${what}, and nothing was in its way`];
}

/** So late any run may start, unless its schedule says less. */
const LATE_MS = 10_000;

function isTooLate(spec: CronSpec, slot: number, now: number): boolean {
  const { missed, startWithin } = spec;
  const lateMs = now - slot;
  if (lateMs > startWithin) return true;
  return lateMs > LATE_MS && (missed === 'skip' || (missed === 'once' && nextSlot(spec, slot) <= now));
}

/** The last one: what nobody has begun may be claimed again. */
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
