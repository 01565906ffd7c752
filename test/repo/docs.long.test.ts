/**
 * Runs the shell commands of the documentation. The pages under docs/ run in a project that has only the packed package,
 * with its commands on the PATH. Other pages run in a copy of the checkout. A comment before each `sh` block specifies how:
 *
 *   docs: serves     Starts in the background and must elect a leader. Runs until the next such block.
 *   docs: joins      Like `serves`, but the running members stay.
 *   docs: polls      Like `runs`, but is repeated until it succeeds, because members may still be starting.
 *   docs: runs       Every line must succeed, in one shell. A block that uses etcdctl runs once for each etcdctl release.
 *   docs: kubernetes Runs in `npm run test:kubernetes`, under the name that follows.
 *   docs: languages  Runs in other-languages.long.test.ts, under the name that follows.
 *   docs: payouts    Runs in payouts-example.long.test.ts.
 *   docs: connectors Runs in connectors-example.long.test.ts.
 *   docs: mentions   Is not run, for example because it needs Docker or would start this test again.
 *
 * Before its first `serves` block, a page runs against the local cluster of docs/operations/bootstrap.md.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { newerEtcdFolder, requirePeer } from '../harness/etcd.ts';
import { linkCommands, linkPackages, pack, unpackPackage } from '../harness/package.ts';

/** A background member of a failed block would hide the block's output, and dial the members of later pages. */
const stopJobsOnExit = "trap 'jobs -pr | xargs -r kill || true' EXIT\n";
const run = promisify(execFile);
const root = fileURLToPath(new URL('../..', import.meta.url));
const localClusterPage = 'docs/operations/bootstrap.md';
const blockTimeoutMs = 180_000;
const executedKinds = ['serves', 'joins', 'polls', 'runs'];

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
  // site.long.test.ts may be replacing the generated files of the site and the API reference.
  const generated = await gitFiles('--others', '--ignored', '--directory');
  const ignored = generated.filter((path) => !path.startsWith('scripts/'));
  const sources = await gitFiles('--cached', '--others', ':!test/');
  const built = ignored.filter((path) => /(^|\/)dist\/$/.test(path));
  const options = { recursive: true, verbatimSymlinks: true };
  await Promise.all([...sources, ...built].map((path) => cp(join(root, path), join(target, path), options)));

  await linkPackages(target);
  await run('git', ['init', '--quiet'], { cwd: target });
  await run('git', ['add', '--all'], { cwd: target });
}

/** Stops a `serves` block and all its child processes, which share its process group. */
async function stop(server: ChildProcess): Promise<void> {
  if (server.pid === undefined || server.exitCode !== null || server.signalCode !== null) return;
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
      .filter(
        ({ kind }) =>
          ![...executedKinds, 'kubernetes', 'languages', 'payouts', 'connectors', 'mentions'].includes(kind),
      )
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
  let checkout = '';
  let project = '';
  const servers: ChildProcess[] = [];
  let serving: Block | undefined;
  const localCluster = pages[0]?.blocks.find(({ kind }) => kind === 'serves');
  const stopServers = (): Promise<unknown> => Promise.all(servers.splice(0).map(stop));

  function shellOptions(cwd: string, path = process.env['PATH']): { cwd: string; env: NodeJS.ProcessEnv } {
    return { cwd, env: { ...process.env, PATH: `${join(cwd, 'node_modules/.bin')}${delimiter}${path}` } };
  }

  async function serve(block: Block, cwd: string): Promise<void> {
    if (block === serving) return;
    if (block.kind === 'serves') {
      await stopServers();
      serving = block;
    }
    const server = spawn('bash', ['-ec', shellPrelude + block.script], {
      ...shellOptions(cwd),
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    servers.push(server);
    await untilLeader(server);
  }

  async function runScript(script: string, cwd: string): Promise<void> {
    for (const path of script.includes('etcdctl') ? etcdctlPaths() : [process.env['PATH']]) {
      // `timeout` also ends the block's background processes, so a block that hangs fails with its output.
      const args = [String(blockTimeoutMs / 1_000), 'bash', '-euc', stopJobsOnExit + shellPrelude + script];
      const { stderr, stdout } = await run('timeout', args, shellOptions(cwd, path));
      expect(`${stdout}${stderr}`).not.toBe('');
    }
  }

  beforeAll(async () => {
    checkout = await mkdtemp(join(tmpdir(), 'quorate-docs-'));
    project = await mkdtemp(join(tmpdir(), 'quorate-manual-'));
    const tarball = await pack(project);
    await Promise.all([copyCheckout(checkout), unpackPackage(tarball, project)]);
    await linkCommands(project);
  });

  afterAll(async () => {
    await stopServers();
    for (const folder of [checkout, project]) await rm(folder, { recursive: true, force: true });
  });

  it.each(pages.filter((page) => executedKinds.some((kind) => has(page, kind))))(
    'run successfully for the page $path',
    async ({ path, blocks }) => {
      const cwd = path.startsWith('docs/') ? project : checkout;
      const executed = blocks.filter(({ kind }) => executedKinds.includes(kind));
      if (localCluster !== undefined && executed[0]?.kind !== 'serves') await serve(localCluster, project);
      for (const block of executed) {
        const attempt = (): Promise<void> => runScript(block.script, cwd);
        if (block.kind === 'runs') await attempt();
        else if (block.kind === 'polls') await vi.waitFor(attempt, { timeout: blockTimeoutMs, interval: 500 });
        else await serve(block, cwd);
      }
    },
  );

  it('leave no modified or untracked file in the checkout', async () => {
    const { stdout } = await run('git', ['ls-files', '--modified', '--others', '--exclude-standard'], {
      cwd: checkout,
    });
    expect(stdout).toBe('');
  });
});
