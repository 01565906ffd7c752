/**
 * Installs the `quorate` package from the last Git commit as the manual describes, with npm 11, npm 12 and pnpm, and without a compiler.
 * Then runs the installed commands, the examples of docs/overview.md and the tutorial in docs/getting-started.md.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { memberArguments, planMembers, untilServing } from '../harness/etcd.ts';
import { newestNpmPath, newestPnpm } from '../harness/node-release.ts';
import { npmEnvironment, pack, preferNpmCache } from '../harness/package.ts';
import { startProcess } from '../harness/process.ts';
import { isNightly } from '../harness/seed.ts';
import { followGettingStarted } from './getting-started.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');
const installTimeoutMs = 900_000;

const readme = await readFile(join(root, 'README.md'), 'utf8');
const overview = await readFile(join(root, 'docs/overview.md'), 'utf8');
const scratch = await mkdtemp(join(tmpdir(), 'quorate-install-'));
const older = process.env['PATH'] ?? '';
const newer = (await newestNpmPath()) ?? '';
const pnpm = (await newestPnpm()) ?? '';
const installations = [
  { from: 'a tarball with npm 11', PATH: older, install: fromTarball },
  { from: 'a tarball with npm 12', PATH: newer, install: fromTarball },
  { from: 'Git with npm 12', PATH: newer, install: fromGit },
  { from: 'a tarball with pnpm', PATH: older, install: fromTarballWithPnpm },
  { from: 'Git with pnpm', PATH: older, install: fromGitWithPnpm },
  ...(isNightly ? [{ from: 'Git with npm 11', PATH: older, install: fromGit }] : []),
];

// On a busy disk, deleting the installations can take as long as creating them.
afterAll(() => rm(scratch, { recursive: true, force: true }), installTimeoutMs);

/** Returns the lines of the README's shell block that install the package, without the one that starts a member. */
const gitScript = /```sh\n(echo allow-git[^`]*)npx quorate dev\n```/.exec(readme)?.[1] ?? 'false';
const tutorial = await readFile(join(root, 'docs/getting-started.md'), 'utf8');
const tarballScript = /```sh\n(npm ci\n[^`]*)```/.exec(tutorial)?.[1] ?? 'false';
const pnpmScript = /```sh\n([^`]*pnpm add[^`]*)```/.exec(overview)?.[1] ?? 'false';
const pnpmTarballSetting = /`(allowBuilds: [^`]*)`/.exec(tutorial)?.[1] ?? '';

/** Fills `folder` with links to pnpm and to the few programs of `PATH` that an installation may use. None is a compiler. */
async function linkPrograms(folder: string, PATH: string): Promise<void> {
  // Without npx, pnpm downloads an npm of its own.
  const names = 'node npm npx git bash sh basename cat dirname mkdir sed uname';
  const { stdout } = await run('bash', ['-ec', `type -P ${names}`], { env: { PATH } });
  await mkdir(folder);
  for (const program of [pnpm, ...stdout.trim().split('\n')]) await symlink(program, join(folder, basename(program)));
}

async function runScript(script: string, cwd: string, PATH: string): Promise<void> {
  // pnpm keeps its store and its caches in these folders.
  const pnpmFolders = { XDG_DATA_HOME: scratch, XDG_CACHE_HOME: scratch, XDG_STATE_HOME: scratch };
  const env = { ...npmEnvironment(), ...preferNpmCache, ...pnpmFolders, PATH };
  await mkdir(cwd, { recursive: true });
  await run('bash', ['-ec', script], { cwd, env, maxBuffer: Infinity });
}

/** Each installer gets a checkout, and creates `project` beside it. */
function fromTarball(checkout: string, _project: string, PATH: string): Promise<void> {
  return runScript(tarballScript, checkout, PATH);
}

function fromGit(checkout: string, project: string, PATH: string): Promise<void> {
  return runScript(`npm init --yes\n${gitScript.replace('REPOSITORY_URL', `file://${checkout}`)}`, project, PATH);
}

/** Uses the current build, because `fromTarball` already tests how the tarball is made. */
async function fromTarballWithPnpm(checkout: string, project: string, PATH: string): Promise<void> {
  const script = `echo '${pnpmTarballSetting}' > pnpm-workspace.yaml\npnpm add ${await pack(checkout)}`;
  await runScript(`npm init --yes\n${script}`, project, PATH);
}

function fromGitWithPnpm(checkout: string, project: string, PATH: string): Promise<void> {
  return runScript(`npm init --yes\n${pnpmScript.replaceAll('REPOSITORY_URL', `file://${checkout}`)}`, project, PATH);
}

/** Returns the first example in the overview that contains `word`, changed to connect to `endpoint`. */
function overviewProgram(word: string, endpoint: string): string {
  const programs = [...overview.matchAll(/```ts\n([\s\S]*?)```/g)].map(([, program = '']) => program);
  const program = programs.find((text) => text.includes(word)) ?? '';
  expect(program).toContain("from 'quorate'");
  return program.replaceAll('127.0.0.1:2379', endpoint);
}

it("the site's start page installs the package with the commands of the README", () => {
  expect(overview).toContain(gitScript);
});

describe.skipIf(newer === '' || pnpm === '').each(installations)('quorate from $from', ({ from, PATH, install }) => {
  const checkout = join(scratch, from.replaceAll(' ', '-'), 'checkout');
  const project = join(checkout, '../quorate-demo');
  const withoutCompiler = join(checkout, '../programs');

  beforeAll(async () => {
    // npm clones a Git dependency three times, and the history would be slow.
    await run('git', ['clone', '--quiet', '--depth=1', `file://${root}`, checkout]);
    await linkPrograms(withoutCompiler, PATH);
    await install(checkout, project, withoutCompiler);
  }, installTimeoutMs);

  it('keeps a lock while the leader is killed, as docs/getting-started.md describes', async () => {
    await followGettingStarted(project, { HOME: scratch, PATH });
  });

  it('runs the programs of the overview on a member with RocksDB, which keeps their write after a restart', async () => {
    const [spec] = await planMembers(1, project);
    if (spec === undefined) throw new Error('one member was planned');
    const logFile = join(project, 'member.log');
    const command = join(project, 'node_modules/.bin/quorate');
    const start = () => startProcess({ command, args: memberArguments(spec), logFile, env: { PATH: withoutCompiler } });
    let member = await start();
    try {
      await untilServing(member, spec.endpoint);
      expect(await readdir(spec.dataDir)).toContain('state-db');
      // libuv's thread pool has 16 threads, and V8 adds more.
      expect((await readdir(`/proc/${member.pid}/task`)).length).toBeGreaterThan(16);
      const output = async (word: string): Promise<string> => {
        await writeFile(join(project, 'hello.mjs'), overviewProgram(word, spec.endpoint));
        return (await run('node', ['hello.mjs'], { cwd: project, env: { PATH } })).stdout;
      };
      expect(await output('greeting')).toBe('hello\n');
      await run('npm', ['pkg', 'set', 'type=module'], { cwd: project, env: { PATH } });
      await rename(join(project, 'hello.mjs'), join(project, 'hello.ts'));
      expect((await run('node', ['hello.ts'], { cwd: project, env: { PATH } })).stdout).toBe('hello\n');
      expect(await member.stop()).toEqual({ code: 0, signal: null });
      member = await start();
      await untilServing(member, spec.endpoint);
      const ctl = join(project, 'node_modules/.bin/quoratectl');
      const printed = await run(ctl, ['get', 'greeting', '--endpoints', spec.endpoint], { env: { PATH } });
      expect(printed.stdout).toBe('hello\n');
      expect(await output('client.cron')).toMatch(/^report for \S+Z\n$/);
    } finally {
      await member.stop();
    }
  });
});
