/** The rules of the recipe contract that are checked while a program runs. */
import { codeOfError } from '../../harness/error-codes.ts';
import * as allowed from './exceptions.ts';
import { checkPredecessors } from './ended-runs.ts';
import { checkGroupOrder, checkLimit } from './groups.ts';
import { checkItemStart } from './items.ts';
import { DISRUPTIONS, HANDLES, hasFault, LOCK_RUNS, OUTAGES, RECORDED, uses, WORKERS } from './plan.ts';
import { checkReturn } from './stalls.ts';
import {
  type App,
  type Call,
  callsFor,
  hasSuccessor,
  isHeld,
  resourceOf,
  type ServiceRun,
  type World,
} from './world.ts';

/** The time that a call may take after its `timeout`. `close` documents one second. */
export const TIMEOUT_SLACK_MS = 1_100;

/** The time in which a client without faults records a failure. */
const RECORDING_MS = 500;

/** One call of a recipe. */
export interface Invocation {
  readonly app: App;
  readonly service: ServiceRun;
  readonly calledAt: number;
  readonly calls: Call[];
}

/** Checks a callback that is not in the record yet. */
export function checkStart(world: World, call: Call): void {
  const { plan, now } = world;
  const { app, service, item } = call;
  const report = (check: string): void => world.report(check, service, `item ${item} in ${app.name}`);
  if (!isHeld(call)) report('starts-unheld');
  // A request with `steal` has no `signal`, so only `close` stops it.
  const isStoppable = !uses(service, HANDLES) && !(service.options.steal && app.state === 'open');
  if ((app.stoppedAt ?? now) < now && isStoppable) report('starts-after-stop');
  checkReturn(world, call);
  checkPredecessors(world, call);
  if (service.recipe === 'workSet') checkItemStart(world, call);
  checkGroupOrder(world, call);
  checkLimit(world, call);
  if (!uses(service, RECORDED)) return;
  const earlier = callsFor(service, item);
  if (earlier.some((one) => one.isSuccess && !allowed.mayRepeat(world, one, call))) report('finished-work-repeats');
  const running = earlier.filter((one) => one.app === app && one.endedAt === undefined);
  if (running.some((one) => !allowed.mayRunBeside(plan, one, now))) report('beside-itself');
  if (service.recipe === 'cron' && earlier.length > (service.options.retries ?? 0)) report('too-many-runs');
  const attempts = earlier.filter((one) => hasUsedAttempt(world, one)).length;
  if (attempts >= (service.options.attempts ?? Infinity)) report('failure-uses-no-attempt');
}

/** Whether a stall or a steal has ended a job while nothing kept its client from recording that. */
function hasUsedAttempt(world: World, { app, isStalled, isSuperseded, lostAt, endedAt }: Call): boolean {
  if (!isStalled && !isSuperseded) return false;
  const failedAt = lostAt ?? endedAt ?? Infinity;
  return failedAt + RECORDING_MS < Math.min(world.firstFaultAt, app.stoppedAt ?? Infinity);
}

export function checkOwnership(world: World, call: Call): void {
  const { service } = call;
  // A nested `locks.request` can reject while its own callback keeps running.
  if (call.endedAt !== undefined) return;
  const isOwner = isHeld(call);
  if (isOwner) call.heldAt = world.now;
  if (allowed.mayBeEvicted(world.plan, service)) return;
  const resource = resourceOf(call);
  call.wasOvertaken ||= hasSuccessor(call);
  if (!call.wasOvertaken) return;
  if (isOwner) world.report('two-holders', service, resource);
  if (!call.lost.aborted && !allowed.maySignalLate(call)) world.report('signal-late', service, resource);
}

/** Checks the abort of a running callback's signal. */
export function checkLoss(world: World, call: Call): void {
  const { app, service, lost } = call;
  const isGivenUp = app.stoppedAt !== undefined || call.isFinished || allowed.hasTimedOut(call, world.now);
  if (!isGivenUp && !allowed.mayLoseLease(world.plan, service) && world.product.isLockLost(lost.reason))
    world.report('lost-in-grace', service, String(lost.reason));
}

/** Checks that a `close` without a timeout, which has just resolved, has left each running callback its `stopTimeout`. */
export function checkDrain(world: World, app: App): void {
  if (hasFault(world.plan, ...OUTAGES, ...DISRUPTIONS, 'block')) return;
  const waitedMs = world.now - (app.stoppedAt ?? 0);
  for (const service of world.services.filter((one) => uses(one, RECORDED))) {
    const running = service.calls.filter((call) => call.app === app && call.endedAt === undefined);
    const isAbandoned = running.some((call) => !allowed.hasTimedOut(call, world.now));
    if (isAbandoned && waitedMs < (service.options.stopTimeout ?? 0) - 1)
      world.report('close-cuts-stop-timeout', service, `${waitedMs} ms in ${app.name}`);
  }
}

export function checkResolution(world: World, { app, service, calls }: Invocation): void {
  const last = calls.at(-1);
  if (uses(service, LOCK_RUNS) && (last?.wasOvertaken || last?.isStalled)) world.report('success-after-loss', service);
  if (uses(service, WORKERS) && app.stoppedAt === undefined) world.report('resolves-unstopped', service);
}

/** Checks that all callers of `once` get the result of the same successful callback. */
export function checkOnceResult(world: World, service: ServiceRun, key: number, result: number | undefined): void {
  if (result === undefined || !service.calls[result]?.isSuccess || (service.results.get(key) ?? result) !== result)
    world.report('wrong-result', service, `key ${key}`);
}

export function checkRejection(world: World, { app, service, calls }: Invocation, error: unknown): void {
  const { isQuorateError } = world.product;
  const code = codeOfError(error);
  const report = (check: string): void => world.report(`${check}:${code}`, service, String(error));
  const last = calls.at(-1);
  if (isQuorateError(error) ? code === 'INVALID_ARGUMENT' : !['OwnError', 'AbortError'].includes(code))
    report('unexpected-error');
  if (last && isQuorateError(error) && error.outcome === 'notApplied' && !uses(service, HANDLES))
    report('not-applied-after-start');
  if (app.stoppedAt === undefined && service.options['restart'] === true) return report('service-ends');
  if (app.stoppedAt !== undefined || allowed.isCallbackFailure(error) || allowed.isOwnTimeout(service, error)) return;
  if (last === undefined) report('waiter-fails');
  else if (uses(service, [...WORKERS, 'lead'])) {
    const isFailure = allowed.isFailureOfWork(last, world.now) && !(last.isStalled && uses(service, WORKERS));
    if (!allowed.mayLeaveElection(service, error) && !isFailure) report('service-ends');
  } else if (last.isSuccess && !allowed.mayLoseLease(world.plan, service)) report('result-lost-in-grace');
}

export function checkWait(world: World, { app, service, calledAt, calls }: Invocation): void {
  const waitedMs = (calls[0]?.startedAt ?? world.now) - calledAt;
  if (waitedMs > (service.options.timeout ?? Infinity) + TIMEOUT_SLACK_MS && !allowed.mayBeLate(app))
    world.report('timeout-ignored', service, `${waitedMs} ms`);
}
