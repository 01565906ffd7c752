/** Tests one mutant with a Vitest file instead of the simulator. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { JsonAssertionResult, JsonTestResults } from 'vitest/node';
import type { CatchingTest, Mutant } from './mutant.ts';
import { ROOT } from './mutant-copy.ts';
import type { MutantResult } from './run-mutant.ts';

const VITEST = join(ROOT, 'node_modules/vitest/vitest.mjs');
const CONFIG = fileURLToPath(new URL('vitest.config.ts', import.meta.url));
/** Vitest reports the AssertionError of `rejects` with the stack of a plain Error. */
const FAILED_ASSERTION = /^(AssertionError|Error: promise resolved )/;

/** Runs `test` without and with the mutant. Throws unless it passes without the mutant. */
export async function runTest(mutant: Mutant, test: CatchingTest): Promise<MutantResult> {
  const statuses = (await runVitest(test)).map(({ status }) => status);
  if (!statuses.includes('passed') || statuses.includes('failed'))
    throw new Error(`mutant "${mutant.name}": "${test.title}" in ${test.file} is missing, or fails without the mutant`);
  const failures = (await runVitest(test, mutant)).flatMap(({ failureMessages }) => failureMessages ?? []);
  // Other errors do not count: they may come from a slow machine, or from a mutant that uses an outdated name.
  const message = failures.find((failure) => FAILED_ASSERTION.test(failure));
  const found = message === undefined ? undefined : { violation: { checker: test.file, message, atMs: 0 } };
  return { mutant, seeds: 0, found };
}

async function runVitest({ file, title }: CatchingTest, mutant?: Mutant): Promise<readonly JsonAssertionResult[]> {
  const args = [VITEST, 'run', file, '-t', title, '--config', CONFIG, '--silent=true'];
  const env = { ...process.env, QUORATE_MUTANT: JSON.stringify(mutant) };
  const output = await new Promise<string>((resolve, reject) => {
    execFile(process.execPath, args, { cwd: ROOT, env }, (error, stdout, stderr) => {
      if (stdout.startsWith('{')) resolve(stdout);
      else reject(new Error(`Vitest printed no report for ${file}:\n${stdout}${stderr}`, { cause: error }));
    });
  });
  const { testResults }: JsonTestResults = JSON.parse(output);
  const loadError = testResults.find(({ message }) => message !== '');
  if (loadError !== undefined) throw new Error(`${file}: ${loadError.message}`);
  return testResults.flatMap(({ assertionResults }) => assertionResults);
}
