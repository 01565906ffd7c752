/** Runs the README's program against `quorate dev` from the packed package, and crashes, freezes and hangs its leader. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { outputOf, untilPrinted } from '../client/integrations/frameworks/programs.ts';
import { settleTimeoutMs } from '../harness/cluster.ts';
import { pack, unpackPackage } from '../harness/package.ts';
import { freePorts } from '../harness/ports.ts';
import { type RunningProcess, startProcess } from '../harness/process.ts';

const readme = await readFile(resolve(import.meta.dirname, '../../README.md'), 'utf8');
const program = /<!-- docs: leader -->\n```js\n(.*?)```/s.exec(readme)?.[1] ?? '';
const project = await mkdtemp(join(tmpdir(), 'quorate-readme-'));

beforeAll(async () => unpackPackage(await pack(project), project));
afterAll(() => rm(project, { recursive: true, force: true }));

async function startNode(name: string, args: readonly string[]): Promise<RunningProcess> {
  const started = await startProcess({ command: process.execPath, args, logFile: join(project, `${name}.log`) });
  onTestFinished(async () => {
    started.signal('SIGKILL');
    await started.exited;
  });
  return started;
}

/** Starts a member, a leader that has indexed a page, and a standby. Both instances run `source`. */
async function startInstances(source: string): Promise<{ leader: RunningProcess; standby: RunningProcess }> {
  const port = await freePorts(2);
  const quorate = join(project, 'node_modules/quorate/dist/server/quorate.cjs');
  const member = await startNode(`dev-${port}`, [quorate, 'dev', '--port', String(port)]);
  await untilPrinted(member, /Quorate is ready/);
  const file = join(project, `leader-${port}.mjs`);
  // On a busy machine, a new process can need more than the default time to connect.
  await writeFile(file, source.replace("2379'", `${port}', { connectTimeout: ${settleTimeoutMs} }`));
  const leader = await startNode(`leader-${port}`, [file]);
  await untilPrinted(leader, /indexed page 1\n/);
  return { leader, standby: await startNode(`standby-${port}`, [file]) };
}

function pagesOf(instance: RunningProcess): readonly number[] {
  return [...outputOf(instance).matchAll(/^indexed page (\d+)$/gm)].map(([, page]) => Number(page));
}

/** Expects the standby to continue after the pages of the former leader. */
async function expectTakeover(leader: RunningProcess, standby: RunningProcess): Promise<void> {
  const [, firstPage] = await untilPrinted(standby, /indexed page (\d+)\n/);
  expect(Number(firstPage)).toBeGreaterThan(pagesOf(leader).at(-1) ?? Infinity);
}

/** Returns the program with options for `lead`, which is its last call. */
function withOptions(options: string): string {
  expect(program).toMatch(/\}\);\n$/);
  return program.replace(/\}\);\n$/, `}, { ${options} });\n`);
}

describe("the README's leader", () => {
  it.each([
    { when: 'when its TTL has passed', options: '' },
    {
      when: 'without waiting for its TTL, with releaseOnDisconnect',
      options: 'releaseOnDisconnect: true, ttl: 3_600_000',
    },
  ])('is replaced after a crash $when', async ({ options }) => {
    const { leader, standby } = await startInstances(withOptions(options));
    leader.signal('SIGKILL');
    await expectTakeover(leader, standby);
  });

  it('is replaced while it is frozen, and repeats no page when it resumes', async () => {
    const { leader, standby } = await startInstances(program);
    leader.signal('SIGSTOP');
    await untilPrinted(standby, /indexed page/);
    leader.signal('SIGCONT');
    await untilPrinted(leader, /lost the lock/);
    const pagesAtResume = pagesOf(standby).length;
    await expect.poll(() => pagesOf(standby).length).toBeGreaterThan(pagesAtResume + 1);
    await expectTakeover(leader, standby);
  });

  it('is replaced when its work hangs, with progressTimeout', async () => {
    const hanging = withOptions('progressTimeout: 5_000, restart: true')
      .replace('connect, put', 'connect, put, reportProgress')
      .replace('await sleep(1_000)', 'reportProgress(term);\nawait sleep(hangs ? 3_600_000 : 1_000)');
    const trigger = "let hangs = false;\nprocess.on('SIGUSR2', () => (hangs = true));\n";
    const { leader, standby } = await startInstances(trigger + hanging);
    leader.signal('SIGUSR2');
    await expectTakeover(leader, standby);
    expect(outputOf(leader)).toContain('progressTimeout');
  });
});
