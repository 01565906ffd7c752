/** The checks of a queue's groups and of its `globalConcurrency`. */
import * as allowed from './exceptions.ts';
import { groupOf } from './inputs.ts';
import { isScheduleEdit, type Plan } from './plan.ts';
import { type Call, callsFor, isDone, isHeld, type ServiceRun, type World } from './world.ts';

/** Returns the plan whose queues have no groups, limit or schedules. Its other draws stay the same. */
export function withPlainQueues(plan: Plan): Plan {
  const services = plan.services.map((service) => {
    const { globalConcurrency: _limit, skipDeadLetters: _skips, ...options } = service.options;
    return { ...service, groups: undefined, hasSchedules: undefined, options };
  });
  return { ...plan, services, faults: plan.faults.filter((fault) => !isScheduleEdit(fault)) };
}

/** Whether a dead letter of the queue stops its group until the operator deletes it. */
export function blocksGroups({ groups, options }: ServiceRun): boolean {
  return groups !== undefined && options.skipDeadLetters !== true;
}

/** Checks that a starting job is the oldest unfinished job of its group, and that the tokens of the group rise. */
export function checkGroupOrder(world: World, { app, service, item, owner }: Call): void {
  const group = groupOf(service, item);
  if (group === undefined) return;
  const report = (check: string, other: number): void =>
    world.report(check, service, `jobs ${other} and ${item} of ${group} in ${app.name}`);
  for (let earlier = 0; earlier < item; earlier += 1)
    if (groupOf(service, earlier) === group && !mayHaveLeftGroup(world, service, earlier))
      report('overtakes-in-group', earlier);
  for (const other of service.calls) {
    if (other.item === item || groupOf(service, other.item) !== group) continue;
    if (Math.sign(owner.token - other.owner.token) !== Math.sign(item - other.item))
      report('group-tokens-fall', other.item);
  }
}

function mayHaveLeftGroup(world: World, service: ServiceRun, job: number): boolean {
  const calls = callsFor(service, job);
  const mayBeSkipped = !blocksGroups(service) && calls.some((call) => allowed.isFailureOfWork(call, world.now));
  return calls.some(isDone) || service.deadLetters.has(job) || mayBeSkipped;
}

/** Checks that a starting job finds room under the limit. A callback that has lost its job no longer counts. */
export function checkLimit(world: World, { app, service, item }: Call): void {
  const { globalConcurrency } = service.options;
  if (globalConcurrency === undefined || allowed.mayBeEvicted(world.plan, service)) return;
  const isWorking = (call: Call): boolean =>
    call.endedAt === undefined && call.lostAt === undefined && call.isFinished !== true;
  const others = service.calls.filter((call) => isWorking(call) && call.app.state !== 'killed' && isHeld(call));
  if (others.length >= globalConcurrency)
    world.report('exceeds-limit', service, `job ${item} in ${app.name} beside ${others.length} jobs`);
}
