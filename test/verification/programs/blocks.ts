/** The `block` fault: a callback sends a write, and its process then stops for longer than the call timeout. */
import { codeOfError } from '../../harness/error-codes.ts';
import { type Fault, type Service, uses } from './plan.ts';
import { type Call, type World } from './world.ts';

/** Selects the service whose next callback step starts the block. */
export function prepareBlock(world: World, { ms, target }: Fault): void {
  const candidates = world.services.filter(survivesTimeout);
  const service = candidates[target % candidates.length];
  world.dueBlock = service && { service, ms, startsBy: world.now + ms };
}

/** Returns the length of the block that `call` must start now, if there is one. Each block is returned once. */
export function takeDueBlock(world: World, call: Call): number | undefined {
  const block = world.dueBlock;
  if (block?.service !== call.service || world.now > block.startsBy) return undefined;
  world.dueBlock = undefined;
  return block.ms;
}

/** Pauses the process for `ms` during a write, and settles like that write. */
export async function writeInBlock(world: World, call: Call, ms: number): Promise<void> {
  const { app } = call;
  const write = app.client.kv.put('output', '');
  app.wasPaused = true;
  world.cluster.pause(app.name);
  world.operator.clock.setTimer(() => world.cluster.resume(app.name), ms);
  await write.catch((error: unknown) => {
    call.hasTimedOutInBlock = codeOfError(error) === 'DEADLINE_EXCEEDED';
    throw error;
  });
}

function survivesTimeout(service: Service): boolean {
  const isLeadWithGrace = service.recipe === 'lead' && service.options.outageGrace !== undefined;
  return isLeadWithGrace || uses(service, ['queue', 'feed']);
}
