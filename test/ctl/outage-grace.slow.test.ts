/** Tests when the watchdog ends a command with `--outage-grace`. */
import { resolve } from 'node:path';
import { describe, it } from 'vitest';
import { isAlive } from '../../ctl/supervisor/process-session.js';
import type * as Supervisor from '../../ctl/supervisor/supervised-run.js';
import { serveMember } from '../server/rpc/served-member.js';
import { ctlMain, RunningCommand } from './running-command.js';

describe.concurrent('a command with an outage grace', { timeout: 90_000 }, () => {
  it('ends with the grace, even if the loss of its lock is not reported', async ({ expect }) => {
    // Only the build has the script of the watchdog.
    const { SupervisedRun }: typeof Supervisor = await import(resolve(ctlMain, '../supervisor/supervised-run.js'));
    const expiresAt = performance.now() + 4_000;
    const lock = {
      signal: new AbortController().signal,
      get remainingMs() {
        return Math.max(0, expiresAt - performance.now());
      },
    };
    const command = { command: 'sleep', args: ['30'], environment: {}, ttlMs: 4_000, outageGraceMs: 3_000 };
    expect(await new SupervisedRun(lock, command).end()).toEqual({ kind: 'lost' });
  });

  it('is killed without the grace after its holder has died', async ({ expect, onTestFinished }) => {
    const { url } = await serveMember({}, onTestFinished);
    const script = "trap '' TERM; echo $$; sleep 60";
    const flags = ['--endpoints', url, '--ttl', '6s', '--outage-grace', '5m'];
    const holder = new RunningCommand(['locks', 'run', 'job', ...flags, '--', 'sh', '-c', script]);
    await expect.poll(() => holder.output, { timeout: 30_000 }).toMatch(/^\d+\n$/);
    holder.signal('SIGKILL');
    await expect.poll(() => isAlive(Number(holder.output)), { timeout: 30_000 }).toBe(false);
  });
});
