/**
 * Runs the Next.js application of the guide on Next.js from the registry, with the packed package. It also starts that
 * application and the NestJS and Fastify examples a real minute before their cluster.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, createClient } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { type MemberSpec, planMembers, requirePeer, startMember } from '../../harness/etcd.ts';
import { addPackages, installPackage, pack } from '../../harness/package.ts';
import { freePort } from '../../harness/ports.ts';
import { type RunningProcess, startProcess } from '../../harness/process.ts';
import { needsNightly } from '../../harness/requirements.ts';
import {
  NEXT,
  NEXT_PACKAGES,
  nextjsFiles,
  NO_TELEMETRY,
  NO_UPGRADE_CHECK,
  outputOf,
  untilPrinted,
  untilReady,
} from './frameworks/programs.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../../..');
const JOB = "() => console.log('cleaning up')";
/** Replaces the guide's job with one that is still running when the shutdown begins. */
const SLOW_JOB = `async ({ stopSignal }) => {
  console.log('cleaning up');
  if (!process.env.SLOW_JOB) return;
  await new Promise((done) => stopSignal.addEventListener('abort', () => setTimeout(done, 1_000)));
}`;
/** A route that is still running when the jobs have stopped, and then uses the client. */
const SLOW_ROUTE = `import { getClient } from '../../lib/quorate.js';
export async function POST() {
  console.log('slow request');
  await new Promise((done) => setTimeout(done, 3_000));
  return new Response(await getClient().mutex('slow').run(() => 'served'));
}`;

