/** `npm run programs`: runs generated programs, and exits with 1 after a finding. README.md lists the flags. */
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { compare } from './baseline.ts';
import { drawPlan } from './draw.ts';
import { loadCheckedProduct } from './findings/cluster.ts';
import { drawPlan as drawFindingsPlan } from './findings/draw.ts';
import type { Plan as FindingsPlan } from './findings/plan.ts';
import { runPlan as runFindingsPlan } from './findings/run.ts';
import { shrink as shrinkFindingsPlan } from './findings/shrink.ts';
import { withPlainQueues } from './groups.ts';
import type { Plan } from './plan.ts';
import { hasGroupsAndSchedules, loadProduct } from './product.ts';
import {
  drawPlan as drawRecoveryPlan,
  type Plan as RecoveryPlan,
  smallerPlans as smallerRecoveryPlans,
} from './recovery/plan.ts';
import { runPlan as runRecoveryPlan } from './recovery/run.ts';
import { type Result, runPlan } from './run.ts';
import { drawPlan as drawSharedPlan, type Plan as SharedPlan, smallerPlans } from './shared-locks/plan.ts';
import { runPlan as runSharedPlan } from './shared-locks/run.ts';
import { reduce, type Runner, shrink } from './shrink.ts';
import type { Finding } from './world.ts';

type AnyPlan = Plan | FindingsPlan | SharedPlan | RecoveryPlan;

/** A kind of program, with its own plans and checks. */
interface Family<Shape> {
  readonly draw: (seed: number) => Shape;
  readonly run: (plan: Shape) => Promise<Result>;
  readonly shrink: (plan: Shape, finding: Finding, run: Runner<Shape>) => Promise<Shape>;
}

const { values: flags } = parseArgs({
  options: {
    seeds: { type: 'string', default: '100' },
    first: { type: 'string', default: '1' },
    minutes: { type: 'string' },
    plan: { type: 'string' },
    checkout: { type: 'string' },
    baseline: { type: 'string' },
    findings: { type: 'boolean' },
    'shared-locks': { type: 'boolean' },
    recovery: { type: 'boolean' },
    shrink: { type: 'boolean' },
    timeline: { type: 'boolean' },
  },
});
const first = wholeNumber('first');
const seeds = flags.plan === undefined ? wholeNumber('seeds') : 1;
const deadline = flags.minutes === undefined ? Infinity : Date.now() + wholeNumber('minutes') * 60_000;

// Source maps make the SDK's stack traces expensive.
process.setSourceMapsEnabled(false);
// All services of a process share one signal.
setMaxListeners(0);

const checkout = flags.checkout ?? '.';
if (flags.findings) await search(await findingsFamily());
else if (flags['shared-locks']) await search(await sharedLocksFamily());
else if (flags.recovery) await search(await recoveryFamily());
else await search(await contractFamily());

async function contractFamily(): Promise<Family<Plan>> {
  const product = await loadProduct(checkout);
  const baseline = flags.baseline === undefined ? undefined : await loadProduct(flags.baseline);
  const needsPlainQueues = ![checkout, flags.baseline ?? checkout].every(hasGroupsAndSchedules);
  return {
    draw: (seed) => (needsPlainQueues ? withPlainQueues(drawPlan(seed)) : drawPlan(seed)),
    run: (plan) => (baseline === undefined ? runPlan(product, plan) : compare(product, baseline, plan)),
    shrink,
  };
}

async function findingsFamily(): Promise<Family<FindingsPlan>> {
  if (flags.baseline !== undefined) throw new Error('--findings has no --baseline: use --checkout');
  const product = await loadCheckedProduct(checkout);
  return { draw: drawFindingsPlan, run: (plan) => runFindingsPlan(product, plan), shrink: shrinkFindingsPlan };
}

async function sharedLocksFamily(): Promise<Family<SharedPlan>> {
  if (flags.baseline !== undefined) throw new Error('--shared-locks has no --baseline: use --checkout');
  const product = await loadProduct(checkout);
  return {
    draw: drawSharedPlan,
    run: (plan) => runSharedPlan(product, plan),
    shrink: (plan, finding, run) => reduce(plan, finding, run, smallerPlans),
  };
}

async function recoveryFamily(): Promise<Family<RecoveryPlan>> {
  if (flags.baseline !== undefined) throw new Error('--recovery has no --baseline: use --checkout');
  const product = await loadProduct(checkout);
  return {
    draw: drawRecoveryPlan,
    run: (plan) => runRecoveryPlan(product, plan),
    shrink: (plan, finding, run) => reduce(plan, finding, run, smallerRecoveryPlans),
  };
}

async function search<Shape extends AnyPlan>(family: Family<Shape>): Promise<void> {
  let [done, failed, callbacks] = [0, 0, 0];
  for (; done < seeds && Date.now() < deadline; done += 1) {
    const plan: Shape = flags.plan === undefined ? family.draw(first + done) : JSON.parse(planText(flags.plan));
    const result = await family.run(plan);
    callbacks += result.callbacks;
    if (result.findings.length > 0) failed += 1;
    await print(family, plan, result);
  }
  const seconds = Math.round(process.cpuUsage().user / 1e6);
  console.log(`${done} seeds, ${failed} failed, ${callbacks} callbacks, ${seconds} s of CPU time`);
  process.exitCode = failed > 0 ? 1 : 0;
}

async function print<Shape extends AnyPlan>(
  family: Family<Shape>,
  plan: Shape,
  { findings, timeline }: Result,
): Promise<void> {
  if (flags.timeline && !flags.shrink) console.log([JSON.stringify(plan), ...timeline].join('\n'));
  const services: readonly { readonly name: string; readonly recipe: string }[] =
    'services' in plan ? plan.services : [];
  for (const finding of findings) {
    const service = services.find(({ name }) => name === finding.service);
    const place = service ? ` in ${service.recipe} ${service.name}` : '';
    console.log(`seed ${plan.seed} FAILED ${finding.check}${place}: ${finding.detail}`);
    if (!flags.shrink) continue;
    const small = await family.shrink(plan, finding, family.run);
    console.log(`  --plan '${JSON.stringify(small)}'`);
    if (flags.timeline) console.log((await family.run(small)).timeline.join('\n'));
  }
}

function planText(jsonOrPath: string): string {
  return jsonOrPath.startsWith('{') ? jsonOrPath : readFileSync(jsonOrPath, 'utf8');
}

function wholeNumber(name: 'seeds' | 'first' | 'minutes'): number {
  if (!/^\d+$/.test(flags[name] ?? '')) throw new Error(`--${name} must be a whole number`);
  return Number(flags[name]);
}
