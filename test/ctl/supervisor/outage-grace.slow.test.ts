/** Tests when the watchdog ends a command with `--outage-grace`. */
import { describe, it } from 'vitest';
import { isAlive } from '../../../ctl/supervisor/process-session.ts';
import { SupervisedRun } from '../../../ctl/supervisor/supervised-run.ts';
import { serveMember } from '../../server/rpc/served-member.ts';
import { RunningCommand } from '../running-command.ts';

describe.concurrent('a command with an outage grace', { timeout: 90_000 }, () => {
  it('ends with the grace, even if the loss of its lock is not reported', { tags: 'expensive' }, async ({ expect }) => {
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
