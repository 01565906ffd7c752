/** The benchmark's operations on etcd, through `etcd3` and etcd's Lock service. */
import { setTimeout as delay } from 'node:timers/promises';
import { LockRequest, LockResponse } from '../../../proto/gen/etcd/lock.ts';
import { Etcd3, EtcdLockFailedError, type Lease } from 'etcd3';
import { RawClient } from '../../harness/raw-client.ts';
import { type BenchClient, LOCK_RETRY_MS, type Target, TTL_SECONDS } from './contender.ts';

export function openEtcd({ endpoint }: Target): BenchClient {
  const client = new Etcd3({ hosts: endpoint });
  const lockService = new RawClient(endpoint);
  const leases: Lease[] = [];
  let requests = 0;
  /** Waits in the server's queue and returns the lock's key. All locks with the same `slot` share one lease. */
  const lockOnServer = async (name: string, ttlSeconds: number, slot = 0): Promise<Buffer> => {
    const lease = (leases[slot] ??= client.lease(ttlSeconds));
    const request = LockRequest.encode({ name: Buffer.from(name), lease: BigInt(await lease.grant()) }).finish();
    const response = await lockService.call('/v3lockpb.Lock/Lock', request);
    if (!response.ok) throw new Error(response.text);
    return Buffer.from(LockResponse.decode(response.bytes).key);
  };
  const read = async (name: string, serializable = false): Promise<number> =>
    (await client.get(name).serializable(serializable).number()) ?? 0;
  const increment = async (name: string, serializable: boolean): Promise<void> => {
    const key = await lockOnServer(name, TTL_SECONDS);
    const write = client.put(name).value((await read(name, serializable)) + 1);
    const { succeeded } = await client.if(key, 'Create', '>', 0).then(write, client.delete().key(key)).commit();
    if (!succeeded) throw new Error(`${name} was lost`);
  };
  return {
    kv: {
      put: (key, value) => client.put(key).value(value).exec(),
      get: (key) => client.get(key).buffer(),
      version: async (key) => Number((await client.get(key).exec()).kvs[0]?.version),
    },
    counters: {
      read,
      increment: (name) => increment(name, false),
      // The member that granted the lock has applied the previous holder's write, so its local state is current.
      incrementWithFastestRead: (name) => increment(name, true),
    },
    async lock(name, { ttlSeconds, usesLockService = false }) {
      if (usesLockService) {
        const key = await lockOnServer(name, ttlSeconds);
        return () => client.delete().key(key).exec();
      }
      for (;;) {
        const lock = client.lock(name).ttl(ttlSeconds);
        try {
          await lock.acquire();
          return () => lock.release();
        } catch (error) {
          if (!(error instanceof EtcdLockFailedError)) throw error;
          await delay(LOCK_RETRY_MS);
        }
      }
    },
    async request(name, waitForRelease) {
      // The lease determines the lock's key. With a single lease, a pending delete could remove the next lock.
      const key = await lockOnServer(name, TTL_SECONDS, requests++ % 2);
      const released = client.delete().key(key).exec();
      if (waitForRelease) await released;
    },
    async close() {
      for (const lease of leases) await lease.revoke();
      lockService.close();
      client.close();
    },
  };
}
