/** Uses `quorate/testing` from the packed package: the example with planted bugs, determinism, and the test runners. */
import { execFile } from 'node:child_process';
import { copyFile, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { oldestNode } from '../harness/node-release.ts';
import { npmEnvironment, pack, unpackPackage } from '../harness/package.ts';
import { runs } from '../harness/seed.ts';
import { needsNightly } from '../harness/requirements.ts';

const root = resolve(import.meta.dirname, '../..');
const project = await mkdtemp(join(tmpdir(), 'quorate-testing-'));
const oldest = await oldestNode();
const JEST = 'jest@30.5.2';

beforeAll(async () => {
  await unpackPackage(await pack(project), project);
  for (const file of ['shop-service.ts', 'shop-failover.ts'])
    await copyFile(join(root, 'examples', file), join(project, file));
  await copyFile(join(import.meta.dirname, 'exploration/failover-services.cjs'), join(project, 'services.cjs'));
  await copyFile(join(import.meta.dirname, 'exploration/service-helpers.cjs'), join(project, 'service-helpers.cjs'));
});
afterAll(() => rm(project, { recursive: true, force: true }));

/** Returns the exit code and the output. */
async function node(args: readonly string[], program = process.execPath) {
  const env = { ...process.env, NO_COLOR: '1' };
  const {
    code = 0,
    stdout,
    stderr,
  } = await promisify(execFile)(program, args, { cwd: project, env }).catch((end) => end);
  return { code, output: stdout + stderr };
}

it('the first example of the testing guide prints its timeline, and passes with its fix', async () => {
  const guide = await readFile(join(root, 'docs/guides/testing.md'), 'utf8');
  const [program = '', printed = '', fix = ''] = [...guide.matchAll(/```\w+\n([^]*?)```/g)].map(([, text]) => text);
  await symlink(join(root, 'node_modules/vitest'), join(project, 'node_modules/vitest'));
  const vitest = async (text: string) => {
    await writeFile(join(project, 'stock.test.js'), text);
    return node(['node_modules/vitest/vitest.mjs', 'run', 'stock.test.js']);
  };
  expect(await vitest(program)).toEqual({ code: 1, output: expect.stringContaining(printed.trimEnd()) });
  const fixed = await vitest(program.replace(/ {2}const stock = [^]*?\n(?=\})/, fix));
  expect(fixed).toEqual({ code: 0, output: expect.not.stringContaining('Warning') });
});

describe('the fault injection test of the example application', () => {
  it.each([
    ['unfenced-write', 'lost update'],
    ['blind-retry', 'orders were counted as'],
    ['stale-leader', 'two leaders'],
  ])('finds a deliberate bug within 50 seeds: %s', async (bug, message) => {
    const { code, output } = await node(['shop-failover.ts', '50', bug]);
    expect(output).toMatch(new RegExp(`^Seed \\d+ failed: .*${message}`));
    expect(code).toBe(1);
  });

  it('passes if no deliberate bug is enabled', async () => {
    const seeds = runs({ always: 6, nightly: 1_000 });
    expect(await node(['shop-failover.ts', String(seeds)])).toEqual({
      code: 0,
      output: expect.stringMatching(`^${seeds} seeds passed, in which [1-9]\\d* locks were lost\n$`),
    });
  });

  it.skipIf(oldest === undefined)(
    'produces the same event timelines in two runs, and on the oldest supported Node.js',
    async () => {
      const seeds = runs({ always: 2, nightly: 100 });
      const program = `
      import { createHash } from 'node:crypto';
      import { explore } from 'quorate/testing';
      import { runShop } from './shop-service.ts';
      await explore({ seeds: ${seeds}, virtualGlobals: true }, async (cluster) => {
        const ports = { newOrderId: () => cluster.now, stock: { read: () => 0, write() {} }, sendReminder() {} };
        for (const name of 'abc') cluster.spawn(name, (client) => runShop({ client, ...ports }));
        await cluster.advance(45_000);
        console.log(createHash('sha256').update(cluster.timeline.join()).digest('hex'));
      });`;
      await writeFile(join(project, 'timelines.js'), program);
      // The warning of untried fault points contains the process ID.
      const args = ['--no-warnings', 'timelines.js'];
      const first = await node(args);
      expect(new Set(first.output.match(/^[\da-f]{64}$/gm)).size).toBe(seeds);
      expect(await node(args)).toEqual(first);
      expect(await node(args, oldest)).toEqual(first);
    },
  );
});

