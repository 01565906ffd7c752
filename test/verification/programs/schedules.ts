/** The schedules of a queue, their edits during a program, and the checks of the jobs that they add. */
import type { Revision, Timing } from '../../../client/index.ts';
import { codeOfError } from '../../harness/error-codes.ts';
import { FIRST_SCHEDULED_ITEM, queueOf, WRITE } from './inputs.ts';
import { type Fault, STARTS_AT } from './plan.ts';
import { callsFor, isDone, type ServiceRun, type World } from './world.ts';

/** The schedules from `FIRST_SCHEDULES` on exist only after an edit. */
const FIRST_SCHEDULES = 2;
const SCHEDULES = 3;
/** The due times are the multiples of `periodMs`, so an edit keeps some of them. */
const TIMINGS: readonly { readonly timing: Timing; readonly periodMs: number }[] = [
  { timing: { every: 10_000 }, periodMs: 10_000 },
  { timing: { rule: '*/15 * * * * *', timezone: 'Asia/Tokyo' }, periodMs: 15_000 },
  { timing: { every: 5_000 }, periodMs: 5_000 },
  { timing: { rule: '* * * * *', timezone: 'UTC' }, periodMs: 60_000 },
];
const SCHEDULED_JOB = /^schedule:([^:]+):(.{24})(:triggered)?$/;

/** Returns the item of a job. The jobs of schedules are numbered in the order in which the program sees them. */
export function itemOfJob({ scheduledJobs }: ServiceRun, id: string): number {
  if (!SCHEDULED_JOB.test(id)) return Number(id);
  if (!scheduledJobs.includes(id)) scheduledJobs.push(id);
  return FIRST_SCHEDULED_ITEM + scheduledJobs.indexOf(id);
}

/** Reverses `itemOfJob`. */
export function jobOfItem({ scheduledJobs }: ServiceRun, item: number): string {
  return scheduledJobs[item - FIRST_SCHEDULED_ITEM] ?? String(item);
}

export async function addFirstSchedules(world: World): Promise<void> {
  for (const service of world.services.filter(({ hasSchedules }) => hasSchedules)) {
    const { revision } = await world.operator.kv.put('schedules-start', '');
    watchJobs(world, service, revision).catch((error: unknown) => {
      if (!world.isEnding) world.report(`exception:${codeOfError(error)}`, service, String(error));
    });
    for (let index = 0; index < FIRST_SCHEDULES; index += 1) await store(world, service, index, index, 0);
  }
}

/** Stores, deletes or triggers a schedule after all earlier edits. */
export function editSchedule(world: World, { kind, target, at }: Fault): void {
  const service = world.services.find(({ hasSchedules }) => hasSchedules);
  if (service === undefined) return;
  const index = target % SCHEDULES;
  const id = idOf(index);
  const queue = queueOf(world.operator, service);
  const edit = async (): Promise<void> => {
    if (kind === 'schedule') return store(world, service, index, target, at);
    if (kind === 'unschedule') {
      await queue.unschedule(id, WRITE);
      service.schedules.delete(id);
    } else if (service.schedules.has(id)) await queue.trigger(id, WRITE);
    world.cluster.note(`the operator has called ${kind} for ${id}`);
  };
  // The session of the operator expires in the longest outages.
  world.edits = world.edits.then(() => edit().catch(edit));
}

function idOf(index: number): string {
  return `tenant${index}`;
}

async function store(world: World, service: ServiceRun, index: number, choice: number, value: number): Promise<void> {
  const id = idOf(index);
  const { timing, periodMs } = TIMINGS[choice % TIMINGS.length] as (typeof TIMINGS)[number];
  const hasGroup = service.groups !== undefined && index > 0;
  await queueOf(world.operator, service).schedule(id, timing, value, {
    ...WRITE,
    ...(hasGroup && { group: 'tenants' }),
  });
  world.cluster.note(`the operator has set ${id} to ${JSON.stringify(timing)}`);
  if (service.schedules.get(id)?.periodMs !== periodMs) service.schedules.set(id, { periodMs, since: world.now });
}

/** Checks each job that a schedule adds. The queue's keys also show the jobs that no callback has started. */
async function watchJobs(world: World, service: ServiceRun, from: Revision): Promise<void> {
  const prefix = `queue/${service.name}/`;
  for await (const batch of world.operator.watch({ prefix }, { from })) {
    for (const event of batch.kind === 'events' ? batch.events : []) {
      const key = event.kind === 'put' ? event.kv.key : event.key;
      const [directory, id = ''] = key.slice(prefix.length).split('/');
      if (!SCHEDULED_JOB.test(id)) continue;
      if (directory === 'dead' && event.kind === 'put') service.jobStates.set(id, 'dead');
      else if (directory === 'ids' && event.kind === 'put') recordNewJob(world, service, id);
      else if (directory === 'ids' && service.jobStates.get(id) === 'unfinished')
        service.jobStates.set(id, 'completed');
    }
  }
}

function recordNewJob(world: World, service: ServiceRun, id: string): void {
  const [, schedule, time = ''] = SCHEDULED_JOB.exec(id) ?? [];
  if (service.jobStates.has(id)) world.report('due-time-repeats', service, id);
  if (Date.parse(time) > STARTS_AT.getTime() + world.now) world.report('job-before-due-time', service, id);
  for (const [other, state] of service.jobStates)
    if (state === 'unfinished' && other.startsWith(`schedule:${schedule}:`))
      world.report('two-unfinished-jobs', service, `${other} and ${id}`);
  service.jobStates.set(id, 'unfinished');
}

/** Whether exactly the expected schedules are stored, and the job of each one's latest due time has ended. */
export async function hasRunLatestDueTimes(world: World, service: ServiceRun): Promise<boolean> {
  const stored = [];
  for await (const { id } of queueOf(world.operator, service).schedules()) stored.push(id);
  if (stored.join() !== [...service.schedules.keys()].sort().join()) return false;
  return [...service.schedules].every(([id, { periodMs, since }]) => {
    const dueAt = Math.floor(world.now / periodMs) * periodMs;
    const state = service.jobStates.get(`schedule:${id}:${new Date(STARTS_AT.getTime() + dueAt).toISOString()}`);
    return dueAt <= since || (state !== undefined && state !== 'unfinished');
  });
}

export function checkCompletedJobs(world: World, service: ServiceRun): void {
  for (const [id, state] of service.jobStates)
    if (state === 'completed' && !callsFor(service, itemOfJob(service, id)).some(isDone))
      world.report('job-vanishes', service, `job ${id}`);
}
