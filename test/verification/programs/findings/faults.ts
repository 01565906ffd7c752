/** Puts the faults of a plan on the agenda. */
import type { TestMember } from '../../../../testing/index.ts';
import { startApp, stopApp } from './app.ts';
import type { Fault } from './plan.ts';
import { recipeOf } from './recipes.ts';
import type { World } from './world.ts';

export function scheduleFault(world: World, fault: Fault): void {
  const { cluster } = world;
  const crash = (members: readonly TestMember[]) => {
    for (const member of members) cluster.kill(member);
    return () => members.forEach((member) => cluster.restart(member));
  };
  const lasting = (ms: number, begin: () => () => void): void =>
    world.schedule(fault.at, () => world.schedule(fault.at + ms, begin()));
  switch (fault.kind) {
    case 'down':
      return lasting(fault.ms, () => crash(cluster.members));
    case 'quorum':
      return lasting(fault.ms, () => crash(cluster.members.slice(0, 2)));
    case 'leaderKill':
      return lasting(fault.ms, () => crash([cluster.leader]));
    case 'path':
      return lasting(fault.ms, () => cluster.partition(cluster.members));
    case 'release':
      return world.schedule(fault.at, () => release(world));
    case 'stop':
    case 'kill':
      return world.schedule(fault.at + Math.min(0, fault.gapMs), () => replace(world, fault));
  }
}

function release(world: World): void {
  world.cluster.note('the operator forces the release of all work');
  for (const service of world.services)
    for (const run of service.runs.filter(({ endedAt }) => endedAt === undefined))
      recipeOf(service)
        .release?.(world, service, run)
        .catch(() => undefined);
}

function replace(world: World, { kind, at, slot, gapMs }: Extract<Fault, { readonly slot: number }>): void {
  const old = world.slots[slot];
  if (old === undefined) return;
  // The supervisor must not restart the old process.
  world.slots[slot] = undefined;
  world.schedule(at, () => (kind === 'kill' ? world.cluster.kill(old) : stopApp(world, old)));
  world.schedule(at + gapMs, () => startApp(world, slot));
}
