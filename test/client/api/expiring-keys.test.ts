import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { Requests } from '../../../client/api/requests.ts';
import { ExpiringWrites } from '../../../client/calls/expiring-writes.ts';
import { type Client, isLockLost, type LeaseId, leaseId, put, QuorateError } from '../../../client/index.ts';
import { systemRandom } from '../../../client/lib/random.ts';
import { VirtualClock } from '../../server/node/virtual-clock.ts';
import { asEtcd } from '../etcd-transport.ts';
import { errorOf, startWithClients } from '../fixture.ts';
import { connectCustom } from '../fixture-internals.ts';

/** Sends a put with a TTL to a server that rejects it with LEASE_NOT_FOUND. */
function putOnMissingLease(hasLaterWrite: boolean, detailOf: (lease: LeaseId) => string, timeToLive?: () => unknown) {
  let lease: LeaseId;
  const caller = {
    writes: { begun: 0 },
    async call({ kind }: { kind: string }) {
      if (kind !== 'put') return kind === 'leaseTimeToLive' ? timeToLive?.() : undefined;
      caller.writes.begun += 1;
      await Promise.resolve();
      if (hasLaterWrite) caller.writes.begun += 1;
      throw new QuorateError('LEASE_NOT_FOUND', { detail: detailOf(lease) });
    },
  };
  const deps = { clock: new VirtualClock(), random: systemRandom, timeoutMs: 1_000, isExactlyOnce: () => false };
  return new ExpiringWrites({ ...deps, caller: caller as never }).call((leaseFor) => {
    lease = leaseFor(60_000);
    return new Requests(undefined).put('k', '', { lease });
  }, {});
}

