/** The benchmark's operations on ZooKeeper, through `node-zookeeper-client`. */
import { once } from 'node:events';
import zookeeper, { type Client, type Stat } from 'node-zookeeper-client';
import type { BenchClient, BenchQueue, Target } from './contender.js';

export async function openZooKeeper({ endpoint }: Target): Promise<BenchClient> {
  const client = await connect(endpoint);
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

/**
 * ZooKeeper's queue recipe. A job is a sequential node. A consumer lists the jobs, and reads and deletes the first that
 * still exists. The benchmark takes a job only after it has added one, so consumers need no watch.
 *
 * With `sharesList`, the consumers divide one listing among themselves instead of racing for the first job. That
 * avoids conflicts only while all consumers are in one process.
 */
export async function openZooKeeperQueue({ endpoint }: Target, job: Buffer, sharesList: boolean): Promise<BenchQueue> {
  const [producer, consumer] = await Promise.all([connect(endpoint), connect(endpoint)]);
  const parent = sharesList ? '/shared-list' : '/queue';
  await call<string>((done) => producer.mkdirp(parent, done));
  const list = async (): Promise<string[]> =>
    (await call<string[]>((done) => consumer.getChildren(parent, done))).sort();
  const tryTake = async (child: string): Promise<boolean> => {
    try {
      await call<Buffer>((done) => consumer.getData(`${parent}/${child}`, done));
      await call<void>((done) => consumer.remove(`${parent}/${child}`, done));
      return true;
    } catch (error) {
      if (String(error).includes('NO_NODE')) return false;
      throw error;
    }
  };
  const takeFirst = async (): Promise<void> => {
    for (;;) for (const child of await list()) if (await tryTake(child)) return;
  };
  let [listed, lastTaken]: [string[], string] = [[], ''];
  let listing: Promise<void> | undefined;
  const takeListed = async (): Promise<void> => {
    while (listed.length === 0) {
      await (listing ??= list().then((children) => {
        listed = children.filter((child) => child > lastTaken);
        listing = undefined;
      }));
    }
    lastTaken = listed.shift() ?? '';
    if (!(await tryTake(lastTaken))) throw new Error('a listed job has disappeared');
  };
  const mode = zookeeper.CreateMode.PERSISTENT_SEQUENTIAL;
  return {
    add: () => call<string>((done) => producer.create(`${parent}/job-`, job, mode, done)),
    take: sharesList ? takeListed : takeFirst,
    depth: async () => (await list()).length,
    async close() {
      for (const client of [producer, consumer]) client.close();
    },
  };
}

async function connect(endpoint: string): Promise<Client> {
  const client = zookeeper.createClient(endpoint, { sessionTimeout: 30_000 });
  client.connect();
  await once(client, 'connected');
  return client;
}

function call<T>(start: (done: (error: { toString(): string } | null, value: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error === null ? resolve(value) : reject(new Error(error.toString()))));
  });
}
