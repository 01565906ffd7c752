/** Compares the findings of one member with what the callbacks have done. server/member/work/run-history.ts has the rule. */
import type { StuckWork } from '../../../../proto/gen/quorate/v1/diagnosis.ts';
import type { CheckedMember } from './cluster.ts';
import { delayOf, type Failure, hasKillingDeploy, isStall, OUTAGES, PROCESS_FAILURES, ttlOf } from './plan.ts';
import { recipeOf } from './recipes.ts';
import type { Run, ServiceRun, World } from './world.ts';

const FAILURES_MIN = 3;
const ORPHANED_MS = 60_000;
const RECOVERY_MS = { min: 10_000, max: 600_000 } as const;
const STALLED_MS = 600_000;
/** A client reports every 3 s, and a member forwards reports every second. */
const REPORT_MS = 4_000;
/** A member also samples revisions and observes runs only once a second. */
const LATENCY_MS = REPORT_MS + 2_000;
/** A member knows the age of an older revision within 4 %. */
const AGE_TOLERANCE = 1.04;
/** After an outage, clients reconnect and take up their work within this time, plus a TTL and their delay. */
const RETURN_MS = 15_000;

export function checkMember(world: World, member: CheckedMember, findings: readonly StuckWork[]): void {
  for (const service of world.services) {
    const own = findings.filter(({ name }) => Buffer.from(name).toString().split('/').at(-1) === service.name);
    for (const { code, count, error } of own)
      if (!mayReport(world, service, code))
        world.report(`${verdictOf(service)}:${code}`, service, `${member.name} counts ${count} (${error})`);
    // A restarted member knows only the later failures.
    if (service.failure === undefined || member.startedAt > (runsOf(service)[0]?.startedAt ?? Infinity)) continue;
    for (const code of dueCodes(world, service))
      if (!own.some((one) => one.code === code)) world.report(`missing:${code}`, service, `${member.name} has none`);
    if (!failsProcess(service.failure)) for (const finding of own) checkItems(world, service, finding);
  }
}

/** Returns the time from which the finding must have no gap, if the runs so far determine one. */
export function reportedFrom({ now, plan }: World, service: ServiceRun, failure: Failure): number | undefined {
  const runs = runsOf(service).filter(({ startedAt }) => startedAt >= countedFrom(plan, service));
  if (isStall(failure) && now >= orphanedAt(service, runs.at(-1)?.failedAt ?? Infinity)) return now + LATENCY_MS;
  let failed: readonly Run[] = [];
  for (const run of runs) {
    const { startedAt, failedAt, endedAt = startedAt } = run;
    if (failedAt !== undefined) failed = [...failed, run];
    else if (endedAt - startedAt >= recoveryMsAfter(failed, 0) - LATENCY_MS) failed = [];
  }
  // A run that lasts much longer than all failed ones ends the finding, so each duration must have failed once.
  // Deaths look like a rolling deploy until a process dies that has started after the first expiry.
  // A worker of a work set learns the duration of the first failed run only from a relapse, which starts a new count.
  const relapse =
    service.recipe === 'workSet' && failure.afterMs.length > 1 && !failsProcess(failure) ? FAILURES_MIN : 0;
  const needed = failure.afterMs.length + relapse + (failsProcess(failure) ? plan.processes + 1 : 0);
  return failed.length >= Math.max(FAILURES_MIN, needed) ? now + noticeMs(service) + LATENCY_MS : undefined;
}

/** Only its workers count the failures of a work set, so the replacement of the only worker starts a new count. */
export function countedFrom(plan: World['plan'], service: ServiceRun): number {
  const { recipe, failure } = service;
  if (recipe !== 'workSet' || plan.processes > 1 || failure === undefined || failsProcess(failure)) return -Infinity;
  const runs = runsOf(service);
  return runs.find(({ app }) => app === runs.at(-1)?.app)?.startedAt ?? -Infinity;
}

/** Whether the repaired work has run for long enough that all its findings must have ended. */
export function hasRecovered(world: World, service: ServiceRun): boolean {
  // A member forgets the failures after a run of ten minutes, but a callback that still hangs is reported again.
  const forgetMs = service.failure?.kind === 'ignore' && service.failure.keepsHanging ? RECOVERY_MS.max : 0;
  return world.now >= Math.max(recoveredAt(world, service) + forgetMs, lastStallAt(service) + STALLED_MS + LATENCY_MS);
}

function verdictOf({ failure, repairedAt }: ServiceRun): string {
  if (failure === undefined) return 'false';
  return repairedAt === undefined ? 'early' : 'lingering';
}

