/** Tests the server as a process: start, stop, restart, startup errors, exit codes and durability. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { getPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { withCluster } from '../../harness/cluster.ts';
import {
  type MemberSpec,
  planMembers,
  quorateMain,
  requirePeer,
  startMember,
  untilServing,
} from '../../harness/etcd.ts';
import { mayRaisePriority } from '../../harness/priority.ts';
import type { ProcessExit, RunningProcess } from '../../harness/process.ts';
import { needs, needsLinux } from '../../harness/requirements.ts';
import { isNightly } from '../../harness/seed.ts';
import { measureLeaderShutdown } from './leader-loss.ts';
import { hasSubject, subject } from './subject.ts';

const electionTimeoutMs = 1_000;
const stopLimitMs = 5_000;
const testTimeoutMs = 60_000;
const run = promisify(execFile);

/** How each program exits on SIGTERM: etcd dies from the signal, and Quorate exits with code 0. */
const stopped: Readonly<Record<typeof subject, ProcessExit>> = {
  etcd: { code: null, signal: 'SIGTERM' },
  quorate: { code: 0, signal: null },
};

let root = '';
let started: RunningProcess[] = [];

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-process-'));
  started = [];
});

afterEach(async () => {
  await Promise.all(started.map((process) => process.stop()));
  await rm(root, { recursive: true });
});

async function planOne(folder = 'single'): Promise<MemberSpec> {
  const [spec] = await planMembers(1, join(root, folder));
  if (spec === undefined) throw new Error('one member was planned');
  return { ...spec, logFile: join(root, `${folder}.log`) };
}

async function start(spec: MemberSpec, extraArgs: readonly string[] = []): Promise<RunningProcess> {
  const process = await startMember(subject, spec, extraArgs);
  started.push(process);
  return process;
}

async function serve(spec: MemberSpec): Promise<RunningProcess> {
  const process = await start(spec);
  await untilServing(process, spec.endpoint);
  return process;
}

async function etcdctl(endpoint: string, ...args: readonly string[]): Promise<string> {
  return (await run('etcdctl', ['--endpoints', endpoint, ...args])).stdout;
}

describe.runIf(hasSubject() && requirePeer('etcdctl'))(`${subject}: one member`, () => {
  it('serves etcdctl and keeps its data over a restart', { timeout: testTimeoutMs }, async () => {
    const spec = await planOne();
    const first = await serve(spec);
    expect(await etcdctl(spec.endpoint, 'put', 'greeting', 'hello')).toBe('OK\n');
    expect(await etcdctl(spec.endpoint, 'get', 'greeting')).toBe('greeting\nhello\n');
    const signalMs = performance.now();
    expect(await first.stop()).toEqual(stopped[subject]);
    if (isNightly) expect(performance.now() - signalMs).toBeLessThan(stopLimitMs);

    await serve(spec);
    expect(await etcdctl(spec.endpoint, 'get', 'greeting')).toBe('greeting\nhello\n');
  });

  it.runIf(subject === 'quorate' && needsLinux() && needs('nice value 0', getPriority() === 0))(
    'gives its main thread a higher CPU priority than other processes and RocksDB threads, if the OS permits',
    { timeout: testTimeoutMs },
    async () => {
      const { pid } = await serve(await planOne());
      expect(getPriority(pid)).toBe(mayRaisePriority() ? -10 : 0);
      const threads = await readdir(`/proc/${pid}/task`);
      const named = await Promise.all(
        threads.map(async (thread) => [await readFile(`/proc/${pid}/task/${thread}/comm`, 'utf8'), thread] as const),
      );
      // V8's four worker threads have no distinctive name, but only they get this priority.
      const raised = threads.filter((thread) => getPriority(Number(thread)) === -4);
      if (mayRaisePriority()) expect(raised.length).toBeGreaterThanOrEqual(4);
      else expect(raised).toEqual([]);
      const merging = named.filter(([name]) => name.startsWith('rocksdb:'));
      expect(merging.length).toBeGreaterThan(0);
      const expected = mayRaisePriority() ? 0 : 3;
      await expect
        .poll(() => merging.map(([, thread]) => getPriority(Number(thread))))
        .toEqual(merging.map(() => expected));
    },
  );

  it('keeps an acknowledged write after SIGKILL', { timeout: testTimeoutMs }, async () => {
    const spec = await planOne();
    const first = await serve(spec);
    await etcdctl(spec.endpoint, 'put', 'greeting', 'hello');
    first.signal('SIGKILL');
    expect(await first.exited).toEqual({ code: null, signal: 'SIGKILL' });

    await serve(spec);
    expect(await etcdctl(spec.endpoint, 'get', 'greeting')).toBe('greeting\nhello\n');
  });

  it('keeps serving when the disk for its log output is full', { timeout: testTimeoutMs }, async () => {
    const spec = { ...(await planOne()), logFile: '/dev/full' };
    const member = await serve(spec);
    expect(await etcdctl(spec.endpoint, 'put', 'greeting', 'hello')).toBe('OK\n');
    expect(await member.stop()).toEqual(stopped[subject]);
  });
});

