/**
 * Installs the `quorate` package into empty projects, from a packed tarball and from the last Git commit. Then runs the
 * installed commands, the examples of the README and the tutorial in docs/getting-started.md.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { memberArguments, planMembers, untilServing } from '../harness/etcd.js';
import { installNode, lastNode20 } from '../harness/node-release.js';
import { installPackage, pack } from '../harness/package.js';
import { startProcess } from '../harness/process.js';
import { isExploring } from '../harness/seed.js';
import { followGettingStarted } from './getting-started.js';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');
const installTimeoutMs = 600_000;

const scratch = await mkdtemp(join(tmpdir(), 'quorate-install-'));
const [node20, node24] = await Promise.all([installNode(lastNode20), installNode('24')]);
const tarballProject = join(scratch, 'tarball');
const installations = [
  { from: 'a packed tarball', node: node20 ?? '', source: () => pack(scratch), folder: tarballProject },
  // RocksDB has no prebuilt binding for Node.js 24, and npm must not try to compile it.
  { from: 'git', node: node24 ?? '', source: lastCommit, folder: join(scratch, 'git') },
];

afterAll(() => rm(scratch, { recursive: true, force: true }));

/** Returns the URL of a repository with only the last commit. npm clones three times, and the history would be slow. */
async function lastCommit(): Promise<string> {
  const repository = join(scratch, 'quorate.git');
  await run('git', ['clone', '--quiet', '--bare', '--depth=1', `file://${root}`, repository]);
  return `git+file://${repository}`;
}

function environment(node: string): Readonly<Record<string, string>> {
  return { PATH: `${node}${delimiter}${process.env['PATH']}` };
}

/** Returns the first example in the README that contains `word`, changed to connect to `endpoint`. */
async function readmeProgram(word: string, endpoint: string): Promise<string> {
  const readme = await readFile(join(root, 'README.md'), 'utf8');
  const programs = [...readme.matchAll(/```ts\n([\s\S]*?)```/g)].map(([, program = '']) => program);
  const program = programs.find((text) => text.includes(word)) ?? '';
  expect(program).toContain("from 'quorate'");
  return program.replaceAll('127.0.0.1:2379', endpoint);
}

async function install({ node, source, folder }: (typeof installations)[number]): Promise<void> {
  await installPackage(await source(), folder, environment(node));
}

describe.skipIf(node20 === undefined || node24 === undefined)('the package quorate', () => {
  beforeAll(async () => {
    await Promise.all(installations.map(install));
  }, installTimeoutMs);

  it('keeps a lock while the leader is killed, as docs/getting-started.md describes', async () => {
    await followGettingStarted(tarballProject, { HOME: scratch, ...environment(node20 ?? '') });
  });

  describe.each(installations)('installed from $from', ({ folder, node: installer }) => {
    const releases = [
      { release: 20, node: node20 ?? '' },
      { release: 24, node: node24 ?? '' },
    ];
    // By default, each installation runs only on the Node.js release that installed it.
    it.each(releases.filter(({ node }) => isExploring || node === installer))(
      'runs a member and the programs of the README on Node.js $release',
      async ({ release, node }) => {
        const [spec] = await planMembers(1, join(folder, String(release)));
        if (spec === undefined) throw new Error('one member was planned');
        await mkdir(spec.dataDir, { recursive: true });
        const command = join(folder, 'node_modules/.bin/quorate');
        const { logFile } = spec;
        const member = await startProcess({ command, args: memberArguments(spec), logFile, env: environment(node) });
        try {
          await untilServing(member, spec.endpoint);
          // libuv's thread pool has 16 threads, and V8 adds more.
          expect((await readdir(`/proc/${member.pid}/task`)).length).toBeGreaterThan(16);
          const output = async (word: string): Promise<string> => {
            await writeFile(join(folder, 'readme.js'), await readmeProgram(word, spec.endpoint));
            const { stdout } = await run(join(node, 'node'), ['readme.js'], { cwd: folder });
            return stdout;
          };
          expect(await output('greeting')).toBe('hello\n');
          const ctl = join(folder, 'node_modules/.bin/quoratectl');
          const printed = await run(ctl, ['get', 'greeting', '--endpoints', spec.endpoint], { env: environment(node) });
          expect(printed.stdout).toBe('hello\n');
          const nodeCron = join(folder, 'node_modules/node-cron');
          await rename(nodeCron, `${nodeCron}-away`);
          await expect(output('client.cron')).rejects.toThrow('npm install node-cron@4');
          await rename(`${nodeCron}-away`, nodeCron);
          expect(await output('client.cron')).toMatch(/^report for \S+Z\n$/);
        } finally {
          await member.stop();
        }
      },
    );
  });
});
