/** Tests what the main thread knows about its leases, independently of the renewer thread. */
import { afterAll, describe, expect, it } from 'vitest';
import { Leases } from '../../../../client/api/lease.ts';
import type { Caller } from '../../../../client/calls/caller.ts';
import { systemClock } from '../../../../client/lib/clock.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { WorkerKeeper } from '../../../../client/calls/renewer/worker-keeper.ts';

describe('lease renewal in a worker thread', () => {
  const keeper = new WorkerKeeper(
    { addresses: ['127.0.0.1:1'], tls: undefined, auth: undefined, proxy: undefined, identity: {} },
    { fallbackMember: undefined },
    systemClock,
    silentLogger,
  );
  afterAll(() => keeper.close());

  it('makes lease.grant reject with LEASE_LOST if the request took longer than the TTL', async () => {
    const end = performance.now() + 30;
    const call = async (): Promise<unknown> => {
      while (performance.now() < end);
      return { id: 7n, ttlMs: 20, revision: 1 };
    };
    const leases = new Leases({
      caller: { call } as unknown as Caller,
      requests: undefined as never,
      random: { below: () => 0 },
      leaseKeeper: keeper,
      timeoutMs: 5_000,
      clock: systemClock,
      logger: silentLogger,
      state: () => 'connected',
      onLeaseEvent: () => undefined,
    });
    await expect(leases.grant({ ttl: 1_000 })).rejects.toMatchObject({ code: 'LEASE_LOST' });
  });
});
