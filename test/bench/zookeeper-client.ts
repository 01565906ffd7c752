/** The benchmark's operations on ZooKeeper, through `node-zookeeper-client`. */
import { once } from 'node:events';
import zookeeper, { type Stat } from 'node-zookeeper-client';
import type { BenchClient, Target } from './contender.js';

export async function openZooKeeper({ endpoint }: Target): Promise<BenchClient> {
  const client = zookeeper.createClient(endpoint, { sessionTimeout: 30_000 });
  client.connect();
  await once(client, 'connected');
  const existing = new Set<string>();
  const createOnce = async (path: string): Promise<void> => {
    await call<string>((done) => client.mkdirp(path, done));
    existing.add(path);
  };
  const untilDeleted = (path: string): Promise<void> =>
    new Promise((resolve, reject) => {
      call<Stat | null>((done) => client.exists(path, () => resolve(), done)).then((stat) => stat ?? resolve(), reject);
    });
  return {
    kv: {
      async put(key, value) {
        if (!existing.has(`/${key}`)) await createOnce(`/${key}`);
        return call<Stat>((done) => client.setData(`/${key}`, value, done));
      },
      get: (key) => call<Buffer>((done) => client.getData(`/${key}`, done)),
      version: async (key) => (await call<Stat>((done) => client.exists(`/${key}`, done))).version,
    },
    /** ZooKeeper's lock recipe: the lowest ephemeral sequential node holds the lock, and each waits for the one before. */
    async lock(name) {
      const parent = `/locks/${name}`;
      if (!existing.has(parent)) await createOnce(parent);
      const mode = zookeeper.CreateMode.EPHEMERAL_SEQUENTIAL;
      const own = await call<string>((done) => client.create(`${parent}/n`, mode, done));
      for (;;) {
        const children = await call<string[]>((done) => client.getChildren(parent, done));
        const earlier = children.map((child) => `${parent}/${child}`).filter((path) => path < own);
        const predecessor = earlier.sort().at(-1);
        if (predecessor === undefined) return () => call<void>((done) => client.remove(own, done));
        await untilDeleted(predecessor);
      }
    },
    close: () => client.close(),
  };
}

function call<T>(start: (done: (error: { toString(): string } | null, value: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error === null ? resolve(value) : reject(new Error(error.toString()))));
  });
}
