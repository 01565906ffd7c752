/** Tests the CI summary script on vitest's JSON reports. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';

const ci = resolve(import.meta.dirname, '../../.ci');
let folder: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-ci-'));
});
afterEach(() => rm(folder, { recursive: true, force: true }));

type Tests = Readonly<Record<string, 'passed' | 'failed' | 'skipped'>>;

/** Writes a vitest JSON report with the given test results. */
async function report(name: string, files: Readonly<Record<string, Tests>>): Promise<void> {
  const testResults = Object.entries(files).map(([file, tests]) => ({
    name: resolve(file),
    status: Object.values(tests).includes('failed') ? 'failed' : 'passed',
    message: '',
    assertionResults: Object.entries(tests).map(([fullName, status]) => ({
      fullName,
      status,
      failureMessages: status === 'failed' ? [`${fullName} is broken`] : [],
    })),
  }));
  await writeFile(join(folder, `${name}.json`), JSON.stringify({ testResults }));
}

function summarize(...args: readonly string[]): Promise<{ readonly code: number; readonly lines: string[] }> {
  return new Promise((done) => {
    execFile(process.execPath, [join(ci, 'summary.mjs'), ...args], (error, stdout) => {
      done({ code: typeof error?.code === 'number' ? error.code : 0, lines: stdout.trim().split('\n') });
    });
  });
}

it('the CI summary counts passed tests and lists skipped tests', async () => {
  await report('short', { 'test/a.test.ts': { one: 'passed', two: 'skipped' } });
  const { code, lines } = await summarize(folder);
  expect(code).toBe(0);
  expect(lines).toContain('skipped: test/a.test.ts > two');
  expect(lines.at(-1)).toBe('1 passed, 0 failed');
});

it('the CI summary fails for a failed test, and does not count its CI step as a second failure', async () => {
  await report('long', { 'test/a.test.ts': { one: 'failed' } });
  const { code, lines } = await summarize(folder, 'long');
  expect(code).toBe(1);
  expect(lines).toContain('failed: test/a.test.ts > one');
  expect(lines.at(-1)).toBe('0 passed, 1 failed');
});

it('the CI summary fails for a failed CI step that has no failed test', async () => {
  await report('short', { 'test/a.test.ts': { one: 'passed' } });
  const { code, lines } = await summarize(folder, 'lint', 'short');
  expect(code).toBe(1);
  expect(lines).toContain('failed: step lint');
  expect(lines.at(-1)).toBe('1 passed, 2 failed');
});

it('the CI summary names the file and the signal of a worker that has died', async () => {
  await writeFile(join(folder, 'a.test.js'), "it('dies', () => process.kill(process.pid, 'SIGKILL'));");
  const args = [
    join(ci, '../node_modules/vitest/vitest.mjs'),
    'run',
    '--globals',
    `--reporter=${ci}/crash-reporter.mjs`,
  ];
  const env = { QUORATE_CRASH_LOG: join(folder, 'crashes.txt') };
  await new Promise((done) => execFile(process.execPath, args, { cwd: folder, env }, done));
  const { lines } = await summarize(folder, 'gate');
  expect(lines).toEqual(expect.arrayContaining(['  a worker exited with SIGKILL', '  a.test.js did not finish']));
});
