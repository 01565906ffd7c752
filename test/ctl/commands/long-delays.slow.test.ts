/** Node.js replaces a timer delay above 2^31 - 1 ms, about 25 days, with 1 ms. */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { serveMember } from '../../server/rpc/served-member.ts';
import { runCtl } from '../fake-host.ts';

it.each(['leases keep-alive LEASE', 'top --interval 1000h', 'status --watch 1000h'])(
  'quoratectl %s waits longer than one timer can',
  async (command) => {
    const member = await serveMember();
    const warnings: string[] = [];
    const onWarning = ({ name }: Error): void => void warnings.push(name);
    process.on('warning', onWarning);
    onTestFinished(async () => {
      process.off('warning', onWarning);
      await member.close();
    });
    const environment = { QUORATE_ENDPOINTS: `127.0.0.1:${member.port}` };
    const granted = await runCtl(['leases', 'grant', `${365 * 86_400}`], { environment });
    const args = command.replace('LEASE', /[\da-f]{16}/.exec(granted.output)?.[0] ?? '').split(' ');
    const { code } = await runCtl(args, { environment, interrupt: delay(500) });
    expect(warnings).not.toContain('TimeoutOverflowWarning');
    expect(code).toBe(130);
  },
);
