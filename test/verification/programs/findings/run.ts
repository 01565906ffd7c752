/** Runs a plan on a test cluster, and checks the findings of all members at every virtual second. */
import type { VirtualCluster } from '../../../../testing/cluster.ts';
import { STARTS_AT } from '../plan.ts';
import type { Result } from '../run.ts';
import { Alerts, pendingMsOf } from './alerts.ts';
import { startApp } from './app.ts';
import { checkMember, countedFrom, hasRecovered, reportedFrom } from './checks.ts';
import { addWorkChecks, type CheckedMember, type CheckedProduct } from './cluster.ts';
import { scheduleFault } from './faults.ts';
import { type Failure, hasKillingDeploy, type Plan } from './plan.ts';
import { recipeOf } from './recipes.ts';
import { type ServiceRun, World } from './world.ts';

/** The processes start in the order of their slots, which is also their order in each queue of candidates. */
const START_MS = 300;
const INPUT_SECONDS = 15;
/** A program ends when it has had no fault and no finding for this long. */
const QUIET_MS = 90_000;
const TIME_LIMIT_MS = 2 * 3_600_000;
const REPAIR_STEP_MS = 10_000;

export async function runPlan(product: CheckedProduct, plan: Plan): Promise<Result> {
  const { members, seed } = plan;
  const options = { members, seed, startsAt: STARTS_AT, stallTimeout: Infinity };
  const cluster = (await product.testCluster(options)) as VirtualCluster;
  try {
    const checked = addWorkChecks(product, cluster);
    const world = new World(product, plan, cluster, await cluster.connect('operator'));
    await play(world, checked);
    const callbacks = world.services.reduce((sum, { runs }) => sum + runs.length, 0);
    return { findings: world.violations, harms: [], timeline: [...cluster.timeline], callbacks };
  } finally {
    await cluster.close();
  }
}

async function play(world: World, members: readonly CheckedMember[]): Promise<void> {
  const { cluster, plan, services } = world;
  for (let slot = 0; slot < plan.processes; slot += 1) {
    startApp(world, slot);
    await cluster.advance(START_MS);
  }
  for (const fault of plan.faults) scheduleFault(world, fault);
  const observe = observer(world, members);
  for (let second = 0, busyAt = 0; world.now - busyAt < QUIET_MS; second += 1) {
    world.runDueActions();
    if (second % INPUT_SECONDS === 0) produce(world, String(second));
    await cluster.advance(1_000);
    const hasFindings = await observe();
    for (const service of services) if (service.failure !== undefined) repairWhenDue(world, service, service.failure);
    const failing = services.find((service) => service.failure !== undefined && !hasRecovered(world, service));
    if (world.hasAgenda || hasFindings || failing !== undefined) busyAt = world.now;
    if (world.now > TIME_LIMIT_MS) return world.report('unending', failing, 'the work or its findings do not recover');
  }
}

/** Returns a function that checks the running members, and resolves to whether one has a finding. */
function observer(world: World, members: readonly CheckedMember[]): () => Promise<boolean> {
  const alerts = new Alerts();
  const noted = new Map<CheckedMember, string>();
  return async () => {
    const running = members.filter(({ process }) => !process.isEnded);
    const exported: string[] = [];
    for (const member of running) {
      const findings = await member.stuck();
      const text = findings.map(({ code, name }) => `${code} ${Buffer.from(name).toString()}`).join(', ');
      if (text !== (noted.get(member) ?? '')) world.cluster.note(`${member.name} finds ${text || 'nothing'}`);
      noted.set(member, text);
      checkMember(world, member, findings);
      if (member.node.core.role === 'leader') exported.push(...findings.map(({ code }) => code));
    }
    for (const code of alerts.update(exported, world.now))
      if (hasKillingDeploy(world.plan))
        world.report(`alert:${code}`, undefined, 'the alert fires without failing work');
    return running.some((member) => noted.get(member) !== '');
  };
}

function produce({ services, operator }: World, id: string): void {
  for (const service of services)
    recipeOf(service)
      .produce?.(operator, service, id)
      .catch(() => undefined);
}

/** Repairs the work after its finding has been due for longer than the `for` of its alert. */
function repairWhenDue(world: World, service: ServiceRun, failure: Failure): void {
  if (service.repairedAt !== undefined) return;
  if ((service.reportedFrom ?? Infinity) <= countedFrom(world.plan, service)) delete service.reportedFrom;
  const from = service.reportedFrom ?? reportedFrom(world, service, failure);
  if (from === undefined) return;
  service.reportedFrom = from;
  if (world.now < from + pendingMsOf(recipeOf(service).failing?.code ?? '') + failure.alertMs) return;
  world.cluster.note(`${service.name} is repaired`);
  service.repairedAt = world.now;
  // A process whose callback still hangs does not take the work again.
  if (failure.kind !== 'ignore') return;
  if (failure.keepsHanging) return startApp(world, world.slots.length);
  for (let slot = 0; slot < world.plan.processes; slot += 1)
    scheduleFault(world, { kind: 'stop', at: world.now + (slot + 1) * REPAIR_STEP_MS, slot, gapMs: 0 });
}
