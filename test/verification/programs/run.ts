/** Runs a plan on a test cluster. */
import { setImmediate } from 'node:timers/promises';
import { codeOfError } from '../../harness/error-codes.ts';
import { startApp } from './app.ts';
import { applyFaults } from './faults.ts';
import { checkRecovery, checkShutdown } from './final-checks.ts';
import { type Harm, harmsOf } from './harms.ts';
import { produce } from './inputs.ts';
import { addFirstItems } from './items.ts';
import { type Plan, STARTS_AT } from './plan.ts';
import type { Product } from './product.ts';
import { addFirstSchedules } from './schedules.ts';
import { type Finding, World } from './world.ts';

const FIRST_INPUTS = 6;
/** Callbacks keep their behaviors for this long after the last fault, while the clients reconnect. */
const AFTERMATH_MS = 8_000;

export interface Result {
  readonly findings: readonly Finding[];
  readonly harms: readonly Harm[];
  readonly timeline: readonly string[];
  readonly callbacks: number;
}

export async function runPlan(product: Product, plan: Plan): Promise<Result> {
  const cluster = await product.testCluster({
    members: plan.members,
    seed: plan.seed,
    startsAt: STARTS_AT,
    stallTimeout: Infinity,
  });
  const world = new World(product, plan, cluster, await cluster.connect('operator'));
  const reportAs = (check: string) => (error: unknown) =>
    world.report(`${check}:${codeOfError(error)}`, undefined, Object(error).stack);
  const onUnhandled = reportAs('unhandled-rejection');
  process.on('unhandledRejection', onUnhandled);
  try {
    await play(world).catch(reportAs('exception'));
    // Node.js reports unhandled rejections between iterations of the event loop.
    await setImmediate();
    return {
      findings: [...world.findings],
      harms: world.services.flatMap((service) => harmsOf(service, world.calmAt)),
      timeline: [...cluster.timeline],
      callbacks: world.services.reduce((sum, { calls }) => sum + calls.length, 0),
    };
  } finally {
    await cluster.close();
    process.off('unhandledRejection', onUnhandled);
  }
}

async function play(world: World): Promise<void> {
  while (world.inputs < FIRST_INPUTS) await world.cluster.advanceUntil(produce(world));
  await world.cluster.advanceUntil(addFirstItems(world));
  await world.cluster.advanceUntil(addFirstSchedules(world));
  for (let slot = 0; slot < world.plan.processes; slot += 1) startApp(world, slot);
  await applyFaults(world);
  await world.cluster.advance(AFTERMATH_MS);
  world.calmAt = world.now;
  world.cluster.note('the faults have ended');
  await checkRecovery(world);
  world.isEnding = true;
  await checkShutdown(world);
}