describe('writing a key with the `ttl` option', () => {
  const writes: Record<string, (client: Client, ttl: number) => Promise<unknown>> = {
    put: (client, ttl) => client.kv.put('k', '1', { ttl }),
    txn: (client, ttl) =>
      client
        .txn()
        .then(put('k', '1', { ttl }))
        .commit(),
    compareAndSwap: (client, ttl) => client.kv.compareAndSwap('k', 'absent', '1', { ttl }),
    update: (client, ttl) => client.kv.update('k', () => '1', { ttl }),
    keyspace: (client, ttl) => client.keyspace('', { value: z.number() }).put('k', 1, { ttl }),
    add: (client, ttl) => client.kv.add('k', 1, { ttl }),
  };

  it.each(
    Object.keys(writes).flatMap(
      (name) =>
        [
          [name, 'Quorate'],
          [name, 'etcd'],
        ] as const,
    ),
  )(
    'keeps the key for its TTL and at most 2 s longer, even after the client closes (%s on %s)',
    async (name, server) => {
      const { cluster, other } = await startWithClients();
      const client = await connectCustom(cluster, 'writer', {
        namespace: 'app/',
        ...(server === 'etcd' && { wrapTransport: asEtcd }),
      });
      const calledAt = cluster.now;
      await cluster.advanceUntil(writes[name]?.(client, 2_500) ?? expect.unreachable());
      await cluster.advanceUntil(client.close());
      await cluster.advance(calledAt + 2_500 - cluster.now);
      expect(await other.kv.count('k')).toBe(1);
      await cluster.advance(2_000);
      expect(await other.kv.count('k')).toBe(0);
    },
  );

  it('shares one lease among up to 2,000 keys that expire at about the same time', async () => {
    const { client } = await startWithClients();
    await Promise.all(
      Array.from({ length: 2_500 }, (_, key) => client.kv.put(`k/${key}`, '', { ttl: 86_400_000 + key })),
    );
    const { entries } = await client.kv.list({ prefix: 'k/' });
    expect(new Set(entries.map(({ lease }) => lease)).size).toBe(2);
  });

  it('reuses the lease after PERMISSION_DENIED, instead of granting one lease per denied write', async () => {
    const kinds: string[] = [];
    const call = async ({ kind }: { kind: string }): Promise<never> => {
      kinds.push(kind);
      if (kind === 'leaseGrant') return undefined as never;
      throw new QuorateError('PERMISSION_DENIED');
    };
    const caller = {
      call,
      writes: { begun: 0, unknownOutcomes: 0, settled: () => undefined },
      close: async () => undefined,
    };
    const writes = new ExpiringWrites({
      caller,
      clock: new VirtualClock(),
      random: systemRandom,
      timeoutMs: 5_000,
      isExactlyOnce: () => true,
    });
    for (const _ of [1, 2]) {
      const denied = writes.call((leaseFor) => new Requests(undefined).put('k', '', { lease: leaseFor(60_000) }), {});
      await expect(denied).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    }
    expect(kinds).toEqual(['leaseGrant', 'put', 'put']);
  });

  it('is not overtaken by a later write while it waits for its lease to be granted', async () => {
    const { client } = await startWithClients();
    await Promise.all([client.kv.put('k', 'first', { ttl: 5_000 }), client.kv.put('k', 'second')]);
    expect((await client.kv.get('k'))?.text()).toBe('second');
  });

  it.each(['Quorate', 'etcd'])(
    'replaces a revoked lease and retries, unless a later write exists (%s)',
    async (server) => {
      const { cluster, other } = await startWithClients();
      const client = await connectCustom(cluster, 'writer', {
        namespace: 'app/',
        ...(server === 'etcd' && { wrapTransport: asEtcd }),
      });
      const revoke = async (): Promise<void> =>
        other.lease.revoke((await other.kv.get('k'))?.lease ?? expect.unreachable());
      await cluster.advanceUntil(client.kv.put('k', '1', { ttl: 3_600_000 }));
      await revoke();
      await cluster.advanceUntil(client.kv.put('k', '2', { ttl: 3_600_000 }));
      await revoke();
      const both = [client.kv.put('k', '3', { ttl: 3_600_000 }), client.kv.put('k', '4')];
      const [first] = await cluster.advanceUntil(Promise.allSettled(both));
      expect(first).toMatchObject({ reason: { code: 'LEASE_NOT_FOUND', outcome: 'notApplied', retryable: true } });
      expect((await other.kv.get('k'))?.text()).toBe('4');
    },
  );

  it('does not report a lost lock if only the shared lease of expiring keys has ended', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.kv.put('k', '1', { ttl: 3_600_000 });
    await other.lease.revoke((await other.kv.get('k'))?.lease ?? expect.unreachable());
    const write = () => Promise.all([client.kv.put('k', '2', { ttl: 3_600_000 }), client.kv.put('k', '3')]);
    const error = await errorOf(cluster, client.locks.request('m', write));
    expect(error).toMatchObject({ code: 'LEASE_NOT_FOUND' });
    expect(isLockLost(error)).toBe(false);
  });

  describe.each([true, false])(
    'if the server does not name the missing lease, like etcd (later write: %s)',
    (hasLaterWrite) => {
      it.each([
        ['has ended', false, async () => ({ remainingMs: undefined })],
        ['exists', true, async () => ({ remainingMs: 0 })],
        ['cannot be checked', false, () => Promise.reject(new QuorateError('TIMEOUT'))],
      ])('and the shared lease %s, isLockLost returns %s', async (_, isLost, timeToLive) => {
        const write = putOnMissingLease(hasLaterWrite, () => '', timeToLive);
        await expect(write).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND', retryable: hasLaterWrite && !isLost });
        expect(await write.catch(isLockLost)).toBe(isLost);
      });
    },
  );

  it("reports a loss if the application's own lease in the same transaction has ended", async () => {
    const { cluster, client } = await startWithClients();
    const { id } = await client.lease.grant({ ttl: 60_000 });
    await client.lease.revoke(id);
    const error = await errorOf(
      cluster,
      client
        .txn()
        .then(put('a', '', { ttl: 60_000 }), put('b', '', { lease: id }))
        .commit(),
    );
    expect(error).toMatchObject({ code: 'LEASE_NOT_FOUND' });
    expect(isLockLost(error)).toBe(true);
  });

  it('starts a new TTL each time the same transaction object is committed', async () => {
    const { cluster, client } = await startWithClients();
    const txn = client.txn().then(put('k', '', { ttl: 2_000 }));
    await txn.commit();
    await cluster.advance(10_000);
    await txn.commit();
    await cluster.advance(1_900);
    expect(await client.kv.count('k')).toBe(1);
  });

  it('sets an expiry time that later kv.update and kv.add calls do not change', async () => {
    const { cluster, client } = await startWithClients();
    await client.kv.put('k', '1', { ttl: 2_000 });
    expect(await client.kv.update('k', () => '2')).toMatchObject({ isWritten: true, value: '2' });
    await client.kv.add('k', 1, { ttl: 60_000 });
    await cluster.advance(4_000);
    expect(await client.kv.count('k')).toBe(0);
  });

  it.each([
    { ttl: 0 },
    { ttl: NaN },
    { ttl: Infinity },
    { ttl: '5' as never },
    { ttl: 5, keepLease: true },
    { ttl: 5, lease: leaseId('0000000000000001') },
  ])('rejects the invalid options %o without sending a request', async (options) => {
    const { cluster, client } = await startWithClients();
    const { sent } = client.stats();
    for (const call of [client.kv.put('k', '', options), client.kv.update('k', () => '', options)].map((one) =>
      errorOf(cluster, one),
    )) {
      expect(await call).toMatchObject({ code: 'INVALID_ARGUMENT' });
    }
    expect(client.stats().sent).toBe(sent);
  });
});
