/**
 * Runs the scenarios inside the test cluster. The installations of a scenario go through its steps together, and the
 * workload of each is checked after every step.
 */
import assert from 'node:assert/strict';
import { unusedBlocks } from './guide.ts';
import { helm } from './helm.ts';
import { Installation } from './installation.ts';
import { kustomize } from './kustomize.ts';
import { addNode } from './node.ts';
import { nodeFailures } from './node-failures.ts';
import { released } from './released.ts';
import type { Scenario, Step } from './scenario.ts';
import { chosenScenarios, SCENARIOS } from './scenario-names.ts';
import type { WorkloadReport } from './workload.ts';

/** A running client must write again at most this long after a new client can. */
const LAG_MS_MAX = 5_000;

/** The report of a step after which no workload runs. */
const IDLE: WorkloadReport = { acknowledged: 0, failures: [], gapMs: 0, lagMs: 0, violations: [] };

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
const chosen = chosenScenarios(process.argv.slice(2));
let [passed, failed] = [0, 0];

await Promise.all([addNode(), addNode(), addNode()]);
for (const name of chosen) await runScenario(name, { helm, kustomize, released, nodes: nodeFailures }[name]);
if (failed === 0 && chosen.length === SCENARIOS.length)
  assert.deepEqual(unusedBlocks(), [], 'blocks that no step runs');
console.log(`${passed} steps passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);

async function runScenario(name: string, { tls, steps }: Scenario): Promise<void> {
  let running = await Promise.all(tls.map((hasTls) => Installation.create(hasTls ? `${name}-tls` : name, hasTls)));
  for (const step of steps) {
    const isIntact: boolean[] = [];
    for (const group of step.isSerial ? running.map((each) => [each]) : [running])
      isIntact.push(...(await Promise.all(group.map((each) => runStep(step, each)))));
    await Promise.all(running.filter((_, index) => !isIntact[index]).map((each) => each.delete()));
    running = running.filter((_, index) => isIntact[index]);
  }
  await Promise.all(running.map((each) => each.delete()));
}

/** Runs a step and prints its result. Returns false if its commands failed, so that later steps cannot run. */
async function runStep(step: Step, installation: Installation): Promise<boolean> {
  const title = `${installation.namespace}: ${step.name}`;
  const startMs = performance.now();
  try {
    const note = await step.run(installation);
    const tookMs = performance.now() - startMs;
    const { acknowledged, failures, gapMs, lagMs, violations } = (await installation.workload?.report()) ?? IDLE;
    const faults = [
      ...violations,
      ...installation.missedLimits.splice(0),
      ...(step.isOutage ? [] : new Set(failures)),
      ...(lagMs > LAG_MS_MAX ? [`the running client worked again ${seconds(lagMs)} after a new one`] : []),
    ];
    const calls = `${failures.length} failed calls, ${acknowledged} keys checked`;
    const figures = [seconds(tookMs), `longest gap ${seconds(gapMs)}`, `lag ${seconds(lagMs)}`, calls, note ?? []];
    console.log(`${title}: ${figures.flat().join(', ')}`);
    for (const fault of faults) console.log(`  FAILED ${title}: ${fault}`);
    if (faults.length === 0) passed += 1;
    else {
      failed += 1;
      await installation.describe();
    }
    return true;
  } catch (error) {
    console.log(`  FAILED ${title}: ${error instanceof Error ? error.message : String(error)}`);
    failed += 1;
    await installation.describe();
    return false;
  }
}
