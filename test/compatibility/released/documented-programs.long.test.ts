/** The code blocks and examples in the manual of the previous release compile and run against this build. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type DocBlock, markdownFiles, runnableBlocks } from '../../client/doc-blocks.ts';
import { expectExamplesToRun } from '../../client/run-examples.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { linkPackages } from '../../harness/package.ts';
import { needsHistory, releaseSources } from './old-release.ts';

/**
 * The programs that may break, each with its upgrade step in CHANGELOG.md. A block is named by its page and its position
 * among the page's `ts` blocks, such as `docs/guides/locks.md 2`, and an example by its path.
 */
const EXEMPT: Readonly<Record<string, string>> = {};

/** The marks of blocks that do not compile alone: excerpts, and programs that need packages outside this checkout. */
const INCOMPLETE = new Set(['shows', 'payouts', 'connectors', 'orms', 'nextjs']);

/** The examples that need only a member, and the output that shows their work. */
const EXAMPLES: Readonly<Record<string, RegExp>> = {
  'examples/fastify-app.ts': /runs tick/,
  'examples/http-api.ts': /listens on/,
  'examples/job-queue.ts': /invoice \S+ in attempt 2/,
  'examples/leader-address.ts': /sees \S+, term \d+/,
  'examples/migration-lock.ts': /serves schema 3/,
  'examples/nestjs-app.ts': /runs tick/,
  'examples/nightly-report.ts': /reports for/,
  'examples/outbox-relay.ts': /publishes the order/,
  'examples/partitioned-worker.ts': /(starts.*){6}/s,
  'examples/service-registry.ts': /ready: a at/,
  'examples/singleton-worker.ts': /works, term \d+/,
};

const root = resolve(import.meta.dirname, '../../..');
const isPromised = (name: string): boolean => !(name in EXEMPT);

/** Returns the code blocks that are complete programs and import from Quorate. */
async function completeBlocks(sources: string): Promise<Pick<DocBlock, 'name' | 'code'>[]> {
  const blocks = [];
  for (const page of [join(sources, 'README.md'), ...(await markdownFiles(join(sources, 'docs')))]) {
    const found = (await readFile(page, 'utf8')).matchAll(/(?:<!-- docs: (\w+).*-->\n+)?```ts\n([\s\S]*?)```/g);
    for (const [index, [, mark = '', code = '']] of [...found].entries()) {
      const name = `${relative(sources, page)} ${index + 1}`;
      if (code.includes("from 'quorate") && !INCOMPLETE.has(mark)) blocks.push({ name, code });
    }
  }
  return blocks;
}

/** Creates a project with the release's examples, in which `quorate` is this build. */
async function createProject(sources: string): Promise<string> {
  const project = await mkdtemp(join(tmpdir(), 'quorate-documented-'));
  await cp(join(sources, 'examples'), join(project, 'examples'), { recursive: true });
  await linkPackages(project);
  await symlink(root, join(project, 'node_modules/quorate'));
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    experimentalDecorators: true,
    module: 'nodenext',
    target: 'es2023',
    lib: ['esnext'],
    types: ['node'],
  };
  await writeFile(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  await writeFile(join(project, 'package.json'), JSON.stringify({ type: 'module' }));
  return project;
}

describe.runIf(requirePeer('quorate') && needsHistory())('the manual of the previous release', () => {
  const cluster = useMembers('quorate', 1);
  const endpoint = (): string => cluster().endpoints[0] ?? '';
  let sources: string;
  let project: string;

  beforeAll(async () => {
    sources = await releaseSources();
    project = await createProject(sources);
  });
  afterAll(() => rm(project, { recursive: true }));

  it('has code blocks and examples that compile', async () => {
    const blocks = await completeBlocks(sources);
    expect(blocks.length).toBeGreaterThanOrEqual(50);
    await mkdir(join(project, 'blocks'));
    const fileOf = (name: string): string => `blocks/${name.replaceAll(/\W/g, '-')}.ts`;
    for (const { name, code } of blocks) await writeFile(join(project, fileOf(name)), code);
    const compiler = join(root, 'node_modules/.bin/tsc');
    const { stdout, stderr, status } = spawnSync(compiler, ['--pretty', 'false'], { cwd: project, encoding: 'utf8' });
    const errors = stdout.split(/^(?=\S)/m).filter(Boolean);
    const exemptFiles = Object.keys(EXEMPT).map((name) => (name.startsWith('examples/') ? name : fileOf(name)));
    expect(errors.filter((error) => !exemptFiles.some((file) => error.startsWith(`${file}(`)))).toEqual([]);
    expect({ stderr, hasFailed: status !== 0 }).toEqual({ stderr: '', hasFailed: errors.length > 0 });
  });

  it('has code blocks that run to completion without errors or warnings', async () => {
    const blocks = await runnableBlocks('nothing', sources);
    expect(blocks.length).toBeGreaterThanOrEqual(40);
    await expectExamplesToRun(
      blocks.filter(({ name }) => isPromised(name)),
      endpoint(),
    );
  });

  it.each(Object.entries(EXAMPLES).filter(([file]) => isPromised(file)))(
    'has the example %s, which does its work and stops',
    async (file, expected) => {
      const env = { ...process.env, QUORATE_ENDPOINTS: endpoint() };
      const child = spawn(process.execPath, ['--import=tsx', file, 'a'], { cwd: project, env });
      onTestFinished(() => void child.kill('SIGKILL'));
      const closed = once(child, 'close');
      let output = '';
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk));
      await expect.poll(() => output).toMatch(expected);
      child.kill('SIGTERM');
      const [code, signal] = await closed;
      // NestJS raises the signal again after its shutdown, and the migration has no signal handler.
      expect([0, 'SIGTERM'], output).toContain(code ?? signal);
    },
  );
});
