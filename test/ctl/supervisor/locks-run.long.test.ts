/**
 * `quoratectl locks run`: whatever happens to the holder, its command must be dead before another client gets the lock.
 * A grandchild of the command keeps writing the time to a file, and its last write is compared with the next
 * acquisition.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { shellWord } from '../../../common/format.ts';
import { FaultProxy } from '../../harness/fault-proxy.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { needs } from '../../harness/requirements.ts';
import { isNightly, runs } from '../../harness/seed.ts';
import { childrenOf, type CommandEnd, ctlMain, RunningCommand } from '../running-command.ts';

/** The trials cycle through these faults. */
const faults = ['stopped', 'killed', 'partitioned', 'watchdog killed', 'child killed'] as const;
type Fault = (typeof faults)[number];

const TRIALS = runs({ always: faults.length, nightly: 200 });
/** Long enough that late keepalives on a busy machine do not lose the lock. */
const TTL_MS = isNightly ? 3_000 : 6_000;
/** How long the test checks for writes after the next holder has acquired the lock. */
const QUIET_MS = 150;

const needsScript = (): boolean => needs('script from util-linux', spawnSync('script', ['--version']).status === 0);

describe.skipIf(!requirePeer('quorate'))('quoratectl locks run', { concurrent: !isNightly }, () => {
  // A partitioned client must not discover a direct address of the member.
  const cluster = useMembers('quorate', 1, ['--advertise-client-urls', 'http://127.0.0.1:1']);
  const folder = mkdtempSync(join(tmpdir(), 'quorate-locks-run-'));
  const run = (endpoint: string, ...args: readonly string[]): RunningCommand =>
    new RunningCommand(['locks', 'run', '--endpoints', endpoint, ...args]);
  const isWaitedFor = async (lock: string): Promise<boolean> => {
    const shown = new RunningCommand(['locks', 'show', lock, '-o', 'json', '--endpoints', endpoint]);
    await shown.ended;
    return JSON.parse(shown.output).waitingCount === 1;
  };
  let endpoint = '';
  let client: Client;

  beforeAll(async () => {
    [endpoint = ''] = cluster().endpoints;
    client = await connect(endpoint);
  });
  afterAll(async () => {
    await client.close();
    rmSync(folder, { recursive: true, force: true });
  });

  it('reports an unreachable cluster instead of a held lock if --wait ends during an outage', async ({ expect }) => {
    const proxy = await FaultProxy.start(endpoint);
    const holding = await client.mutex('away').acquire();
    const timeouts = ['--wait', '12s', '--timeout', '5s'];
    const waiting = run(proxy.endpoint, 'away', ...timeouts, '--if-held', 'skip', '--', 'true');
    try {
      await expect.poll(() => isWaitedFor('away')).toBe(true);
      await proxy.refuse();
      expect(await waiting.ended).toEqual({ code: 125, signal: null });
      expect(waiting.errors).toContain('no member could be reached');
    } finally {
      waiting.signal('SIGKILL');
      await holding.release();
      await proxy.stop();
    }
  });

  it('lets a command with --outage-grace finish after the TTL, and then reports the loss of its lock', async ({
    expect,
  }) => {
    const proxy = await FaultProxy.start(endpoint);
    const file = join(folder, 'grace');
    const script = `echo started; until [ -e ${shellWord(file)} ]; do sleep 0.1; done; echo finished`;
    const holder = run(
      proxy.endpoint,
      'grace',
      '--ttl',
      `${TTL_MS}ms`,
      '--outage-grace',
      '5m',
      '--',
      'sh',
      '-c',
      script,
    );
    try {
      await expect.poll(() => holder.output).toContain('started');
      await proxy.refuse();
      await client.mutex('grace').run(() => writeFileSync(file, ''));
      await expect.poll(() => holder.errors).toContain('waiting for the cluster to confirm');
      await proxy.listen();
      expect(await holder.ended).toEqual({ code: 123, signal: null });
      expect(holder.output).toContain('finished');
    } finally {
      holder.signal('SIGKILL');
      await proxy.stop();
    }
  });

  const trials = Array.from({ length: TRIALS }, (_, place) => {
    return [`trial ${place + 1}`, faults[place % faults.length] ?? 'killed'] as const;
  });

  it.for(trials)(
    'ends the command before the next client gets the lock when the holder fails (trial %s, fault: %s)',
    async ([name, fault], { expect }) => {
      const file = join(folder, name);
      const beats = (): readonly string[] => (existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : []);
      const proxy = await FaultProxy.start(endpoint);
      const worker = `while :; do echo $EPOCHREALTIME >> '${file}'; sleep 0.01; done`;
      // The command ignores SIGTERM.
      const script = `trap '' TERM; (${worker}) & wait; wait`;
      const holder = run(proxy.endpoint, name, '--ttl', `${TTL_MS}ms`, '--', 'bash', '-c', script);
      try {
        await expect.poll(() => beats().length, { interval: 20 }).toBeGreaterThan(3);
        const next = client.mutex(name).acquire({ ttl: 10_000 });
        await happens(fault, holder, proxy);
        const grant = await next;
        const grantedAt = Date.now() / 1_000;
        const last = Number(beats().at(-1));
        expect(last, `seconds between the last beat and the next holder`).toBeLessThan(grantedAt);
        const { length } = beats();
        await delay(QUIET_MS);
        expect(beats().length).toBe(length);
        await grant.release();
        holder.signal('SIGCONT');
        expect(await holder.ended).toEqual(endOf(fault));
      } finally {
        holder.signal('SIGKILL');
        await proxy.stop();
      }
    },
  );

  it('passes the fencing token to the command, and exits with the exit code of the command', async ({ expect }) => {
    const script = 'echo $QUORATE_LOCK $QUORATE_TOKEN $QUORATE_LEASE; exit 7';
    const first = run(endpoint, 'a lock', '--', 'sh', '-c', script);
    expect(await first.ended).toEqual({ code: 7, signal: null });
    const [, token] = /^a lock (\d+) [0-9a-f]{16}\n$/.exec(first.output) ?? [];
    expect(Number(token)).toBeGreaterThan(0);
    const second = run(endpoint, 'a lock', '--', 'sh', '-c', script);
    await second.ended;
    expect(Number(second.output.split(' ')[2])).toBeGreaterThan(Number(token));
  });

  it('forwards signals to the command, and waits for it to exit', async ({ expect }) => {
    const file = join(folder, 'signals');
    const script = `trap 'echo TERM >> ${file}; exit 3' TERM; trap 'echo HUP >> ${file}' HUP; echo ready >> ${file}; while :; do sleep 0.05; done`;
    const holder = run(endpoint, 'signalled', '--', 'bash', '-c', script);
    const readLog = (): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');
    await expect.poll(readLog).toBe('ready\n');
    holder.signal('SIGHUP');
    await expect.poll(readLog).toBe('ready\nHUP\n');
    holder.signal('SIGTERM');
    expect(await holder.ended).toEqual({ code: 3, signal: null });
    expect(readLog()).toBe('ready\nHUP\nTERM\n');
  });

  describe.for<[string, string[]]>([
    ['locks', []],
    ['cron', ['--rule', '* * * * * *', '--timezone', 'UTC']],
  ])('SIGHUP to quoratectl %s run', ([group, options]) => {
    const argsFor = (name: string, script: string): readonly string[] => [
      group,
      'run',
      `${name}-${group}`,
      '--endpoints',
      endpoint,
      ...options,
      '--',
      'sh',
      '-c',
      script,
    ];

    it('is forwarded to the command if there is no controlling terminal', async ({ expect }) => {
      const script = 'trap "echo got HUP >&2; exit" HUP; echo ready >&2; while :; do sleep 0.05; done';
      const holder = new RunningCommand(argsFor('reload', script), {}, 'ignore');
      await expect.poll(() => holder.errors).toContain('ready');
      holder.signal('SIGHUP');
      await expect.poll(() => holder.errors).toContain('HUP');
      expect(holder.errors).not.toContain('ignored');
      await expect.poll(() => holder.errors).toContain('got HUP');
      await holder.ended;
    });

    it.runIf(needsScript())('is ignored under nohup when the terminal closes', async ({ expect, onTestFinished }) => {
      const file = join(folder, `nohup-${group}`);
      const log = (): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');
      const script = 'trap "echo got TERM; exit" TERM; echo ready; while :; do sleep 0.05; done';
      const command = [process.execPath, ctlMain, ...argsFor('nohup', script)].map(shellWord).join(' ');
      // script(1) runs the line in a new pseudoterminal.
      const terminal = spawn('script', ['-qc', `exec nohup ${command} > ${shellWord(file)}`, '/dev/null'], {
        env: { PATH: process.env['PATH'], HOME: folder, QUORATE_TIMEOUT: '60s' },
      });
      onTestFinished(() => void terminal.kill());
      await expect.poll(log).toContain('ready');
      const [holder = NaN] = childrenOf(terminal.pid ?? NaN);
      terminal.kill('SIGKILL');
      try {
        await expect.poll(log).toContain('ignored SIGHUP');
      } finally {
        process.kill(holder, 'SIGTERM');
      }
      await expect.poll(log).toContain('got TERM');
    });
  });

  it('delivers SIGTERM to the command only once if all processes are signalled, as by systemd', async ({ expect }) => {
    const program = `let count = 0; setTimeout(() => {}, 60000);
      process.on('SIGTERM', () => count++ === 0 && setTimeout(() => process.exit(count), 1300));
      console.log('ready');`;
    const holder = run(endpoint, 'unit', '--', process.execPath, '-e', program);
    await expect.poll(() => holder.output).toBe('ready\n');
    const [watchdog = NaN] = holder.children();
    for (const pid of [...childrenOf(watchdog), watchdog, holder.pid]) process.kill(pid, 'SIGTERM');
    expect(await holder.ended).toEqual({ code: 1, signal: null });
  });

  it('releases the lock only after all child processes of the command have exited', async ({ expect }) => {
    const file = join(folder, 'left-behind');
    const script = `(trap 'sleep 0.3; echo ended >> ${file}; exit' TERM; echo begun >> ${file}; while :; do sleep 0.05; done) & sleep 0.5`;
    const holder = run(endpoint, 'left', '--', 'bash', '-c', script);
    await expect.poll(() => existsSync(file)).toBe(true);
    const grant = await client.mutex('left').acquire();
    expect(readFileSync(file, 'utf8')).toBe('begun\nended\n');
    await grant.release();
    expect(await holder.ended).toEqual({ code: 0, signal: null });
  });

  it('exits promptly on SIGINT while no member responds', async ({ expect }) => {
    const silent = createServer().listen(0, '127.0.0.1');
    await once(silent, 'listening');
    const waiting = run(`127.0.0.1:${(silent.address() as AddressInfo).port}`, 'any', '--', 'true');
    await expect.poll(() => waiting.errors).toContain('waiting for the lock');
    const signalledAt = performance.now();
    waiting.signal('SIGINT');
    expect(await waiting.ended).toEqual({ code: 130, signal: null });
    // Without the signal, the command would wait for a minute.
    expect(performance.now() - signalledAt).toBeLessThan(20_000);
    silent.close();
  });

  it('has distinct exit codes for a held lock and for a missing, unexecutable or killed command', async ({
    expect,
  }) => {
    const holding = await client.mutex('held').acquire();
    const exitCodeOf = async (...args: readonly string[]): Promise<number | null> =>
      (await run(endpoint, ...args).ended).code;
    expect(await exitCodeOf('held', '--no-wait', '--', 'true')).toBe(124);
    expect(await exitCodeOf('held', '--wait', '200ms', '--', 'true')).toBe(124);
    expect(await exitCodeOf('held', '--no-wait', '--if-held', 'skip', '--', 'false')).toBe(0);
    const waiting = run(endpoint, 'held', '--', 'true');
    await expect.poll(() => isWaitedFor('held')).toBe(true);
    await expect.poll(() => waiting.errors).toContain('quoratectl: waiting for the lock "held"\n');
    waiting.signal('SIGINT');
    expect(await waiting.ended).toEqual({ code: 130, signal: null });
    await holding.release();
    expect(await exitCodeOf('held', '--', 'no-such-command')).toBe(127);
    expect(await exitCodeOf('held', '--', '/etc/passwd')).toBe(126);
    expect(await exitCodeOf('held', '--', '/etc/passwd/command')).toBe(126);
    expect(await exitCodeOf('held', '--', 'sh', '-c', 'kill -9 $$')).toBe(137);
  });

  it('terminates the command when an operator force-releases the lock', async ({ expect }) => {
    const file = join(folder, 'forced');
    const holder = run(endpoint, 'forced', '--', 'sh', '-c', `touch ${file}; exec sleep 60`);
    await expect.poll(() => existsSync(file)).toBe(true);
    const shown = new RunningCommand(['locks', 'show', 'forced', '-o', 'raw', '--endpoints', endpoint]);
    await shown.ended;
    const forcing = new RunningCommand([
      'locks',
      'force',
      'forced',
      '--token',
      shown.output.trim(),
      '--endpoints',
      endpoint,
    ]);
    expect(await forcing.ended).toEqual({ code: 0, signal: null });
    expect(await holder.ended).toEqual({ code: 123, signal: null });
  });

  it('kills the command if its watchdog process dies right after spawning it', { concurrent: false }, async ({
    expect,
  }) => {
    const file = join(folder, 'unannounced');
    // With this many processes at once, some watchdogs are scheduled too late.
    const holders = Array.from({ length: 16 }, (_, place) => {
      const script = `kill -9 $PPID; while :; do echo ${place} >> '${file}'; sleep 0.01; done`;
      return run(endpoint, `unannounced ${place}`, '--', 'bash', '-c', script);
    });
    for (const { ended } of holders) expect(await ended).toEqual({ code: 125, signal: null });
    const beats = (): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');
    const before = beats();
    await delay(QUIET_MS);
    expect(beats()).toBe(before);
  });
});

async function happens(fault: Fault, holder: RunningCommand, proxy: FaultProxy): Promise<void> {
  const [watchdog = 0] = holder.children();
  switch (fault) {
    case 'stopped':
      return holder.signal('SIGSTOP');
    case 'killed':
      return holder.signal('SIGKILL');
    case 'partitioned':
      return proxy.refuse();
    case 'watchdog killed':
      process.kill(watchdog, 'SIGKILL');
      return;
    case 'child killed':
      // Kills the shell and leaves its grandchild running.
      for (const shell of childrenOf(watchdog)) process.kill(shell, 'SIGKILL');
  }
}

function endOf(fault: Fault): CommandEnd {
  switch (fault) {
    case 'stopped':
    case 'partitioned':
      return { code: 123, signal: null };
    case 'killed':
      return { code: null, signal: 'SIGKILL' };
    case 'watchdog killed':
      return { code: 125, signal: null };
    case 'child killed':
      return { code: 137, signal: null };
  }
}
