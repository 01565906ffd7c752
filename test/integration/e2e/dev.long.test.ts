/** Tests `quorate dev` of the bundled command, with real member processes. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { freePorts } from '../../harness/ports.ts';
import { startProcess } from '../../harness/process.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../../..');
const command = join(root, 'dist/server/quorate.cjs');
const READY = 'Quorate is ready';

async function tempFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-dev-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  return folder;
}

async function startDev(args: readonly string[], env: NodeJS.ProcessEnv = {}, launcher: readonly string[] = []) {
  const logFile = join(await tempFolder(), 'dev.log');
  const [program = '', ...rest] = [...launcher, process.execPath, command, 'dev', ...args];
  const dev = await startProcess({ command: program, args: rest, logFile, env });
  onTestFinished(async () => {
    await dev.stop();
  });
  const log = (): string => readFileSync(logFile, 'utf8');
  const pidOf = (name: string): number => Number(new RegExp(`^${name} \\| starting .* (\\d+)$`, 'm').exec(log())?.[1]);
  return { ...dev, log, pidOf };
}

/** A zombie counts as exited, because the first process of a container may never reap it. */
function isRunning(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
  } catch {
    return false;
  }
}

describe.skipIf(!requirePeer('quorate'))('quorate dev (a local development cluster)', () => {
  it('prints a working example program, keeps data in --data-dir, and exits cleanly on Ctrl-C', async () => {
    const [dataDir, port] = [await tempFolder(), await freePorts(4)];
    const first = await startDev(['--port', String(port), '--data-dir', dataDir], { ETCD_CERT_FILE: '/missing' });
    await expect.poll(first.log).toContain(READY);
    const program = /^ {2}import [\s\S]*close\(\);$/m.exec(first.log())?.[0] ?? '';
    // In the checkout, `quorate` resolves to the built package.
    const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', program], { cwd: root });
    expect(stdout).toBe('hello\n');
    const consoleUrl = /Console: +(\S+)/.exec(first.log())?.[1] ?? '';
    expect(await (await fetch(consoleUrl)).text()).toContain('<title>Quorate');
    first.signal('SIGINT');
    expect(await first.exited).toEqual({ code: 0, signal: null });
    expect(first.log()).toContain('ignoring ETCD_CERT_FILE');
    expect(first.log()).not.toMatch(/INFO|"level"/);

    const second = await startDev(['--port', String(port + 2), '--data-dir', dataDir]);
    await expect.poll(second.log).toContain(READY);
    const client = await connect(`127.0.0.1:${port + 2}`, { timeout: 60_000 });
    onTestFinished(() => client.close());
    expect((await client.kv.get('greeting'))?.text()).toBe('hello');
  });

  it('survives SIGKILL of its leader, and leaves no process or file when the command itself is killed', async () => {
    const TMPDIR = await tempFolder();
    const dev = await startDev(['--members', '3', '--port', String(await freePorts(6))], { TMPDIR });
    await expect.poll(dev.log).toContain(READY);
    const client = await connect(/Endpoints: +(\S+)/.exec(dev.log())?.[1] ?? '', { timeout: 60_000 });
    await client.kv.put('key', 'value');
    const lastLeader = (): string =>
      dev
        .log()
        .match(/^m\d(?= \| is the leader)/gm)
        ?.at(-1) ?? '';
    const leader = lastLeader();
    process.kill(dev.pidOf(leader), 'SIGKILL');
    await expect.poll(dev.log).toContain('ended: SIGKILL');
    await expect.poll(lastLeader).not.toBe(leader);
    expect((await client.kv.get('key'))?.text()).toBe('value');
    await client.close();

    const running = (): readonly number[] => ['m1', 'm2', 'm3'].map(dev.pidOf).filter(isRunning);
    expect(running()).toHaveLength(2);
    dev.signal('SIGKILL');
    await expect.poll(running).toEqual([]);
    expect(await readdir(TMPDIR)).toEqual([]);
  });

  it('stops when the shell in which npx runs it is terminated', async () => {
    const env = { npm_lifecycle_event: 'npx', npm_lifecycle_script: "'quorate'" };
    const shell = await startDev(['--port', String(await freePorts(2))], env, ['sh', '-c', '"$@"; exit', 'sh']);
    await expect.poll(shell.log).toContain('m1 | starting');
    shell.signal('SIGTERM');
    await expect.poll(shell.log).toContain('m1 | stopped');
  });

  it('stops all members if one fails before the bootstrap, with the exit code of that member', async () => {
    const dataDir = join(await tempFolder(), 'data');
    await mkdir(dataDir);
    await writeFile(join(dataDir, 'm2'), '');
    const dev = await startDev(['--members', '3', '--port', String(await freePorts(6)), '--data-dir', dataDir]);
    expect((await dev.exited).code).toBe(4);
    expect(dev.log()).toMatch(/^m2 \| .*is not a directory/m);
  });

  it('starts no member if a port is in use', async () => {
    const port = await freePorts(6);
    const other = createServer().listen(port + 5, '127.0.0.1');
    onTestFinished(() => void other.close());
    await once(other, 'listening');
    const dev = await startDev(['--members', '3', '--port', String(port)]);
    expect((await dev.exited).code).toBe(6);
    expect(dev.log()).toBe(`quorate dev: port ${port + 5} is in use: free it, or choose other ports with --port\n`);
  });

  it('lists the same flags in --help as its reference page', async () => {
    const { stdout } = await run(process.execPath, [command, 'dev', '--help']);
    const documented = readFileSync(join(root, 'docs/reference/dev.md'), 'utf8').match(/(?<=^\| `)--[a-z-]+/gm);
    expect(documented).toHaveLength(3);
    expect(stdout.match(/(?<=^ {2})--[a-z-]+/gm)).toEqual(documented);
  });
});
