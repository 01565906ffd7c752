/** The checks after the faults: every service recovers, the cluster's records are true, and `close` leaves nothing. */
import { codeOfError } from '../../harness/error-codes.ts';
import { checkSignalsAborted } from './ended-runs.ts';
import * as allowed from './exceptions.ts';
import { leasesOf } from './faults.ts';
import { blocksGroups } from './groups.ts';
import { APPROVAL_KEY, INPUT_PREFIX, produce, queueOf } from './inputs.ts';
import { runsCurrentItems } from './items.ts';
import { cronItem, PARTITIONS } from './recipes.ts';
import { checkCompletedJobs, hasRunLatestDueTimes, itemOfJob } from './schedules.ts';
import { hangsForGood } from './stalls.ts';
import { type App, type Call, callsFor, isDone, isHeld, type ServiceRun, type World } from './world.ts';

const POLL_MS = 2_000;
const RECOVERY_MS_MAX = 120_000;
const CLOSE_TIMEOUT_MS = 5_000;

export async function checkRecovery(world: World): Promise<void> {
  const { cluster, operator } = world;
  await cluster.advanceUntil(produce(world));
  await cluster.advanceUntil(world.edits);
  const stuck = new Set(world.services);
  const stopping = (): ServiceRun[] =>
    world.apps.flatMap((app) => (app.stoppedAt === undefined || app.state === 'killed' ? [] : [...app.pending]));
  await pollUntil(world, async () => {
    await cluster.advanceUntil(operator.kv.put(APPROVAL_KEY, ''));
    for (const service of stuck) if (await cluster.advanceUntil(hasRecovered(world, service))) stuck.delete(service);
    return stuck.size === 0 && stopping().length === 0;
  });
  for (const service of stopping()) world.report('pending-after-stop', service);
  for (const service of world.services) {
    if (stuck.has(service))
      world.report(hangingCalls(world, service).length > 0 ? 'no-takeover' : 'no-progress', service);
    else if (service.recipe === 'queue') await cluster.advanceUntil(checkJobs(world, service));
    else if (service.recipe === 'cron') await cluster.advanceUntil(checkHistory(world, service));
  }
}

export async function checkShutdown(world: World): Promise<void> {
  const mayLeaveLease = world.apps.some(allowed.mayLeaveLease);
  const living = world.apps.filter(({ state }) => state !== 'killed');
  for (const app of living) if (app.state === 'open') void app.process.run(() => void app.close(CLOSE_TIMEOUT_MS));
  await world.cluster.advance(CLOSE_TIMEOUT_MS + POLL_MS);
  const hasNoLease = async (): Promise<boolean> => (await world.cluster.advanceUntil(leasesOf(world))).length === 0;
  if (mayLeaveLease) await pollUntil(world, hasNoLease);
  if (!(await hasNoLease())) world.report('leftover-lease');
  for (const app of living) for (const service of app.pending) world.report('pending-after-close', service, app.name);
  for (const call of world.services.flatMap(({ calls }) => calls))
    if (living.includes(call.app)) checkSignalsAborted(world, call);
  const isClosed = async (): Promise<boolean> =>
    (await world.cluster.advanceUntil(Promise.all(living.map(refusesCalls)))).every(Boolean);
  await pollUntil(world, isClosed);
  if (!(await isClosed())) world.report('stays-open');
}

/** `client.state` cannot show this, because it is `closed` from the start of `close`. */
function refusesCalls({ client }: App): Promise<boolean> {
  return client.kv.get(APPROVAL_KEY).then(
    () => false,
    (error: unknown) => codeOfError(error) === 'CLOSED',
  );
}

async function pollUntil(world: World, isMet: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = world.now + RECOVERY_MS_MAX;
  while (!(await isMet()) && world.now < deadline) await world.cluster.advance(POLL_MS);
}

function hangingCalls(world: World, { calls }: ServiceRun): readonly Call[] {
  return calls.filter((call) => call.hangs && hangsForGood(world, call));
}

async function hasRecovered(world: World, service: ServiceRun): Promise<boolean> {
  const hanging = hangingCalls(world, service);
  if (hanging.some(({ lost }) => !lost.aborted)) return false;
  const running = world.apps.filter(({ stoppedAt }) => stoppedAt === undefined);
  switch (service.recipe) {
    case 'registry': {
      const { ready } = await world.operator.registry(service.name).instances();
      return ready.length === running.length && running.every(({ name }) => ready.some(({ id }) => id === name));
    }
    case 'feed': {
      const keys = new Set(service.calls.flatMap((call) => (isDone(call) && call.keys) || []));
      return Array.from({ length: world.inputs }, (_, input) => INPUT_PREFIX + input).every((key) => keys.has(key));
    }
    case 'queue': {
      if (mayBeBlocked(service)) await checkDeadLetters(world, service);
      const { ready, delayed, active } = await queueOf(world.operator, service).stats();
      if (ready + delayed + active > 0) return false;
      return !service.hasSchedules || hasRunLatestDueTimes(world, service);
    }
    case 'partitions': {
      const owners = service.calls.filter((call) => running.includes(call.app) && isHeld(call));
      return new Set(owners.map(({ item }) => item)).size === PARTITIONS;
    }
    case 'workSet':
      return runsCurrentItems(world, service);
    case 'lead':
      return service.calls.some((call) => (call.heldAt ?? 0) > world.calmAt && !hanging.includes(call));
    default:
      return service.calls.some(({ startedAt }) => startedAt > world.calmAt);
  }
}

function mayBeBlocked(service: ServiceRun): boolean {
  return blocksGroups(service) || service.hasSchedules === true;
}

/** Also deletes the dead letters that can block a group or a schedule, as an operator would. */
async function checkDeadLetters(world: World, service: ServiceRun): Promise<void> {
  const queue = queueOf(world.operator, service);
  for await (const { id, error } of queue.deadLetters()) {
    const item = itemOfJob(service, id);
    service.deadLetters.add(item);
    const calls = callsFor(service, item);
    if (!calls.some((call) => allowed.isFailureOfWork(call, world.now)))
      world.report(`healthy-job-dead:${codeOfError(calls.at(-1)?.error)}`, service, `job ${id}: ${error}`);
    if (mayBeBlocked(service)) await queue.deleteDeadLetter(id);
  }
}

async function checkJobs(world: World, service: ServiceRun): Promise<void> {
  await checkDeadLetters(world, service);
  checkCompletedJobs(world, service);
  for (let job = 0; job < world.inputs; job += 1)
    if (!service.deadLetters.has(job) && !callsFor(service, job).some(isDone))
      world.report('job-vanishes', service, `job ${job}`);
}

async function checkHistory(world: World, service: ServiceRun): Promise<void> {
  for (const { scheduledAt, state } of await world.operator.schedules.history(service.name)) {
    const calls = callsFor(service, cronItem(scheduledAt));
    const last = calls.at(-1);
    const detail = `${scheduledAt.toISOString()} is ${state}`;
    if (state === 'succeeded') {
      if (!calls.some(({ isSuccess }) => isSuccess)) world.report('false-success', service, detail);
    } else if (
      last?.isSuccess &&
      (last.endedAt ?? Infinity) < world.calmAt &&
      !allowed.mayStayUnrecorded(world.plan, last)
    )
      world.report('finished-run-unrecorded', service, detail);
  }
}
