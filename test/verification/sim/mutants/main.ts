/**
 * Entry point of `npm run sim:mutants`. Bundles the simulator with each mutant, and prints how many seeds the
 * simulator needs to catch it. Exits with 0 on success, 1 if a mutant survives and 2 for an invalid command line. A
 * mutant that no longer matches the sources aborts the command with its name.
 */
import { UsageError } from '../runner/usage-error.ts';
import { type MutantResult, runMutant } from './run-mutant.ts';
import { runTest } from './run-test.ts';
import { resultLine, resultTable, resultTotals } from './report.ts';
import { readKnownSeeds, recordResult, withResult } from './known-seeds.ts';
import { checkCompiles } from './mutant-copy.ts';
import { plansFor } from './mutant-plans.ts';
import type { Mutant } from './mutant.ts';
import { MUTANTS } from './mutants.ts';
import { type MutantsOptions, MUTANTS_USAGE, parseMutantsOptions } from './mutants-options.ts';

const PROGRESS_MS = 10_000;

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(1));

try {
  const options = parseMutantsOptions(process.argv.slice(2), MUTANTS);
  if (options === 'help') console.log(MUTANTS_USAGE);
  else process.exitCode = (await runAndPrint(options)) ? 0 : 1;
} catch (error) {
  if (!(error instanceof UsageError)) throw error;
  console.error(`${error.message}\n\n${MUTANTS_USAGE}`);
  process.exitCode = 2;
}

/** Tests all selected mutants and prints the table. Returns false if one survived. */
async function runAndPrint(options: MutantsOptions): Promise<boolean> {
  const results = await runAll(options);
  console.log(`\n${resultTable(results)}\n\n${resultTotals(results)}`);
  return results.every(({ found }) => found !== undefined);
}

async function runAll(options: MutantsOptions): Promise<readonly MutantResult[]> {
  const { workers, record } = options;
  let known = readKnownSeeds();
  const mutants = options.mutants.filter(({ name, test }) =>
    (test ?? known[name]) === undefined ? !options.known : !options.missing,
  );
  const results = new Map<Mutant, MutantResult>();
  const current = new Map<Mutant, number>();
  const waiting = mutants[Symbol.iterator]();
  const timer = setInterval(() => {
    const names = [...current].map(([{ name }, seed]) => `${name} (seed ${seed})`);
    console.error(`${results.size} of ${mutants.length} done; ${names.join(', ')}`);
  }, PROGRESS_MS);
  const worker = async (): Promise<void> => {
    for (let next = waiting.next(); next.done !== true; next = waiting.next()) {
      const mutant = next.value;
      if (options.types) await checkCompiles(mutant);
      const plans = plansFor(mutant, { ...options, all: MUTANTS, known });
      const done =
        mutant.test === undefined
          ? await runMutant(mutant, plans, (seed) => current.set(mutant, seed))
          : await runTest(mutant, mutant.test);
      known = withResult(known, done);
      if (record) recordResult(done);
      current.delete(mutant);
      results.set(mutant, done);
      console.error(resultLine(done));
    }
  };
  try {
    await Promise.all(Array.from({ length: workers }, worker));
  } finally {
    clearInterval(timer);
  }
  return mutants.flatMap((mutant) => results.get(mutant) ?? []);
}
