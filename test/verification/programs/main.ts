/** `npm run programs`: runs generated programs, and exits with 1 after a finding. README.md lists the flags. */
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { compare } from './baseline.js';
import { drawPlan } from './draw.js';
import { forRelease } from './options.js';
import type { Plan } from './plan.js';
import { loadProduct } from './product.js';
import { type Result, runPlan } from './run.js';
import { shrink } from './shrink.js';

const { values: flags } = parseArgs({
  options: {
    seeds: { type: 'string', default: '100' },
    first: { type: 'string', default: '1' },
    minutes: { type: 'string' },
    plan: { type: 'string' },
    checkout: { type: 'string' },
    baseline: { type: 'string' },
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

const product = await loadProduct(flags.checkout ?? '.');
const baseline = flags.baseline === undefined ? undefined : await loadProduct(flags.baseline);

let [done, failed, callbacks] = [0, 0, 0];
for (; done < seeds && Date.now() < deadline; done += 1) {
  const whole = flags.plan === undefined ? drawPlan(first + done) : readPlan(flags.plan);
  const plan = forRelease(forRelease(whole, product.version), (baseline ?? product).version);
  const result = await run(plan);
  callbacks += result.callbacks;
  if (result.findings.length > 0) failed += 1;
  await print(plan, result);
}
console.log(
  `${done} seeds, ${failed} failed, ${callbacks} callbacks, ${Math.round(process.cpuUsage().user / 1e6)} s of CPU time`,
);
process.exitCode = failed > 0 ? 1 : 0;

function run(plan: Plan): Promise<Result> {
  return baseline === undefined ? runPlan(product, plan) : compare(product, baseline, plan);
}

async function print(plan: Plan, { findings, timeline }: Result): Promise<void> {
  if (flags.timeline && !flags.shrink) console.log([JSON.stringify(plan), ...timeline].join('\n'));
  for (const finding of findings) {
    const service = plan.services.find(({ name }) => name === finding.service);
    const place = service ? ` in ${service.recipe} ${service.name}` : '';
    console.log(`seed ${plan.seed} FAILED ${finding.check}${place}: ${finding.detail}`);
    if (!flags.shrink) continue;
    const small = await shrink(plan, finding, run);
    console.log(`  --plan '${JSON.stringify(small)}'`);
    if (flags.timeline) console.log((await run(small)).timeline.join('\n'));
  }
}

function readPlan(jsonOrPath: string): Plan {
  return JSON.parse(jsonOrPath.startsWith('{') ? jsonOrPath : readFileSync(jsonOrPath, 'utf8'));
}

function wholeNumber(name: 'seeds' | 'first' | 'minutes'): number {
  if (!/^\d+$/.test(flags[name] ?? '')) throw new Error(`--${name} must be a whole number`);
  return Number(flags[name]);
}
