/**
 * npm run test:nightly -- [--minutes 60] [--only PART]... [--skip PART]...
 *
 * Searches for new bugs with fresh seeds: property tests, the simulator, mutants, real processes under faults,
 * StatefulSet drills, a real Kubernetes cluster and benchmarks. Prints each finding with the command that reproduces it,
 * and keeps each step's output in .nightly/. Exits with 0 on success, 1 for findings and 2 for an invalid command line.
 */
import { mkdir, rm } from 'node:fs/promises';
import { parseArgs } from 'node:util';
import { firstSeed } from '../../harness/seed.ts';
import { PARTS } from './parts.ts';
import { runStep, type StepResult } from './run-step.ts';
import type { Finding } from './steps.ts';

const FOLDER = '.nightly';
const MINUTE_MS = 60_000;

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    only: { type: 'string', multiple: true },
    skip: { type: 'string', multiple: true, default: [] },
  },
});
const minutes = Number(values.minutes);
const unknown = [...(values.only ?? []), ...values.skip].filter((name) => !PARTS.some((part) => part.name === name));
if (!(minutes >= 1) || unknown.length > 0) {
  console.error(
    `usage: npm run test:nightly -- [--minutes N] [--only|--skip ${PARTS.map(({ name }) => name).join('|')}]...`,
  );
  process.exit(2);
}

const seed = firstSeed();
const parts = PARTS.filter(({ name }) => (values.only?.includes(name) ?? true) && !values.skip.includes(name));
const shares = parts.reduce((sum, { share }) => sum + share, 0);
const report: string[] = [];
let findings = 0;

await rm(FOLDER, { recursive: true, force: true });
await mkdir(FOLDER, { recursive: true });
for (const part of parts) {
  const endMs = performance.now() + (minutes * MINUTE_MS * part.share) / shares;
  const steps = part.steps({ seed, minutes: (minutes * part.share) / shares });
  const results: StepResult[] = [];
  for (const step of steps) {
    // The first step of a part always runs. Later steps run only while the part has time left.
    if (results.length > 0 && performance.now() > endMs) break;
    console.error(`${part.name}: ${step.name}`);
    results.push(await runStep(step, { folder: FOLDER, file: `${part.name}-${results.length + 1}`, seed }));
  }
  const found = results.flatMap((result) => result.findings);
  findings += found.length;
  const seconds = results.reduce((sum, result) => sum + result.seconds, 0);
  report.push(
    `${part.name}: ${results.length} of ${steps.length} steps in ${seconds.toFixed(0)} s, ${found.length} findings`,
    ...results.map(({ name, summary }) => `  ${name}: ${summary}`),
    ...found.map(textOf),
  );
}
console.log(`\n=== searched from seed ${seed} on\n${report.join('\n')}\n\n${findings} findings`);
process.exitCode = findings === 0 ? 0 : 1;

function textOf({ what, repeat }: Finding): string {
  return `  FOUND ${what}\n    again: ${repeat}`;
}
