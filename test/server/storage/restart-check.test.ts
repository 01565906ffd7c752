import { expect, it, vi } from 'vitest';
import { silentLogger } from '../../../server/lib/logger.ts';
import { storePathsIn } from '../../../server/storage/data-dir/disk-store.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { KeptIdentityFile } from '../../../server/storage/data-dir/kept-identity.ts';
import { RestartCheck } from '../../../server/storage/restart-check.ts';
import { TestClock } from '../../../server/testing/test-clock.ts';

it('RestartCheck warns once if it cannot read the files three times in a row', async () => {
  const clock = new TestClock();
  const warn = vi.fn<(message: string) => void>();
  const check = new RestartCheck({
    store: { findDamage: () => Promise.reject(new Error('EACCES')), repairLog: async () => undefined },
    engineFiles: { hasLostLock: false, repair: async () => [] },
    identityFile: new KeptIdentityFile(new MemoryIdentityFile()),
    paths: { configured: 'data', isRelative: true, resolved: 'data', store: storePathsIn('data') },
    clock,
    logger: { ...silentLogger, warn },
  });
  check.start();
  await clock.advance(12_000);
  expect(warn).not.toHaveBeenCalled();
  await clock.advance(60_000);
  await check.stop();
  expect(warn.mock.calls).toEqual([['cannot check the files for the next start', { error: new Error('EACCES') }]]);
  expect(check.problem).toBeUndefined();
});
