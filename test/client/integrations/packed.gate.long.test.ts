/** Runs the framework examples and guides in a project that contains the packed package, against a member process. */
import { execFile } from 'node:child_process';
import { copyFile, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Metafile } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest';
import { seededRandom } from '../../../server/lib/random.ts';
import { settleTimeoutMs, until } from '../../harness/cluster.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { pack, unpackPackage } from '../../harness/package.ts';
import { type RunningProcess, startProcess } from '../../harness/process.ts';
import { firstSeed, isNightly } from '../../harness/seed.ts';
import { needsNightly } from '../../harness/requirements.ts';
import {
  blocksOf,
  compile,
  nextjsFiles,
  OTHER_GUIDE,
  outputOf,
  untilPrinted,
  untilReady,
} from './frameworks/programs.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../../..');
const project = await mkdtemp(join(tmpdir(), 'quorate-frameworks-'));
const KILLS = isNightly ? 40 : 2;

afterAll(() => rm(project, { recursive: true }));

interface Term {
  readonly token: number;
  readonly leader: RunningProcess;
  /** The times at which the leader logged that it holds the leadership. */
  readonly times: string[];
}

/** The instances of one example, running and ended, and what they have logged. */
class Instances {
  readonly all: RunningProcess[] = [];

  get running(): readonly RunningProcess[] {
    return this.all.filter((program) => program.exit() === undefined);
  }

  /** Every run of the schedule, oldest first. */
  get ticks(): readonly { readonly at: string; readonly runner: RunningProcess }[] {
    const of = (runner: RunningProcess) =>
      [...outputOf(runner).matchAll(/runs tick (\S+)\n/g)].map(([, at = '']) => ({ at, runner }));
    return this.all.flatMap(of).toSorted((a, b) => a.at.localeCompare(b.at));
  }

  /** Every term of every instance, by fencing token. */
  get terms(): readonly Term[] {
    const terms = new Map<string, Term>();
    for (const leader of this.all) {
      for (const [, token, time = ''] of outputOf(leader).matchAll(/leads in term (\d+) at (\S+)\n/g)) {
        const id = `${leader.logFile} ${token}`;
        if (!terms.has(id)) terms.set(id, { token: Number(token), leader, times: [] });
        terms.get(id)?.times.push(time);
      }
    }
    return [...terms.values()].toSorted((a, b) => a.token - b.token);
  }

  /** Waits until a running instance leads and another tick has run. Returns the two instances. */
  untilWorking(): Promise<readonly RunningProcess[]> {
    const before = this.ticks.length;
    return until('a leader and a tick', settleTimeoutMs, async () => {
      const [leader, runner] = [this.terms.at(-1)?.leader, this.ticks[before] && this.ticks.at(-1)?.runner];
      if (leader === undefined || runner === undefined) return undefined;
      return [leader, runner].every((program) => program.exit() === undefined) ? [leader, runner] : undefined;
    });
  }
}

