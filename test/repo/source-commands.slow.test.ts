/** Runs both commands with plain `node`, in a copy of the source that has no build. */
import { execFile } from 'node:child_process';
import { cp, mkdtemp, readdir, readFile, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { freePorts } from '../harness/ports.ts';
import { type RunningProcess, startProcess } from '../harness/process.ts';
import { needsLinux } from '../harness/requirements.ts';

const root = resolve(import.meta.dirname, '../..');

describe('the commands without a build', () => {
  let copy: string;
  let endpoint: string;
  let member: RunningProcess;

  async function startMember(name: string, port: number, env: NodeJS.ProcessEnv = {}): Promise<RunningProcess> {
    const urls = [`--listen-client-urls=http://127.0.0.1:${port}`, `--listen-peer-urls=http://127.0.0.1:${port + 1}`];
    const args = [join(copy, 'server/quorate.cts'), `--data-dir=${join(copy, name)}`, ...urls];
    return startProcess({ command: process.execPath, args, env, logFile: join(copy, `${name}.log`) });
  }

  const logOf = ({ logFile }: RunningProcess) => readFile(logFile, 'utf8');
  const untilReady = (started: RunningProcess) =>
    vi.waitFor(async () => expect(await logOf(started)).toContain('leader known'), 100_000);
  const threadsOf = async ({ pid }: RunningProcess) => (await readdir(`/proc/${pid}/task`)).length;

  async function quoratectl(...args: string[]): Promise<string> {
    const env = { PATH: process.env.PATH, XDG_CONFIG_HOME: copy, QUORATE_ENDPOINTS: endpoint };
    return (await promisify(execFile)(process.execPath, ['ctl/main.ts', ...args], { cwd: copy, env })).stdout;
  }

  beforeAll(async () => {
    copy = await mkdtemp(join(tmpdir(), 'quorate-source-'));
    const filter = (path: string) => path !== join(root, 'client/dist');
    for (const path of ['package.json', 'proto', 'common', 'server', 'client', 'ctl'])
      await cp(join(root, path), join(copy, path), { recursive: true, filter });
    await symlink(join(root, 'node_modules'), join(copy, 'node_modules'));
    const port = await freePorts(2);
    endpoint = `127.0.0.1:${port}`;
    member = await startMember('member', port);
    await untilReady(member);
  });
  afterAll(async () => {
    await member?.stop();
    await rm(copy, { recursive: true, force: true });
  });

  it('run a command under a lock, with the renewer thread and the watchdog process', async () => {
    expect(await quoratectl('locks', 'run', 'deploy', '--', 'echo', 'locked')).toBe('locked\n');
  });

  it('save a backup in the worker thread, and restore it with the server beside quoratectl', {
    tags: 'expensive',
  }, async () => {
    await quoratectl('put', 'key', 'value');
    await quoratectl('backup', 'save', 'backup.db');
    expect(await logOf(member)).not.toContain('cannot start the backup worker');
    await quoratectl('backup', 'restore', 'backup.db', '--data-dir', 'restored');
    expect(await readdir(join(copy, 'restored'))).toContain('identity.json');
  });

  it.runIf(needsLinux())(
    'size the thread pool before libuv starts its default of four threads',
    { tags: 'expensive' },
    async () => {
      const small = await startMember('small', await freePorts(2), { UV_THREADPOOL_SIZE: '4' });
      onTestFinished(() => small.signal('SIGKILL'));
      await untilReady(small);
      // The pools differ by 12 threads. The margin is for the engine's threads, which start on demand.
      expect((await threadsOf(member)) - (await threadsOf(small))).toBeGreaterThan(8);
    },
  );
});
