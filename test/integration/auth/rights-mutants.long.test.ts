/** Mutation tests: the authorization matrix must fail on a bundle of the sources with one permission check removed. */
import { execFile } from 'node:child_process';
import { expect, it } from 'vitest';
import { firstSeed, isNightly, runs } from '../../harness/seed.ts';
import { checkCompiles, ROOT } from '../../verification/sim/mutants/mutant-copy.ts';
import { editsOf } from '../../verification/sim/mutants/run-mutant.ts';
import { bundle } from '../../verification/sim/runner/bundle.ts';
import { RIGHTS_MUTANTS } from './rights-mutants.ts';

const CASES_MAX = 10_000;
/** Only a few mutants run by default, because each needs its own compilation and cluster. */
const MUTANTS = RIGHTS_MUTANTS.slice(0, runs({ always: 3, nightly: RIGHTS_MUTANTS.length }));

/** Runs a bundle of main.ts and returns its output. */
function run(script: string): Promise<string> {
  const args = ['-', `${firstSeed()}`, `${CASES_MAX}`];
  return new Promise((resolve, reject) => {
    const child = execFile(process.execPath, args, { cwd: ROOT, maxBuffer: 1e9 }, (error, stdout, stderr) => {
      if (error === null || (error.code === 1 && stdout !== '')) resolve(stdout);
      else reject(new Error(stderr, { cause: error }));
    });
    child.stdin?.on('error', reject).end(script);
  });
}

it.each(MUTANTS)('the authorization tests detect the injected bug: $name', async (mutant) => {
  if (isNightly) await checkCompiles(mutant);
  const script = await bundle(new URL('main.ts', import.meta.url), editsOf(mutant));
  expect(await run(script)).toMatch(/^case \d+, .* asks member \d for /);
});
