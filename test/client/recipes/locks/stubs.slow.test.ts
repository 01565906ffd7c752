/** An application's tests may stub `acquire` and `tryAcquire`, to simulate a lock that is taken. */
import { expect, it } from 'vitest';
import { startWithClients } from '../../fixture.js';

it.each(['mutex', 'semaphore'])('run and tryRun of a %s call its acquire and tryAcquire', async (kind) => {
  const { client } = await startWithClients();
  const lock = kind === 'mutex' ? client.mutex('x') : client.semaphore('x', { permits: 2 });
  lock.acquire = () => Promise.reject(new Error('stubbed'));
  lock.tryAcquire = () => Promise.resolve(null);
  await expect(lock.run(() => 1)).rejects.toThrow('stubbed');
  expect(await lock.tryRun(() => 1)).toEqual({ acquired: false });
});
