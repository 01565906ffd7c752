import { expect, it } from 'vitest';
import { silentLogger } from '../../../server/lib/logger.js';
import { tellReady } from '../../../server/host/systemd.js';

it('without the command there is one warning, and without systemd nothing', async () => {
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  await tellReady({ PATH: '/nowhere' }, logger);
  expect(warnings).toEqual([]);
  await tellReady({ PATH: '/nowhere', NOTIFY_SOCKET: '/nowhere/notify' }, logger);
  expect(warnings).toEqual([expect.stringContaining('install systemd-notify, or set Type=exec')]);
});
