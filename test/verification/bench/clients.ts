/** The same key-value and lock operations on each system, through its usual Node.js library. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type * as Quorate from 'quorate';
import { Redis } from 'ioredis';
import { MemberClient } from '../../harness/cluster-client.ts';
import { type BenchClient, LOCK_RETRY_MS, type Target, TTL_SECONDS, type Writer } from './contender.ts';
import { openEtcd } from './etcd-client.ts';
import { THIS_CHECKOUT } from './lineup.ts';
import { openZooKeeper, openZooKeeperWriter } from './zookeeper-client.ts';

const LOCK_WAIT_MS = 60_000;
const CACHED_MS = 10_000;
export const REDIS_RELEASE = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";

export async function openClient(target: Target): Promise<BenchClient> {
  return { quorate: openQuorate, etcd: openEtcd, zookeeper: openZooKeeper, redis: openRedis }[target.program](target);
}

/** Connects to one server. Quorate and etcd get the same gRPC client, which never retries. */
export async function openWriter(target: Target): Promise<Writer> {
  if (target.program === 'zookeeper') return openZooKeeperWriter(target);
  const client = new MemberClient(target.endpoint);
  return { write: () => client.put('probe', 'v'), close: () => client.close() };
}

/** Connects Quorate's SDK with its default timeouts and retries. */
export async function openSdkWriter(target: Target, endpoints: readonly string[]): Promise<Writer> {
  const client = await (await importSdk(target)).connect(endpoints);
  return { write: () => client.kv.put('probe', 'v'), close: () => client.close() };
}

export function importSdk({ checkout = THIS_CHECKOUT }: Pick<Target, 'checkout'>): Promise<typeof Quorate> {
  return import(pathToFileURL(join(checkout, 'dist/client/index.js')).href);
}

async function openQuorate(target: Target): Promise<BenchClient> {
  const { endpoint, tls, auth } = target;
  const { connect, put } = await importSdk(target);
  const client = await connect(endpoint, { timeout: 30_000, ...(tls && { tls }), ...(auth && { auth }) });
  const cached = new Map<string, Quorate.Mutex>();
  const cachedMutex = (name: string): Quorate.Mutex => {
    const mutex = cached.get(name) ?? client.mutex(name, { keepFor: CACHED_MS });
    cached.set(name, mutex);
    return mutex;
  };
  const read = async (name: string): Promise<number> => Number((await client.kv.get(name))?.text() ?? 0);
  const lockOptions = { ttl: TTL_SECONDS * 1_000, timeout: LOCK_WAIT_MS };
  return {
    kv: {
      put: (key, value) => client.kv.put(key, value),
      get: async (key) => (await client.kv.get(key))?.value,
      version: async (key) => (await client.kv.get(key))?.version ?? 0,
    },
    counters: {
      read,
      async increment(name, releasesSeparately) {
        const lock = await client.mutex(name).acquire(lockOptions);
        const write = put(name, String((await read(name)) + 1));
        const ops = releasesSeparately ? [write] : [write, lock.releaseOp()];
        await client
          .txn()
          .require(lock)
          .then(...ops)
          .commit();
        if (releasesSeparately) await lock.release();
      },
      async incrementWithFastestRead(name) {
        const mutex = client.mutex(name);
        const options = { ...lockOptions, read: [name] };
        await mutex.run(async (lock) => {
          const count = Number(lock.entry(name)?.text() ?? 0);
          await client
            .txn()
            .require(lock)
            .then(put(name, String(count + 1)), lock.releaseOp())
            .commit();
        }, options);
      },
    },
    async lock(name, { ttlSeconds, isCached = false, releaseOnDisconnect = false }) {
      const mutex = isCached ? cachedMutex(name) : client.mutex(name);
      const options = { ttl: ttlSeconds * 1_000, timeout: LOCK_WAIT_MS };
      const lock = await mutex.acquire(releaseOnDisconnect ? { ...options, releaseOnDisconnect } : options);
      return () => lock.release();
    },
    request: (name, waitForRelease) =>
      client.locks.request(name, waitForRelease ? lockOptions : { ...lockOptions, waitForRelease }, () => undefined),
    close: () => client.close(),
  };
}

function openRedis({ endpoint }: Target): BenchClient {
  const client = new Redis(`redis://${endpoint}`);
  return {
    async lock(name, { ttlSeconds }) {
      const owner = randomUUID();
      while ((await client.set(name, owner, 'PX', ttlSeconds * 1_000, 'NX')) === null) await delay(LOCK_RETRY_MS);
      return async () => {
        if ((await client.eval(REDIS_RELEASE, 1, name, owner)) !== 1) throw new Error(`${name} was lost`);
      };
    },
    close: () => client.quit(),
  };
}
