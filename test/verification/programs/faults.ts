/** Applies the faults of a plan. */
import type { TestMember } from '../../../testing/index.ts';
import { retire } from './app.ts';
import { prepareBlock } from './blocks.ts';
import { queueOf } from './inputs.ts';
import { editItem } from './items.ts';
import { type Fault, isEdit, isScheduleEdit } from './plan.ts';
import { editSchedule, jobOfItem } from './schedules.ts';
import type { App, World } from './world.ts';

type Repair = (() => void) | void;

const ignore = (): void => undefined;

/** Advances the time until the last fault has ended. */
export async function applyFaults(world: World): Promise<void> {
  const agenda = world.plan.faults.flatMap((fault) => {
    let repair: Repair;
    const at = world.now + fault.at;
    // A block waits for a callback for at most its own length, and then takes that long again.
    const ms = fault.kind === 'block' ? 2 * fault.ms : fault.ms;
    return [
      { at, action: () => void (repair = inject(world, fault)) },
      { at: at + ms, action: () => repair?.() },
    ];
  });
  for (const { at, action } of agenda.sort((a, b) => a.at - b.at)) {
    await world.cluster.advance(Math.max(0, at - world.now));
    action();
  }
}

export async function leasesOf({ operator, product }: World) {
  return (await operator.admin.rpc.read(product.LeaseDefinition, 'leaseLeases', {})).response.leases;
}

function inject(world: World, fault: Fault): Repair {
  const { cluster, plan } = world;
  if (isEdit(fault)) return editItem(world, fault);
  if (isScheduleEdit(fault)) return editSchedule(world, fault);
  world.firstFaultAt = Math.min(world.firstFaultAt, world.now);
  switch (fault.kind) {
    case 'down':
      return crash(world, cluster.members);
    case 'quorum':
      return crash(world, cluster.members.slice(0, 2));
    case 'path':
      return cluster.partition(cluster.members);
    case 'leaderKill':
      return crash(world, leaders(world));
    case 'block':
      return prepareBlock(world, fault);
    case 'steal':
      return steal(world);
    case 'revoke':
      return void revoke(world, fault.target).catch(ignore);
    default: {
      const app = world.apps.findLast(({ slot }) => slot === fault.target % plan.processes);
      return app && app.state !== 'killed' ? injectInto(world, app, fault) : undefined;
    }
  }
}

function injectInto(world: World, app: App, { kind, ms, omitsTimeout }: Fault): Repair {
  const { cluster } = world;
  // A paused process handles a stop when it resumes, unless it is killed first.
  const inside = (action: () => void): void => void app.process.run(action).catch(ignore);
  switch (kind) {
    case 'isolate':
      return cluster.isolate(app.name);
    case 'dropReply':
      return cluster.dropNextReply(app.name);
    case 'pause':
      app.wasPaused = true;
      cluster.pause(app.name);
      return () => cluster.resume(app.name);
    case 'close':
      return inside(() => void (app.state === 'open' && app.close(omitsTimeout ? undefined : ms)));
    case 'abort':
      return inside(() => {
        cluster.note(`${app.name} aborts its signal`);
        retire(world, app);
        app.stop.abort();
      });
    default:
      app.state = 'killed';
      cluster.kill(app.name);
      return retire(world, app);
  }
}

function crash({ cluster }: World, members: readonly TestMember[]): Repair {
  for (const member of members) cluster.kill(member);
  return () => members.forEach((member) => cluster.restart(member));
}

function leaders({ cluster }: World): readonly TestMember[] {
  try {
    return [cluster.leader];
  } catch {
    return [];
  }
}

function steal({ cluster, operator, services }: World): void {
  cluster.note('the operator takes locks, jobs and items away');
  for (const service of services) {
    if (service.recipe === 'queue')
      queueOf(operator, service)
        .release(jobOfItem(service, service.calls.at(-1)?.item ?? 0))
        .catch(ignore);
    else if (service.recipe === 'workSet')
      operator.kv.delete(`work-sets/${service.name}/owners/${service.calls.at(-1)?.item}`).catch(ignore);
    else operator.locks.request(service.name, { steal: true, timeout: 2_000 }, ignore).catch(ignore);
  }
}

async function revoke(world: World, target: number): Promise<void> {
  const leases = await leasesOf(world);
  const lease = leases[target % leases.length];
  world.cluster.note('the operator revokes a lease');
  if (lease) await world.operator.admin.rpc.write(world.product.LeaseDefinition, 'leaseRevoke', lease);
}
