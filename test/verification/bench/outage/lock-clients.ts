/** The locks of Quorate's SDK, `etcd3` and `node-zookeeper-client`, all with the same TTL. */
import type { AcquireOptions, Client } from 'quorate';
import { Etcd3, type Lease } from 'etcd3';
import zookeeper, { type Stat } from 'node-zookeeper-client';
import { TTL_SECONDS } from '../contender.ts';
import { NO_CIRCUIT_BREAKER } from '../fleet/instances.ts';
import { call, connect } from '../zookeeper-client.ts';
import type { LockClient } from './locks.ts';

/** The default backoff of grpc-js grows to 120 s. */
const RECONNECT_MS_MAX = 500;

export function quorateLocks(client: Client, options: AcquireOptions): LockClient {
  return {
    async acquire(name) {
      const lock = await client.mutex(name).acquire(options);
      return {
        isLost: () => lock.state === 'lost',
        confirm: async () => (await client.txn().require(lock).commit()).ok,
        release: () => lock.release(),
      };
    },
    close: () => client.close({ timeout: 0 }),
  };
}

export function etcdLocks(endpoints: readonly string[]): LockClient {
  const client = new Etcd3({
    hosts: `ipv4:${endpoints.join()}`,
    faultHandling: { host: () => NO_CIRCUIT_BREAKER },
    grpcOptions: { 'grpc.max_reconnect_backoff_ms': RECONNECT_MS_MAX },
  });
  let current: Lease | undefined;
  return {
    // These are the requests of `client.lock`, which does not report the loss of its lease.
    async acquire(name) {
      if (current === undefined || current.revoked()) current = client.lease(TTL_SECONDS);
      const lease = current;
      const id = await lease.grant();
      const { succeeded } = await client
        .if(name, 'Create', '==', 0)
        .then(client.put(name).value(id).lease(id))
        .commit();
      if (!succeeded) throw new Error(`${name} is held`);
      return {
        isLost: () => lease.revoked(),
        confirm: async () => (await client.get(name).string()) === id,
        release: () => lease.revoke(),
      };
    },
    close() {
      current?.release();
      client.close();
    },
  };
}

export async function zooKeeperLocks(endpoints: readonly string[]): Promise<LockClient> {
  let isExpired = false;
  const open = async (): Promise<zookeeper.Client> => {
    const opened = await connect(endpoints.join(), { sessionTimeout: TTL_SECONDS * 1_000 });
    isExpired = false;
    return opened.once('expired', () => (isExpired = true));
  };
  let client = await open();
  return {
    async acquire(name) {
      if (isExpired) client = await open();
      // The library never completes a request that it has queued for a session that then expires.
      if (client.getState() !== zookeeper.State.SYNC_CONNECTED) throw new Error('not connected');
      const path = await call<string>((done) => client.create(`/${name}`, zookeeper.CreateMode.EPHEMERAL, done));
      return {
        isLost: () => isExpired,
        async confirm() {
          const reader = await connect(endpoints.join());
          const stat = await call<Stat | null>((done) => reader.exists(path, done)).finally(() => reader.close());
          return stat !== null && client.getSessionId().equals(stat.ephemeralOwner);
        },
        release: () => call<void>((done) => client.remove(path, done)),
      };
    },
    close: () => client.close(),
  };
}