describe.runIf(requirePeer('quorate'))('the package from `npm pack`', () => {
  const cluster = useMembers('quorate', 1);
  const endpoint = (): string => cluster().endpoints[0] ?? '';
  const write = (file: string, code = ''): Promise<void> =>
    writeFile(join(project, file), code.replaceAll('127.0.0.1:2379', endpoint()));
  const node = (file: string): Promise<{ readonly stdout: string; readonly stderr: string }> =>
    run(process.execPath, [file], { cwd: project, timeout: settleTimeoutMs });

  async function start({ onTestFinished }: TestContext, name: string, args: string[]): Promise<RunningProcess> {
    const program = await startProcess({
      command: process.execPath,
      args: [...args, name],
      logFile: join(project, `${name}.log`),
      env: { QUORATE_ENDPOINTS: endpoint(), PORT: '0' },
    });
    onTestFinished(() => program.signal('SIGKILL'));
    return program;
  }

  beforeAll(async () => {
    await unpackPackage(await pack(project), project);
    for (const name of ['@fastify', '@nestjs', '@types', 'express', 'express-rate-limit', 'fastify']) {
      await symlink(join(root, 'node_modules', name), join(project, 'node_modules', name));
    }
    // Most NestJS projects are CommonJS. The guide's program is an ES module.
    await copyFile(join(root, 'examples/nestjs-app.ts'), join(project, 'nestjs-app.cts'));
    await copyFile(join(root, 'examples/fastify-app.ts'), join(project, 'fastify-app.ts'));
    for (const guide of ['nestjs', 'fastify']) await write(`${guide}-guide.ts`, blocksOf(guide, 'frameworks')[0]);
    expect(await compile(project)).toBe('');
  }, 600_000);

  /** Kills an instance KILLS times, with SIGKILL and SIGTERM in turn, and then checks the logs. */
  async function runUnderKills(
    startOne: (number: number) => Promise<RunningProcess>,
    afterKill?: (instances: Instances) => Promise<void>,
  ): Promise<Instances> {
    const instances = new Instances();
    const random = seededRandom(firstSeed());
    const terminated: RunningProcess[] = [];
    for (let kills = 0; ; kills += 1) {
      // Only the nightly search replaces the killed instances, because a start costs a second of CPU time.
      while (instances[isNightly ? 'running' : 'all'].length < 3)
        instances.all.push(await startOne(instances.all.length));
      await Promise.all(instances.running.map((program) => untilPrinted(program, /has started/)));
      // The gate kills the leader. The nightly search also kills the instance that runs the ticks, at any moment.
      const victim = (await instances.untilWorking())[isNightly ? random.below(2) : 0];
      await afterKill?.(instances);
      if (kills === KILLS || victim === undefined) break;
      if (isNightly) await delay(random.below(1_000));
      victim.signal(kills % 2 === 0 ? 'SIGKILL' : 'SIGTERM');
      if (kills % 2 === 1) terminated.push(victim);
      await victim.exited;
    }
    terminated.push(...instances.running);
    // NestJS ends a graceful shutdown by raising the signal again.
    for (const { code, signal } of await Promise.all(terminated.map((program) => program.stop()))) {
      expect([0, 'SIGTERM']).toContain(code ?? signal);
    }
    const { all, ticks, terms } = instances;
    // No instance has ended by itself.
    expect(all).toHaveLength(isNightly ? 3 + KILLS : 3);
    expect(ticks.length).toBeGreaterThan(KILLS);
    expect(ticks.filter(({ at }, place) => at === ticks[place - 1]?.at)).toEqual([]);
    expect(terms.length).toBeGreaterThan(2);
    expect(new Set(terms.map(({ token }) => token)).size).toBe(terms.length);
    // All instances read the same clock, so the times are in order only if no two terms overlap.
    const times = terms.flatMap((term) => term.times);
    expect(times).toEqual(times.toSorted());
    if (isNightly) console.log(`${KILLS} kills, ${ticks.length} ticks, ${terms.length} terms`);
    return instances;
  }

  it.concurrent('repeats no cron tick and never has two leaders while NestJS instances are killed', {
    tags: 'expensive',
  }, async (context) => {
    await runUnderKills((number) => start(context, `nest-${number}`, [join(project, 'nestjs-app.cjs')]));
  });

  it.concurrent('repeats no cron tick and never has two leaders while Fastify instances are killed', {
    tags: 'expensive',
  }, async (context) => {
    const receipts = new Set<string>();
    const charge = async (program: RunningProcess): Promise<void> => {
      const [, url] = await untilPrinted(program, /has started on (\S+)\n/);
      await untilReady(`${url}`);
      const response = await fetch(`${url}/customers/ann/charges`, {
        method: 'POST',
        headers: { 'idempotency-key': 'k' },
      });
      expect(response.status).toBe(201);
      receipts.add(await response.text());
    };
    const { all } = await runUnderKills(
      (number) => start(context, `fastify-${number}`, [join(project, 'fastify-app.js')]),
      async ({ running }) => {
        await Promise.all(running.map(charge));
      },
    );
    expect(receipts.size).toBe(1);
    expect(all.flatMap((program) => outputOf(program).match(/charges: /g) ?? [])).toHaveLength(1);
  });

  it.each([0, 1])('runs example %i of the guide to rate limit stores', { tags: 'expensive' }, async (index) => {
    await write(`store-${index}.js`, blocksOf('rate-limit-stores', 'frameworks')[index]);
    expect(await node(`store-${index}.js`)).toEqual({ stdout: '99\n', stderr: '' });
  });

  it.each([
    ['nestjs', "{ quorate: { status: 'up', state: 'connected' } }\n"],
    ['fastify', '201 true\n'],
  ])('runs the example program of the %s guide with the expected output', async (guide, output) => {
    expect(await node(`${guide}-guide.js`)).toEqual({ stdout: expect.stringContaining(output), stderr: '' });
  });

  it('runs the Express program of the guide, which exits on SIGTERM', { tags: 'expensive' }, async (context) => {
    await write('express.js', blocksOf(OTHER_GUIDE, 'express')[0]);
    const program = await start(context, 'express', [join(project, 'express.js')]);
    const [, port] = await untilPrinted(program, /port (\d+)\n/);
    await untilReady(`http://127.0.0.1:${port}`);
    expect((await fetch(`http://127.0.0.1:${port}/live`)).status).toBe(200);
    const shipped = await fetch(`http://127.0.0.1:${port}/orders/17/ship`, { method: 'POST' });
    expect(await shipped.json()).toEqual({ token: expect.any(Number) });
    expect(await program.stop()).toEqual({ code: 0, signal: null });
  });

  it('keeps one client and one schedule when the Next.js modules of the guide are evaluated twice', {
    tags: 'expensive',
  }, async () => {
    for (const file of ['quorate.js', 'jobs.js']) await write(file, nextjsFiles().get(`lib/${file}`));
    const program = `
      process.env.NODE_ENV = 'development';
      const versions = [await import('./quorate.js?1'), await import('./quorate.js?2')];
      const [client, ...others] = new Set(versions.map((version) => version.getClient()));
      await (await import('./jobs.js?1')).startJobs();
      const replaced = globalThis.quorateJobs;
      const { stopJobs } = await import('./jobs.js?2');
      await globalThis.quorateJobs.schedules.trigger('cleanup');
      while ((await client.schedules.history('cleanup'))[0]?.state !== 'succeeded');
      console.log(others.length, replaced.state);
      await Promise.all([stopJobs(), client.close()]);`;
    await write('reloads.js', program);
    expect(await node('reloads.js')).toEqual({ stdout: 'cleaning up\n0 closed\n', stderr: '' });
  });

  describe('bundled by the esbuild commands of the guide', () => {
    const [esm = '', cjs = ''] = blocksOf(OTHER_GUIDE, 'mentions').map((command) => command.trim());
    const env = { PATH: `${join(root, 'node_modules/.bin')}${delimiter}${process.env['PATH']}` };
    const bundle = (command: string): Promise<unknown> => run('bash', ['-c', command], { cwd: project, env });
    const program = `
      import { connect } from 'quorate';
      connect('127.0.0.1:2379').then(async (client) => {
        await client.cron('bundled', { rule: '0 3 * * *', timezone: 'UTC' }, () => {});
        console.log(await client.mutex('bundled').run(() => 'locked'));
        await client.close();
      });`;
    beforeAll(() => write('app.js', program));

    it.each([
      ['mjs', esm],
      ['cjs', cjs],
    ])(
      'runs as app.%s, and contains no server, testing or framework code',
      { tags: 'expensive' },
      async (extension, command) => {
        await bundle(`${command} --metafile=meta.json`);
        expect(await node(`dist/app.${extension}`)).toEqual({ stdout: 'locked\n', stderr: '' });
        const { inputs }: Metafile = JSON.parse(await readFile(join(project, 'meta.json'), 'utf8'));
        const paths = Object.keys(inputs).flatMap((path) => path.split('node_modules/').slice(1).slice(-1));
        expect(paths).toContain('quorate/dist/client/index.js');
        const isForeign = (path: string): boolean =>
          /^quorate\/(?!dist\/(client|common|proto)\/)|^quorate\/dist\/client\/integrations\/|^(@nestjs|fastify)\//.test(
            path,
          );
        expect(paths.filter(isForeign)).toEqual([]);
      },
    );

    it.runIf(needsNightly())(
      "fails as an ES module without esbuild's --banner flag, with the error that the guide quotes",
      async () => {
        await bundle(esm.replace(/--banner.*/, ''));
        await expect(node('dist/app.mjs')).rejects.toThrow('Dynamic require of "process" is not supported');
      },
    );
  });
});