describe.runIf(needsNightly() && requirePeer('quorate'))('the Next.js application of the guide', () => {
  let project: string;
  let members: readonly MemberSpec[];
  let endpoints: string;
  let logs = 0;

  async function write(path: string, code: string): Promise<void> {
    await mkdir(dirname(join(project, path)), { recursive: true });
    await writeFile(join(project, path), code.replace('127.0.0.1:2379', endpoints));
  }

  async function start(script: string, args: readonly string[] = [], env = {}): Promise<RunningProcess> {
    logs += 1;
    const program = await startProcess({
      command: process.execPath,
      args: [join(project, script), ...args],
      logFile: join(project, `${logs}.log`),
      env: { ...NO_TELEMETRY, QUORATE_ENDPOINTS: endpoints, ...env },
    });
    onTestFinished(async () => {
      await program.stop();
    });
    return program;
  }

  async function startNext(command: 'start' | 'dev', env = {}): Promise<{ program: RunningProcess; url: string }> {
    const port = String(await freePort());
    const program = await start(NEXT, [command, project, '--hostname', '127.0.0.1', '--port', port], env);
    await untilPrinted(program, /Ready in/);
    return { program, url: `http://127.0.0.1:${port}` };
  }

  /** Starts an empty cluster, and returns a client of it. */
  async function startCluster(): Promise<Client> {
    for (const spec of members) {
      await rm(spec.dataDir, { recursive: true, force: true });
      const member = await startMember('quorate', spec);
      onTestFinished(async () => {
        await member.stop();
      });
    }
    const client = createClient({ endpoints, timeout: 60_000, logger: silentLogger });
    onTestFinished(() => client.close());
    return client;
  }

  async function triggerJob(client: Client): Promise<void> {
    await expect.poll(() => client.schedules.list()).toContainEqual(expect.objectContaining({ name: 'cleanup' }));
    await client.schedules.trigger('cleanup');
  }

  const page = async (url: string): Promise<string> => (await fetch(url)).text();

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-nextjs-'));
    members = await planMembers(3, await mkdtemp(join(project, '.cluster-')));
    endpoints = members.map(({ endpoint }) => endpoint).join();
    await installPackage(await pack(project), project);
    await addPackages(NEXT_PACKAGES, project);
    for (const [path, code] of nextjsFiles()) {
      await write(path, code.replace(JOB, SLOW_JOB).replace('serverExternalPackages', `${NO_UPGRADE_CHECK}, $&`));
    }
    await write('app/slow/route.js', SLOW_ROUTE);
    // No cluster is running during the build.
    const { PATH, HOME } = process.env;
    const built = await run(process.execPath, [NEXT, 'build'], { cwd: project, env: { PATH, HOME, ...NO_TELEMETRY } });
    expect(built.stdout + built.stderr).not.toMatch(/warning/i);
  }, 900_000);
  afterAll(() => rm(project, { recursive: true }));

  it('starts a minute before the cluster and becomes ready by itself, as the NestJS and Fastify examples do', async () => {
    for (const name of ['@nestjs', 'fastify']) {
      await symlink(join(root, 'node_modules', name), join(project, 'node_modules', name));
    }
    for (const name of ['nestjs-app', 'fastify-app']) {
      const source = await readFile(join(root, `examples/${name}.ts`), 'utf8');
      const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } };
      const { code } = await transform(source, { loader: 'ts', tsconfigRaw });
      await writeFile(join(project, `${name}.js`), code);
    }
    const [next, nest, fastify] = [
      await startNext('start'),
      await start('nestjs-app.js'),
      await start('fastify-app.js'),
    ];
    const [, fastifyUrl = ''] = await untilPrinted(fastify, /has started on (\S+)\n/);
    await untilPrinted(nest, /has started/);
    await delay(60_000);
    for (const url of [next.url, fastifyUrl]) {
      const response = await fetch(`${url}/ready`);
      expect([response.status, await response.json()]).toEqual([503, { state: 'connecting' }]);
    }
    expect((await fetch(`${next.url}/live`)).status).toBe(200);
    for (const program of [next.program, nest, fastify]) expect(outputOf(program)).toContain('connection refused');

    const startedAt = performance.now();
    const client = await startCluster();
    const waits = {
      cluster: client.kv.put('banner', 'Open'),
      nextjs: untilReady(next.url),
      nestjs: untilPrinted(nest, /connected after/),
      fastify: untilReady(fastifyUrl),
    };
    const timed = async ([name, wait]: [string, Promise<unknown>]): Promise<string> =>
      wait.then(() => `${name} ${Math.round(performance.now() - startedAt)} ms`);
    console.log(
      `ready after the members were started: ${(await Promise.all(Object.entries(waits).map(timed))).join(', ')}`,
    );
    for (const program of [nest, fastify]) {
      for (const pattern of [/runs tick/, /leads in term/]) await untilPrinted(program, pattern);
    }
    await triggerJob(client);
    await untilPrinted(next.program, /cleaning up/);
    expect(await page(next.url)).toContain('<p>Open</p>');
  });

  it('reads the key of a page for each request', async () => {
    const client = await startCluster();
    const { url } = await startNext('start');
    await untilReady(url);
    for (const text of ['First', 'Second']) {
      await client.kv.put('banner', text);
      expect(await page(url)).toContain(`<p>${text}</p>`);
    }
  });

  it('lets a running job finish on SIGTERM', async () => {
    const client = await startCluster();
    const { program } = await startNext('start', { SLOW_JOB: '1' });
    await triggerJob(client);
    await untilPrinted(program, /cleaning up/);
    expect(await program.stop()).toEqual({ code: 143, signal: null });
    expect(await client.schedules.history('cleanup')).toMatchObject([{ state: 'succeeded' }]);
  });

  it('finishes a request that needs the client on SIGTERM', async () => {
    await startCluster();
    const { program, url } = await startNext('start');
    await untilReady(url);
    const response = fetch(`${url}/slow`, { method: 'POST' }).then((slow) => slow.text());
    await untilPrinted(program, /slow request/);
    expect(await Promise.all([response, program.stop()])).toEqual(['served', { code: 143, signal: null }]);
  });

  it('runs only the latest version of an edited job in development', async () => {
    const client = await startCluster();
    const { program, url } = await startNext('dev');
    await untilReady(url);
    const jobs = nextjsFiles().get('lib/jobs.js') ?? '';
    for (const version of ['first edit', 'second edit']) {
      await write('lib/jobs.js', `${jobs.replace('cleaning up', `runs ${version}`)}console.log('loaded ${version}');`);
      await expect.poll(() => page(url).then(() => outputOf(program))).toContain(`loaded ${version}`);
      await triggerJob(client);
      await expect.poll(async () => (await client.schedules.history('cleanup'))[0]?.state).toBe('succeeded');
      await untilPrinted(program, new RegExp(`runs ${version}`));
    }
    expect(outputOf(program).match(/cleaning up|runs \w+ edit/g)).toEqual(['runs first edit', 'runs second edit']);
  });
});
