/**
 * npm run test:pod-failures -- [--only NAME]... [--silence SECONDS] [--keep]
 *
 * Runs members as the pods of the StatefulSet in deploy/kubernetes, as real processes in their own network namespaces,
 * through scenarios such as scaling, updates and volume loss. During each drill, clients write and contend for a lock.
 * Afterwards the drill checks that no acknowledged write was lost, that no lock had two holders, and that all pods are
 * in one cluster. Exits with 0 on success, 1 if a drill failed, and 2 if the drills cannot run. Requires root on Linux.
 */
import { parseArgs } from 'node:util';
import { setTimeout as delay } from 'node:timers/promises';
import { firstSeed } from '../../harness/seed.ts';
import type { Drill, DrillOptions } from './drill.ts';
import { DRILLS } from './drills.ts';
import type { LoadReport } from './load.ts';
import { isIsolated, missingRequirement, runIsolated } from './pods/isolation.ts';
import { PACE } from './pods/probing.ts';
import { DrillContext } from './context.ts';

/** Timeout of one drill. The duration of --silence is added to it. */
const LIMIT_MS = 400_000;
/** Longest write outage allowed in a smooth drill. An election takes a second, or several on a busy machine. */
const SMOOTH_OUTAGE_MS_MAX = 10_000;

const { values } = parseArgs({
  options: {
    only: { type: 'string', multiple: true },
    silence: { type: 'string', default: '20' },
    keep: { type: 'boolean', default: false },
  },
});
const silenceMs = Number(values.silence) * 1_000;
const unknown = (values.only ?? []).filter((name) => !DRILLS.some((drill) => drill.name === name));
if (!(silenceMs > 0) || unknown.length > 0) {
  const names = DRILLS.map(({ name }) => name).join('|');
  console.error(`usage: npm run test:pod-failures -- [--only ${names}]... [--silence SECONDS] [--keep]`);
  process.exit(2);
}
if (!isIsolated) {
  const reason = missingRequirement();
  if (reason !== undefined) console.error(`the drills cannot run here: ${reason}`);
  process.exit(reason === undefined ? await runIsolated() : 2);
}
// PID 1 of a namespace receives only the signals that it has handlers for.
process.once('SIGINT', () => process.exit(130));
process.once('SIGTERM', () => process.exit(143));

const seed = firstSeed();
const chosen = DRILLS.filter(({ name }) => values.only?.includes(name) ?? true);
console.log(`seed ${seed}; Kubernetes delays are ${PACE} times shorter than in the manifest`);
let failed = 0;
for (const drill of chosen) if (!(await isPassed(drill, { silenceMs }))) failed += 1;
console.log(`${chosen.length - failed} drills passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);

async function isPassed(drill: Drill, options: DrillOptions): Promise<boolean> {
  console.log(`${drill.name}: ${drill.claim}`);
  const startMs = performance.now();
  const context = await DrillContext.open(seed);
  let faults: readonly string[];
  try {
    const late = delay(LIMIT_MS + options.silenceMs, undefined, { ref: false }).then(() => {
      throw new Error('the drill timed out');
    });
    faults = await Promise.race([runAndCheck(drill, context, options), late]);
  } catch (error) {
    faults = [error instanceof Error ? error.message : String(error)];
  }
  await context.close({ keep: values.keep || faults.length > 0 });
  for (const fault of faults) console.log(`  FAILED ${drill.name}: ${fault}`);
  console.log(`  ${((performance.now() - startMs) / 1_000).toFixed(0)} s`);
  return faults.length === 0;
}

async function runAndCheck(drill: Drill, context: DrillContext, options: DrillOptions): Promise<readonly string[]> {
  await drill.run(context, options);
  const report = await context.verify();
  console.log(`  ${format(report)}`);
  return [...report.violations, ...(drill.isSmooth ? disruptions(report) : [])];
}

function disruptions({ failures, outageMs }: LoadReport): readonly string[] {
  const outage = `no write succeeded for ${outageMs.toFixed(0)} ms`;
  return [
    ...failures.map((failure) => `a call failed: ${failure}`),
    ...(outageMs > SMOOTH_OUTAGE_MS_MAX ? [outage] : []),
  ];
}

function format({ outageMs, writes, lockCycles, failures, longestCallMs }: LoadReport): string {
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`;
  return (
    `longest time without a successful write: ${seconds(outageMs)}; ${writes} writes, ${lockCycles} lock cycles; ` +
    `${failures.length} @quorate/client calls failed, the longest took ${seconds(longestCallMs)}`
  );
}
