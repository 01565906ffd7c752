/** Mutation tests: the authorization matrix must fail on a copy of the sources with one permission check removed. */
import { execFile } from 'node:child_process';
import { expect, it } from 'vitest';
import { firstSeed, runs } from '../harness/seed.js';
import { copyWith, removeCopy } from '../sim/mutants/mutant-copy.js';
import { RIGHTS_MUTANTS } from './rights-mutants.js';

const CASES_MAX = 10_000;
/** Only a few mutants run by default, because each needs its own compilation and cluster. */
const MUTANTS = RIGHTS_MUTANTS.slice(0, runs({ always: 3, exploring: RIGHTS_MUTANTS.length }));

/** Runs the matrix on the sources in `folder` and returns its output. */
function run(folder: string): Promise<string> {
  const args = [
    '--conditions=quorate-source',
    '--import',
    'tsx',
    'test/auth/main.ts',
    `${firstSeed()}`,
    `${CASES_MAX}`,
  ];
  return new Promise((resolve, reject) => {
    execFile(process.execPath, args, { cwd: folder, maxBuffer: 1e9 }, (error, stdout, stderr) => {
      if (error === null || error.code === 1) resolve(stdout);
      else reject(new Error(stderr, { cause: error }));
    });
  });
}

it.each(MUTANTS)('finds: $name', async (mutant) => {
  const folder = await copyWith(mutant);
  try {
    expect(await run(folder)).toMatch(/^case \d+, .* asks member \d for /);
  } finally {
    await removeCopy(folder);
  }
});
