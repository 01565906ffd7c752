/** Tests the oldest supported major version of NestJS, from the registry. The checkout has the current one. */
import { execFile } from 'node:child_process';
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { addPackages, installPackage, pack } from '../../../harness/package.ts';
import { startProcess } from '../../../harness/process.ts';
import { blocksOf, compile, untilPrinted } from '../frameworks/programs.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../../../..');
const VERSION = '11.2.14';
const NESTJS = ['@nestjs/common', '@nestjs/core'];

describe.runIf(requirePeer('quorate'))(`NestJS ${VERSION}`, () => {
  const cluster = useMembers('quorate', 1);
  const endpoint = (): string => cluster().endpoints[0] ?? '';
  let project: string;

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-nestjs-'));
    await installPackage(await pack(project), project);
    const packages = [...NESTJS.map((name) => `${name}@${VERSION}`), 'reflect-metadata@0.2.2', 'rxjs@7.8.2'];
    await addPackages(packages, project);

    await copyFile(join(root, 'examples/nestjs-app.ts'), join(project, 'app.cts'));
    const [guide = ''] = blocksOf('nestjs', 'frameworks');
    await writeFile(join(project, 'guide.ts'), guide.replaceAll('127.0.0.1:2379', endpoint()));
    expect(await compile(project)).toBe('');
  }, 600_000);

  afterAll(() => rm(project, { recursive: true }));

  it('runs the program of the guide as an ES module', async () => {
    const { stdout } = await run(process.execPath, ['guide.js'], { cwd: project });
    expect(stdout).toContain("{ quorate: { status: 'up', state: 'connected' } }");
  });

  it('leads and runs a schedule in the example, as CommonJS', async () => {
    const program = await startProcess({
      command: process.execPath,
      // With this flag, `require` loads the CommonJS build, as in Jest. NestJS 12 has no such build.
      args: ['--no-experimental-require-module', join(project, 'app.cjs'), 'nest'],
      logFile: join(project, 'app.log'),
      env: { QUORATE_ENDPOINTS: endpoint() },
    });
    onTestFinished(() => program.signal('SIGKILL'));
    await untilPrinted(program, /leads in term/);
    await untilPrinted(program, /runs tick/);
    const { code, signal } = await program.stop();
    expect([0, 'SIGTERM']).toContain(code ?? signal);
  });

  it('passes the tests of the module and its decorators', async () => {
    const config = {
      root,
      resolve: { alias: Object.fromEntries(NESTJS.map((name) => [name, join(project, 'node_modules', name)])) },
      test: {
        include: ['test/client/integrations/nestjs/nestjs.slow.test.ts'],
        testTimeout: 120_000,
        // Only the checkout's configuration declares the tags.
        strictTags: false,
        reporters: [['json', { stdout: true }]],
      },
    };
    const file = join(project, 'vitest.config.mjs');
    await writeFile(file, `export default ${JSON.stringify(config)};`);
    const args = ['run', '--config', file];
    const { stdout } = await run(join(root, 'node_modules/.bin/vitest'), args, { cwd: root });
    const { numPassedTests, numTotalTests } = JSON.parse(stdout);
    expect(numTotalTests).toBeGreaterThan(0);
    expect(numPassedTests).toBe(numTotalTests);
  });
});
