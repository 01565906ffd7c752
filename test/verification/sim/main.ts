/**
 * Entry point of `npm run sim`. See USAGE in runner/main-options.ts for the flags. Exits with 0 on success, 1 after a
 * violation and 2 for an invalid command line.
 */
import { readFileSync } from 'node:fs';
import { runOrFail } from './runner/failed-run.ts';
import {
  type MainOptions,
  parseMainOptions,
  type PlanSource,
  type RunManyOptions,
  USAGE,
} from './runner/main-options.ts';
import { minimize } from './runner/minimize.ts';
import { parsePlan, planText } from './plan/plan-file.ts';
import type { Plan } from './plan/plan-types.ts';
import { drawPlan } from './plan/draw-plan.ts';
import { seedsOf } from './plan/profiles.ts';
import { Progress } from './runner/progress.ts';
import { failureText, planLine, verdictLine } from './runner/report-lines.ts';
import { Totals } from './runner/report-totals.ts';
import { runMany, simulatorProgram } from './runner/run-many.ts';
import { SerialRuns } from './runner/run-many-serial.ts';
import type { SeedResult } from './runner/seed-result.ts';
import { readSeeds, recordSeed } from './runner/seeds-file.ts';
import { UsageError } from './runner/usage-error.ts';

// Exit quietly when the reader closes the pipe, as `head` does.
process.stdout.on('error', () => process.exit());

try {
  process.exitCode = (await act(parseMainOptions(process.argv.slice(2), process.env))) ? 0 : 1;
} catch (error) {
  if (!(error instanceof UsageError)) throw error;
  console.error(`${error.message}\n\n${USAGE}`);
  process.exitCode = 2;
}

/** Runs the command. Returns false if there was a violation. */
async function act(options: MainOptions): Promise<boolean> {
  switch (options.action) {
    case 'help':
      console.log(USAGE);
      return true;
    case 'run':
      return runAll(options);
    case 'trace':
      return trace(planOf(options.source));
    case 'minimize':
      return minimizeAndPrint(planOf(options.source), options.source);
  }
}

async function runAll(options: RunManyOptions): Promise<boolean> {
  const { source, hashes, record, stopAtFirst, minutes } = options;
  const workers = source.kind === 'seed' || source.kind === 'plan' ? 1 : options.workers;
  const totals = new Totals(workers);
  const progress = new Progress(totals);
  const print = hashes
    ? (line: string): void => progress.printError(line)
    : (line: string): void => progress.print(line);
  const inOrder = new Map<number, string>();
  const onResult = (result: SeedResult): boolean => {
    totals.add(result);
    if (hashes) inOrder.set(result.plan.seed, result.traceHash);
    const isTimeLeft = progress.realMs < minutes * 60_000;
    if (result.violation === undefined) return isTimeLeft;
    print(failureText(result, repeatCommand(result.plan, source)));
    if (record && source.kind !== 'plan') recordSeed({ seed: result.plan.seed, reason: reasonOf(result) });
    return isTimeLeft && !stopAtFirst;
  };
  try {
    await runMany({ plans: plansOf(source), workers, onResult, program: await simulatorProgram() });
  } finally {
    progress.end();
  }
  for (const [seed, hash] of [...inOrder].sort(([a], [b]) => a - b)) console.log(`${seed} ${hash}`);
  print(`\n${totals.table()}\n`);
  print(totals.line(progress.realMs));
  return totals.violations === 0;
}

async function trace(plan: Plan): Promise<boolean> {
  // Only a trace runs in this process, and unbundled, so that its stack traces name source files.
  const { runPlan } = await import('./runner/run-seed.ts');
  console.log(`plan ${planLine(plan)}`);
  const result = await runOrFail(plan, () => runPlan(plan, { trace: (line) => console.log(line) }));
  console.log(verdictLine(result));
  return result.violation === undefined;
}

/** Minimizes a plan and prints it. Candidates run in a worker process, because any of them may hang. */
async function minimizeAndPrint(plan: Plan, source: PlanSource): Promise<boolean> {
  const runs = new SerialRuns(await simulatorProgram());
  try {
    return await minimizeBy((candidate) => runs.run(candidate), plan, source);
  } finally {
    await runs.end();
  }
}

async function minimizeBy(run: (plan: Plan) => Promise<SeedResult>, plan: Plan, source: PlanSource): Promise<boolean> {
  const failed = await run(plan);
  console.error(failureText(failed, repeatCommand(plan, source)));
  if (failed.violation === undefined) return true;
  const { plan: small, result, runs } = await minimize(failed, run, (line) => console.error(line));
  console.error(`${runs} runs: ${result.violation?.checker}: ${result.violation?.message}`);
  console.error("to trace it: npm run sim -- --trace --plan - <<< '<the line below>'");
  console.log(planText(small));
  return false;
}

function* plansOf(source: RunManyOptions['source']): Generator<Plan> {
  switch (source.kind) {
    case 'profiles':
      for (const seed of seedsOf(source.profiles, source.count, source.offset)) yield drawPlan(seed);
      return;
    case 'range':
      for (let seed = source.from; seed < source.from + source.count; seed += 1) yield drawPlan(seed);
      return;
    case 'recorded':
      for (const { seed } of readSeeds()) yield drawPlan(seed);
      return;
    case 'seed':
    case 'plan':
      yield planOf(source);
  }
}

function planOf(source: PlanSource): Plan {
  if (source.kind === 'seed') return drawPlan(source.seed);
  try {
    return parsePlan(readFileSync(source.file === '-' ? 0 : source.file, 'utf8'));
  } catch (error) {
    throw error instanceof UsageError ? error : new UsageError(`--plan: ${String(error)}`);
  }
}

function repeatCommand({ seed }: Plan, source: { readonly kind: string }): string {
  return source.kind === 'plan' ? 'the same command with --trace' : `npm run sim -- --trace --seed ${seed}`;
}

function reasonOf({ violation }: SeedResult): string {
  return `${violation?.checker}: ${violation?.message}`;
}
