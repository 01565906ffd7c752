import { expect, it } from 'vitest';
import { silentLogger } from '../../../server/lib/logger.ts';
import { notifyReady } from '../../../server/host/systemd.ts';

it('the systemd readiness notification warns if systemd-notify is missing, and is skipped outside systemd', async () => {
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  await notifyReady({ PATH: '/nowhere' }, logger);
  expect(warnings).toEqual([]);
  await notifyReady({ PATH: '/nowhere', NOTIFY_SOCKET: '/nowhere/notify' }, logger);
  expect(warnings).toEqual([expect.stringContaining('install systemd-notify, or set Type=exec')]);
});
