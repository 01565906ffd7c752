import { describe, expect, it } from 'vitest';
import { errorOf, startWithClients } from '../../fixture.ts';

/** Longer than each test, so that no lock is freed by the expiry of its lease. */
const ttl = 600_000;

describe('while another lock keeps the shared lease alive, the client', () => {
  it('withdraws a waiter that timed out', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.mutex('kept').acquire({ ttl });
    await other.mutex('m').acquire();
    const waiting = client.mutex('m').acquire({ ttl, timeout: 500 });
    expect(await errorOf(cluster, waiting)).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await cluster.advance(1_000);
    expect((await other.locks.query()).pending).toEqual([]);
  });

  it('completes a release that timed out in an outage', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.mutex('kept').acquire({ ttl });
    const lock = await client.mutex('m').acquire({ ttl });
    cluster.isolate(client);
    await cluster.advance(10_000);
    expect(await errorOf(cluster, lock.release({ timeout: 500 }))).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await cluster.advance(1_000);
    cluster.heal();
    await cluster.advance(20_000);
    expect((await other.locks.query()).held).toMatchObject([{ name: 'kept' }]);
  });
});