function mayReport(world: World, service: ServiceRun, code: string): boolean {
  const { now, plan } = world;
  const { failing, unserved } = recipeOf(service);
  // The alerts are checked instead.
  if (hasKillingDeploy(plan)) return true;
  if (code === unserved && isAway(world, service)) return true;
  if (code === 'run-interrupted') return mayBeInterrupted(world, service);
  if (service.failure === undefined) return false;
  if (code === 'work-stalled') return now < lastStallAt(service) + STALLED_MS + LATENCY_MS;
  if (now >= recoveredAt(world, service)) return false;
  if (code === unserved) return service.failure.kind !== 'throw';
  const failedAts = runsOf(service).flatMap(({ failedAt }) => failedAt ?? []);
  const mayBeOrphaned = isStall(service.failure) && failedAts.some((at) => now >= orphanedAt(service, at) - 1_000);
  return code === failing?.code && (failedAts.length >= FAILURES_MIN || mayBeOrphaned);
}

function dueCodes({ now, plan }: World, service: ServiceRun): readonly string[] {
  const { reportedFrom: from = Infinity, repairedAt } = service;
  const isFailing = now >= from && from > countedFrom(plan, service) && repairedAt === undefined;
  const hasStalled = stallsOf(service).some((at) => now >= at + LATENCY_MS && now < at + STALLED_MS);
  return [...(isFailing ? [recipeOf(service).failing?.code ?? ''] : []), ...(hasStalled ? ['work-stalled'] : [])];
}

/** Whether a stop or an outage has hit a schedule since the start of its last success. */
function mayBeInterrupted(world: World, service: ServiceRun): boolean {
  const success = service.runs.findLast(
    ({ hasReturned, endedAt = Infinity }) => hasReturned && endedAt < world.now - LATENCY_MS,
  );
  const since = success?.startedAt ?? 0;
  return isAway(world, service, since) || service.runs.some(({ app, startedAt }) => startedAt >= since && !app.isOpen);
}

/** Whether an outage has kept all processes from their work at any time from `since` on. */
function isAway({ now, plan }: World, service: ServiceRun, since = now): boolean {
  const returnMs = RETURN_MS + ttlOf(service) + delayOf(service);
  return plan.faults.some(
    (fault) =>
      'ms' in fault &&
      OUTAGES.some((kind) => kind === fault.kind) &&
      now >= fault.at &&
      since < fault.at + fault.ms + returnMs,
  );
}

function checkItems(world: World, service: ServiceRun, { code, items }: StuckWork): void {
  const { failing, unserved } = recipeOf(service);
  const named = items.map(({ name }) => Buffer.from(name).toString()).join();
  if (code !== unserved && named !== failing?.item) world.report(`unnamed:${code}`, service, `it names [${named}]`);
}

/** Returns the latest time at which the finding ends, or Infinity while the work has not recovered. */
function recoveredAt(world: World, service: ServiceRun): number {
  if (service.repairedAt === undefined) return Infinity;
  // A process that fails takes the other items of a set with it.
  const items = [...new Set(service.runs.map(({ item }) => item))];
  return Math.max(...items.map((item) => itemRecoveredAt(world, service, runsOf(service, item))));
}

function itemRecoveredAt({ now }: World, service: ServiceRun, runs: readonly Run[]): number {
  const lastFailed = runs.findLast(({ failedAt }) => failedAt !== undefined);
  if (lastFailed === undefined) return -Infinity;
  const recoveryMs = recoveryMsAfter(runs, noticeMs(service) + REPORT_MS) * AGE_TOLERANCE + LATENCY_MS;
  const endOf = ({ token, startedAt, endedAt = now, hasReturned }: Run): number => {
    // A callback that keeps its item may have left work running. Its return counts only after an error of that owner.
    const mayEndByReturn = recipeOf(service).keepsReturned !== true || token === lastFailed.token;
    if (hasReturned === true && mayEndByReturn) return startedAt + LATENCY_MS;
    return endedAt - startedAt >= recoveryMs ? startedAt + recoveryMs : Infinity;
  };
  return Math.min(...runs.slice(runs.indexOf(lastFailed) + 1).map(endOf));
}

/** Returns how long a run must last after `runs`, whose failures a member notices `lateMs` late. */
function recoveryMsAfter(runs: readonly Run[], lateMs: number): number {
  const longestMs = Math.max(0, ...runs.map(({ startedAt, failedAt = startedAt }) => failedAt - startedAt));
  return Math.min(RECOVERY_MS.max, Math.max(RECOVERY_MS.min, 2 * (longestMs + lateMs)));
}

/** Returns the runs of one item, by default of the one that fails. */
function runsOf(service: ServiceRun, item = recipeOf(service).failing?.item): readonly Run[] {
  return service.runs.filter((run) => run.item === item);
}

function stallsOf(service: ServiceRun): readonly number[] {
  return service.failure && isStall(service.failure) ? service.runs.flatMap(({ failedAt }) => failedAt ?? []) : [];
}

function lastStallAt(service: ServiceRun): number {
  return Math.max(...stallsOf(service));
}

function orphanedAt(service: ServiceRun, stalledAt: number): number {
  return stalledAt + delayOf(service) + ORPHANED_MS;
}

/** Returns how long a failed run can continue in the view of the members. */
function noticeMs(service: ServiceRun): number {
  return service.failure && failsProcess(service.failure) ? ttlOf(service) : 0;
}

function failsProcess({ kind }: Failure): boolean {
  return PROCESS_FAILURES.some((one) => one === kind);
}