describe('quorate/testing installed from the npm tarball', () => {
  /** Eleven tests that pass, and two that must fail with an explanation. */
  const tests = (fakeTimers: string): string => `
    const start = async (options) => {
      const cluster = await testCluster(options);
      const [a, b] = [await cluster.connect('a'), await cluster.connect('b')];
      await a.mutex('m').acquire();
      return { cluster, a, b };
    };
    const failover = async () => {
      const { cluster, a, b } = await start();
      await cluster.leader.crash();
      cluster.kill(a);
      await cluster.advanceUntil(b.mutex('m').acquire());
      await cluster.advanceUntil(new Promise((resolve) => b.cron('c', { rule: '* * * * * *', timezone: 'UTC' }, resolve)));
      await cluster.close();
    };
    for (const { name, failure, scenario } of services) test(name, async () => {
      const options = { seeds: 50, virtualGlobals: true };
      const error = await explore(options, (cluster) => scenario(cluster, false)).catch((reason) => reason);
      if (!String(error.cause).includes(failure) || error.faults.length > 3) throw error;
      await explore({ ...options, seeds: [error.seed], replay: error.faults }, (cluster) => scenario(cluster, true));
    }, 300_000);
    test('an unhandled rejection', async () => {
      const error = await explore({ seeds: 1, faults: [], virtualGlobals: true }, (cluster) => {
        cluster.spawn('a', () => void Promise.reject('crash'));
        return cluster.advance(1000);
      }).catch((reason) => reason);
      if (error.cause !== 'crash') throw error;
    });
    test('real timers', failover);
    test('fake timers', () => (${fakeTimers}, failover()));
    test('awaits a lock', async () => {
      const { cluster, b } = await start({ stallTimeout: 300 });
      await b.mutex('m').acquire().finally(() => cluster.close());
    });
    test('awaits its own promise', () => start({ stallTimeout: 300 }).then(() => new Promise(() => {})), ...limit);`;
  const requires = `const { explore, testCluster } = require('quorate/testing');
    const services = require('./services.cjs')(require('quorate'));`;
  const explanations = /only virtual time can deliver/g;

  it('runs tests and explains stalled ones under node:test', async () => {
    const imports = `const { mock, test } = require('node:test'), limit = [];`;
    await writeFile(join(project, 'node.test.cjs'), requires + imports + tests('mock.timers.enable()'));
    const { output } = await node(['--no-experimental-require-module', '--test-reporter=tap', 'node.test.cjs']);
    expect(output).toMatch(/# pass 11\n# fail 2\n/);
    expect(output.match(explanations)?.length).toBeGreaterThanOrEqual(2);
  });

  // CI covers Vitest with cluster.slow.test.ts.
  it.runIf(needsNightly())('runs tests and explains stalled ones under Vitest', async () => {
    const imports = `import * as sdk from 'quorate'; import { explore, testCluster } from 'quorate/testing';
      import servicesOf from './services.cjs'; const services = servicesOf(sdk), limit = [3000];`;
    await writeFile(join(project, 'vi.test.js'), imports + tests('vi.useFakeTimers()'));
    const { output } = await node([join(root, 'node_modules/vitest/vitest.mjs'), 'run', '--globals', 'vi.test.js']);
    expect(output).toContain('2 failed | 11 passed');
    expect(output.match(explanations)?.length).toBeGreaterThanOrEqual(2);
  });

  // Jest has about 300 packages, so CI does not install it.
  it.runIf(needsNightly())(
    'runs tests and explains stalled ones under Jest, even with global fake timers',
    async () => {
      const prefix = join(project, 'jest');
      await mkdir(prefix);
      await promisify(execFile)('npm', ['install', '--no-audit', '--prefix', prefix, JEST], { env: npmEnvironment() });
      const imports = `${requires} const limit = [];`;
      await writeFile(join(project, 'jest.test.cjs'), imports + tests('jest.useFakeTimers()'));
      for (const enableGlobally of [false, true]) {
        const config = { testMatch: ['<rootDir>/jest.test.cjs'], transform: {}, fakeTimers: { enableGlobally } };
        // This service saves `promisify(setTimeout)`, which would be Jest's fake.
        const skip = enableGlobally ? ['--testNamePattern', '^(?!a transfer)'] : [];
        const { output } = await node([
          'jest/node_modules/jest/bin/jest.js',
          '--config',
          JSON.stringify(config),
          ...skip,
        ]);
        expect(output).toContain(enableGlobally ? '2 failed, 1 skipped, 10 passed' : '2 failed, 11 passed');
        expect(output.match(explanations)?.length).toBeGreaterThanOrEqual(2);
      }
    },
  );
});
