/** Tests the withdrawal of a request for an expiring lock whose response was lost. */
import { expect, it, onTestFinished } from 'vitest';
import { extendLock } from '../../../../../client/index.ts';
import { testCluster } from '../../../../../testing/index.ts';

it.each([
  ['spares a lock that another process has extended', true],
  ['releases a lock that no process has extended', false],
])('the withdrawal of a timed-out request %s', async (_, isExtended) => {
  const cluster = await testCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const [first, retry] = [await cluster.connect('first'), await cluster.connect('retry')];
  await first.kv.put('opens the session', '');
  const options = { owner: 'checkout-17', duration: 300_000, timeout: 2_000 };
  cluster.dropNextReply(first, { isolateFor: 4_000 });
  const acquiring = cluster.advanceUntil(first.mutex('order').tryAcquire(options));
  await expect(acquiring).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
  expect((await retry.locks.query()).held).toHaveLength(1);
  if (isExtended) await extendLock(retry, 'order', options);
  await cluster.advance(10_000);
  expect((await retry.locks.query()).held).toHaveLength(isExtended ? 1 : 0);
});
