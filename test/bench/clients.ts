/** The same key-value and lock operations on each system, through its usual Node.js library. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type * as Quorate from '@quorate/client';
import { Etcd3, EtcdLockFailedError } from 'etcd3';
import { Redis } from 'ioredis';
import type { BenchClient, Target } from './contender.js';
import { THIS_CHECKOUT } from './lineup.js';
import { openZooKeeper } from './zookeeper-client.js';

/** The clients of etcd and Redis cannot wait for a held lock, so they retry after this delay. */
const RETRY_MS = 5;
const LOCK_WAIT_MS = 60_000;
const CACHED_MS = 10_000;
const REDIS_RELEASE = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";

export async function openClient(target: Target): Promise<BenchClient> {
  return { quorate: openQuorate, etcd: openEtcd, zookeeper: openZooKeeper, redis: openRedis }[target.program](target);
}

async function openQuorate({ endpoint, tls, auth, checkout = THIS_CHECKOUT }: Target): Promise<BenchClient> {
  const { connect }: typeof Quorate = await import(pathToFileURL(join(checkout, 'dist/client/index.js')).href);
  const client = await connect(endpoint, { timeout: 30_000, ...(tls && { tls }), ...(auth && { auth }) });
  const cached = new Map<string, Quorate.Mutex>();
  const cachedMutex = (name: string): Quorate.Mutex => {
    const mutex = cached.get(name) ?? client.mutex(name, { keepFor: CACHED_MS });
    cached.set(name, mutex);
    return mutex;
  };
  return {
    kv: {
      put: (key, value) => client.kv.put(key, value),
      get: async (key) => (await client.kv.get(key))?.value,
      version: async (key) => (await client.kv.get(key))?.version ?? 0,
    },
    async lock(name, { ttlSeconds, isCached }) {
      const mutex = isCached ? cachedMutex(name) : client.mutex(name);
      const lock = await mutex.acquire({ ttl: ttlSeconds * 1_000, timeout: LOCK_WAIT_MS });
      return () => lock.release();
    },
    close: () => client.close(),
  };
}

function openEtcd({ endpoint }: Target): BenchClient {
  const client = new Etcd3({ hosts: endpoint });
  return {
    kv: {
      put: (key, value) => client.put(key).value(value).exec(),
      get: (key) => client.get(key).buffer(),
      version: async (key) => Number((await client.get(key).exec()).kvs[0]?.version),
    },
    async lock(name, { ttlSeconds }) {
      for (;;) {
        const lock = client.lock(name).ttl(ttlSeconds);
        try {
          await lock.acquire();
          return () => lock.release();
        } catch (error) {
          if (!(error instanceof EtcdLockFailedError)) throw error;
          await delay(RETRY_MS);
        }
      }
    },
    close: () => client.close(),
  };
}

function openRedis({ endpoint }: Target): BenchClient {
  const client = new Redis(`redis://${endpoint}`);
  return {
    async lock(name, { ttlSeconds }) {
      const owner = randomUUID();
      while ((await client.set(name, owner, 'PX', ttlSeconds * 1_000, 'NX')) === null) await delay(RETRY_MS);
      return async () => {
        if ((await client.eval(REDIS_RELEASE, 1, name, owner)) !== 1) throw new Error(`${name} was lost`);
      };
    },
    close: () => client.quit(),
  };
}
