/** An application's tests may stub public methods, to simulate a taken lock or a failure. */
import { expect, it } from 'vitest';
import { startWithClients } from '../../fixture.ts';

it.each(['mutex', 'semaphore'])('run and tryRun of a %s call its acquire and tryAcquire', async (kind) => {
  const { client } = await startWithClients();
  const lock = kind === 'mutex' ? client.mutex('x') : client.semaphore('x', { permits: 2 });
  lock.acquire = () => Promise.reject(new Error('stubbed'));
  lock.tryAcquire = () => Promise.resolve(null);
  for (const options of [{}, { lockDelay: 1_000 }]) {
    await expect(lock.run(() => 1, options)).rejects.toThrow('stubbed');
    expect(await lock.tryRun(() => 1, options)).toEqual({ acquired: false });
  }
});

it('a lock and a worker get their leases from lease.grant', async () => {
  const { client } = await startWithClients();
  client.lease.grant = ({ ttl, outageGrace }) => Promise.reject(new Error(`stubbed ${ttl} ${outageGrace}`));
  const options = { ttl: 7_000, outageGrace: 9_000 };
  await expect(client.mutex('x').acquire(options)).rejects.toThrow('stubbed 7000 9000');
  await expect(client.queue('q').process(() => 1, options)).rejects.toThrow('stubbed 7000 9000');
});
