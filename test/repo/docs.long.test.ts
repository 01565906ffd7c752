/**
 * Runs the shell commands of the documentation in a copy of the checkout. A comment before each `sh` block says how:
 *
 *   docs: serves     Starts in the background and must elect a leader. Runs until the next such block.
 *   docs: runs       Every line must succeed, in one shell. A block that uses etcdctl runs once for each etcdctl release.
 *   docs: kubernetes Runs in `npm run test:kubernetes`, under the name that follows.
 *   docs: mentions   Is not run, for example because it needs Docker or would start this test again.
 *
 * A page without a `serves` block runs against the local cluster of docs/operations/bootstrap.md.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { newerEtcdFolder, requirePeer } from '../harness/etcd.js';
import { linkPackages } from '../harness/package.js';

/** A background member of a failed block would hide the block's output, and dial the members of later pages. */
const stopJobsOnExit = "trap 'jobs -pr | xargs -r kill || true' EXIT\n";
const run = promisify(execFile);
const root = fileURLToPath(new URL('../..', import.meta.url));
const localClusterPage = 'docs/operations/bootstrap.md';
const blockTimeoutMs = 180_000;

/** Skips `npm ci`. CI has run it in a fresh checkout just before the tests, and the copy uses that installation. */
const shellPrelude = 'npm() { [ "$*" = ci ] || command npm "$@"; }\n';

interface Block {
  readonly kind: string;
  readonly script: string;
}

interface Page {
  readonly path: string;
  readonly blocks: readonly Block[];
}

/** Returns the paths that `git ls-files` lists for the checkout. */
async function gitFiles(...args: readonly string[]): Promise<readonly string[]> {
  const { stdout } = await run('git', ['ls-files', '-z', '--exclude-standard', ...args], { cwd: root });
  return stdout.split('\0').filter((path) => path !== '' && existsSync(join(root, path)));
}

async function readPage(path: string): Promise<Page> {
  const text = await readFile(join(root, path), 'utf8');
  const found = [...text.matchAll(/(?:<!-- docs: (\w+)[^>]*-->\n+)? *```(?:sh|bash)\n([\s\S]*?)```/g)];
  return { path, blocks: found.map(([, kind = 'unmarked', script = '']) => ({ kind, script })) };
}

const has = ({ blocks }: Page, kind: string): boolean => blocks.some((block) => block.kind === kind);

/** The local cluster starts first, then the pages that use it run, then the pages that start their own members. */
function rank(page: Page): number {
  if (page.path === localClusterPage) return 0;
  return has(page, 'serves') ? 2 : 1;
}

// install.long.test.ts runs getting-started.md against the installed package.
const paths = await gitFiles('--cached', '--others', '*.md', ':!test/', ':!docs/getting-started.md');
const pages = (await Promise.all(paths.map(readPage))).toSorted((a, b) => rank(a) - rank(b));

/** Copies the sources and the build output into a new git repository, and links the installed packages. */
async function copyCheckout(target: string): Promise<void> {
  const ignored = await gitFiles('--others', '--ignored', '--directory');
  const sources = await gitFiles('--cached', '--others', ':!test/');
  const built = ignored.filter((path) => /(^|\/)dist\/$|\.tsbuildinfo$/.test(path) && !path.startsWith('test/'));
  // With the original timestamps, `tsc -b` has nothing to rebuild.
  const options = { recursive: true, preserveTimestamps: true, verbatimSymlinks: true };
  await Promise.all([...sources, ...built].map((path) => cp(join(root, path), join(target, path), options)));

  for (const folder of ignored.filter((path) => path.endsWith('node_modules/'))) await linkPackages(folder, target);
  await run('git', ['init', '--quiet'], { cwd: target });
  await run('git', ['add', '--all'], { cwd: target });
}

/** Stops a `serves` block and all its child processes, which share its process group. */
async function stop(server: ChildProcess | undefined): Promise<void> {
  if (server?.pid === undefined || server.exitCode !== null || server.signalCode !== null) return;
  const closed = once(server, 'close');
  process.kill(-server.pid, 'SIGINT');
  await closed;
}

async function untilLeader(server: ChildProcess): Promise<void> {
  let output = '';
  await new Promise<void>((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no leader was elected:\n${output}`)), blockTimeoutMs);
    const onOutput = (chunk: Buffer): void => {
      output += chunk.toString();
      if (!/leader known|Quorate is ready/.test(output)) return;
      clearTimeout(timer);
      resolve();
    };
    server.stdout?.on('data', onOutput);
    server.stderr?.on('data', onOutput);
    server.once('exit', () => {
      clearTimeout(timer);
      reject(new Error(`the server exited:\n${output}`));
    });
  });
}

/** Returns one PATH with Debian's `etcdctl`, and one with the newer release if that is installed. */
function etcdctlPaths(): readonly string[] {
  const path = process.env['PATH'] ?? '';
  return requirePeer('etcd 3.5') ? [path, `${newerEtcdFolder}${delimiter}${path}`] : [path];
}

it('every shell code block in the documentation has a marker that specifies whether and how the tests run it', () => {
  const unmarked = pages.flatMap(({ path, blocks }) =>
    blocks
      .filter(({ kind }) => !['serves', 'runs', 'kubernetes', 'mentions'].includes(kind))
      .map(({ script }) => ({ path, script })),
  );
  expect(unmarked).toEqual([]);
  expect(pages[0]?.path).toBe(localClusterPage);
});

it('no command in the documentation uses a port in the ephemeral range of Linux', () => {
  const scripts = pages.flatMap(({ blocks }) => blocks.map(({ script }) => script)).join('\n');
  const ports = [...scripts.matchAll(/127\.0\.0\.1:(\d+)/g)].map(([, port]) => Number(port));
  expect(ports).toContain(2_379);
  expect(ports.filter((port) => port >= 32_768)).toEqual([]);
});

describe.skipIf(!requirePeer('etcdctl'))('the commands in the documentation', () => {
  let cwd = '';
  let server: ChildProcess | undefined;

  beforeAll(async () => {
    cwd = await mkdtemp(join(tmpdir(), 'quorate-docs-'));
    await copyCheckout(cwd);
  });

  afterAll(async () => {
    await stop(server);
    await rm(cwd, { recursive: true, force: true });
  });

  it.each(pages.filter((page) => has(page, 'serves') || has(page, 'runs')))(
    'run successfully for the page $path',
    async ({ blocks }) => {
      for (const { kind, script } of blocks) {
        if (kind === 'serves') {
          await stop(server);
          server = spawn('bash', ['-c', shellPrelude + script], {
            cwd,
            detached: true,
            stdio: ['ignore', 'pipe', 'pipe'],
          });
          await untilLeader(server);
        } else if (kind === 'runs') {
          for (const PATH of script.includes('etcdctl') ? etcdctlPaths() : [process.env['PATH']]) {
            const env = { ...process.env, PATH };
            // `timeout` also ends the block's background processes, so a block that hangs fails with its output.
            const args = [String(blockTimeoutMs / 1_000), 'bash', '-euc', stopJobsOnExit + shellPrelude + script];
            const { stderr, stdout } = await run('timeout', args, { cwd, env });
            expect(`${stdout}${stderr}`).not.toBe('');
          }
        }
      }
    },
  );

  it('leave no modified or untracked file', async () => {
    const { stdout } = await run('git', ['ls-files', '--modified', '--others', '--exclude-standard'], { cwd });
    expect(stdout).toBe('');
  });
});
