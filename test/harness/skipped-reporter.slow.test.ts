/** Runs Vitest with the reporter, on suites whose requirements are not met. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

it('SkippedReporter (a Vitest reporter) lists each skipped test file with the reason for the skip', async () => {
  const files = ['test/integration/e2e/leaks.long.test.ts', 'test/deploy/monitoring/certificates.long.test.ts'];
  const args = ['run', '--maxWorkers=1', '--reporter=./test/harness/skipped-reporter.ts', ...files];
  const options = { cwd: resolve(import.meta.dirname, '../..'), env: { PATH: '/nowhere' } };
  const { stdout } = await promisify(execFile)(process.execPath, ['node_modules/vitest/vitest.mjs', ...args], options);
  expect(stdout.trim().split('\n')).toEqual([
    'Skipped:',
    `  ${files[1]} (2 of 2 tests): needs promtool (Debian: prometheus)`,
    `  ${files[0]} (1 of 1 tests): needs npm run test:nightly`,
  ]);
});