describe.runIf(hasSubject())(`${subject}: three members`, () => {
  it('recover their data after all are killed at once', { timeout: testTimeoutMs }, async () => {
    await withCluster({ program: subject }, async (cluster) => {
      const { leader } = await cluster.untilSettled();
      await leader.client.put('greeting', 'hello');
      for (const member of cluster.members) member.kill();
      await Promise.all(cluster.members.map((member) => member.exited()));
      await Promise.all(cluster.members.map((member) => member.start()));
      await cluster.untilSettled();
      for (const { client } of cluster.members) {
        expect((await client.range({ key: 'greeting' })).kvs).toMatchObject([{ value: 'hello', version: 1 }]);
      }
    });
  });

  it('keep accepting writes while the leader shuts down', { timeout: testTimeoutMs }, async () => {
    await withCluster({ program: subject }, async (cluster) => {
      const { exit, exitMs, longestGapMs } = await measureLeaderShutdown(cluster);
      console.log(
        `${subject}: the leader left in ${exitMs.toFixed(0)} ms; no writes for ${longestGapMs.toFixed(0)} ms`,
      );
      expect(exit).toEqual(stopped[subject]);
      if (isNightly) expect(exitMs).toBeLessThan(stopLimitMs);
      if (isNightly) expect(longestGapMs).toBeLessThan(electionTimeoutMs);
    });
  });
});

/** The exit codes that server/host/exit-codes.ts documents. */
const exitCodes = { badConfig: 2, dataDirLocked: 3, badDataDir: 4, cannotListen: 6 };

describe.runIf(subject === 'quorate' && hasSubject())('the server refuses to start with', () => {
  async function refusal(spec: MemberSpec, extraArgs: readonly string[] = []): Promise<{ code: unknown; log: string }> {
    const process = await start(spec, extraArgs);
    const { code } = await process.exited;
    return { code, log: await readFile(spec.logFile, 'utf8') };
  }

  it('a data directory that another process holds', { timeout: testTimeoutMs }, async () => {
    const holder = await planOne();
    const process = await serve(holder);
    const { code, log } = await refusal({ ...holder, logFile: join(root, 'second.log') });
    expect(code).toBe(exitCodes.dataDirLocked);
    expect(log).toContain(holder.dataDir);
    expect(log).toMatch(/another process|in use|locked/);
    await untilServing(process, holder.endpoint);
  });

  it('the data directory of a member with a different name', {
    timeout: testTimeoutMs,
  }, async () => {
    const spec = await planOne();
    await (await serve(spec)).stop();
    const token = ['--initial-cluster-token', 'another'];
    const process = await start(spec, token);
    await untilServing(process, spec.endpoint);
    await process.stop();
    const { code, log } = await refusal(spec, [...token, '--name', 'another']);
    expect(code).toBe(exitCodes.badDataDir);
    expect(log).toContain(spec.dataDir);
  });

  it('a port that is taken', { timeout: testTimeoutMs }, async () => {
    const holder = await planOne();
    await serve(holder);
    const second = await planOne('second');
    const { code, log } = await refusal({ ...second, endpoint: holder.endpoint });
    expect(code).toBe(exitCodes.cannotListen);
    expect(log).toContain(holder.endpoint.split(':')[1]);
  });

  it.each([
    ['an unknown flag', ['--snapshot-cuont', '5'], '--snapshot-cuont'],
    ['a value out of range', ['--heartbeat-interval', '0'], '--heartbeat-interval'],
    ['timers that do not fit together', ['--heartbeat-interval', '900'], 'election-timeout: 1000'],
  ])(
    'an invalid configuration (%s), and creates no data directory',
    { timeout: testTimeoutMs },
    async (_name, extraArgs, named) => {
      const spec = await planOne();
      const { code, log } = await refusal(spec, extraArgs);
      expect(code).toBe(exitCodes.badConfig);
      expect(log).toContain(named);
      expect(existsSync(spec.dataDir)).toBe(false);
    },
  );
});

describe.runIf(subject === 'quorate' && hasSubject())('quorate: informational flags', () => {
  it.each([
    ['--version', /^quorate \d+\.\d+\.\d+\n$/],
    ['--help', /--data-dir[^]*--initial-cluster/],
  ])('%s prints to stdout and exits with 0', { timeout: testTimeoutMs }, async (flag, text) => {
    const { stdout, stderr } = await run(process.execPath, [quorateMain, flag]);
    expect(stdout).toMatch(text);
    expect(stderr).toBe('');
  });
});
