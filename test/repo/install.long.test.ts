/**
 * Installs the `quorate` package from the last Git commit as the README and the tutorial describe, with npm 11 and npm 12. Then runs the
 * installed commands, the examples of docs/overview.md and the tutorial in docs/getting-started.md.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { memberArguments, planMembers, untilServing } from '../harness/etcd.ts';
import { newestNpmPath } from '../harness/node-release.ts';
import { npmEnvironment, preferNpmCache } from '../harness/package.ts';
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
const installations = [
  { from: 'a tarball with npm 11', PATH: older, install: fromTarball },
  { from: 'a tarball with npm 12', PATH: newer, install: fromTarball },
  { from: 'Git with npm 12', PATH: newer, install: fromGit },
  ...(isNightly ? [{ from: 'Git with npm 11', PATH: older, install: fromGit }] : []),
];

// On a busy disk, deleting the installations can take as long as creating them.
afterAll(() => rm(scratch, { recursive: true, force: true }), installTimeoutMs);

/** Returns the lines of the README's shell block that install the package, without the one that starts a member. */
const gitScript = /```sh\n(echo allow-git[^`]*)npx quorate dev\n```/.exec(readme)?.[1] ?? 'false';
const tutorial = await readFile(join(root, 'docs/getting-started.md'), 'utf8');
const tarballScript = /```sh\n(npm ci\n[^`]*)```/.exec(tutorial)?.[1] ?? 'false';

/** Each of the two installers gets a checkout, and creates `project` beside it. */
async function fromTarball(checkout: string, _project: string, PATH: string): Promise<void> {
  const options = { cwd: checkout, env: { ...npmEnvironment(), ...preferNpmCache, PATH }, maxBuffer: Infinity };
  await run('bash', ['-ec', tarballScript], options);
}

async function fromGit(checkout: string, project: string, PATH: string): Promise<void> {
  await mkdir(project);
  const options = { cwd: project, env: { ...npmEnvironment(), ...preferNpmCache, PATH }, maxBuffer: Infinity };
  const script = gitScript.replace('REPOSITORY_URL', `file://${checkout}`);
  await run('bash', ['-ec', `npm init --yes\n${script}`], options);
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

describe.skipIf(newer === '').each(installations)('quorate from $from', ({ from, PATH, install }) => {
  const checkout = join(scratch, from.replaceAll(' ', '-'), 'checkout');
  const project = join(checkout, '../quorate-demo');

  beforeAll(async () => {
    // npm clones a Git dependency three times, and the history would be slow.
    await run('git', ['clone', '--quiet', '--depth=1', `file://${root}`, checkout]);
    await install(checkout, project, PATH);
  }, installTimeoutMs);

  it('keeps a lock while the leader is killed, as docs/getting-started.md describes', async () => {
    await followGettingStarted(project, { HOME: scratch, PATH });
  });

  it('runs a member on RocksDB, and the programs of the overview', async () => {
    const [spec] = await planMembers(1, project);
    if (spec === undefined) throw new Error('one member was planned');
    const logFile = join(project, 'member.log');
    const command = join(project, 'node_modules/.bin/quorate');
    const member = await startProcess({ command, args: memberArguments(spec), logFile, env: { PATH } });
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
      const ctl = join(project, 'node_modules/.bin/quoratectl');
      const printed = await run(ctl, ['get', 'greeting', '--endpoints', spec.endpoint], { env: { PATH } });
      expect(printed.stdout).toBe('hello\n');
      expect(await output('client.cron')).toMatch(/^report for \S+Z\n$/);
    } finally {
      await member.stop();
    }
  });
});
