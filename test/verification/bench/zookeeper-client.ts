/** The benchmark's operations on ZooKeeper, through `node-zookeeper-client`. */
import { once } from 'node:events';
import zookeeper, { type Client, type Option, type Stat } from 'node-zookeeper-client';
import type { BenchClient, BenchQueue, Target, Writer } from './contender.js';

/** The longest random pause between a writer's connection attempts. The library's default of 1 s would add to a gap. */
const RECONNECT_MS_MAX = 20;

export async function openZooKeeper({ endpoint, sessionTimeoutMs = 30_000 }: Target): Promise<BenchClient> {
  const client = await connect(endpoint, { sessionTimeout: sessionTimeoutMs });
  const existing = new Set<string>();
  const createOnce = async (path: string): Promise<void> => {
    await call<string>((done) => client.mkdirp(path, done));
    existing.add(path);
  };
  const untilDeleted = (path: string): Promise<void> =>
    new Promise((resolve, reject) => {
      call<Stat | null>((done) => client.exists(path, () => resolve(), done)).then((stat) => stat ?? resolve(), reject);
    });
  /** ZooKeeper's lock recipe: the lowest ephemeral sequential node holds the lock, and each waits for the one before. */
  const acquire = async (name: string): Promise<string> => {
    const parent = `/locks/${name}`;
    if (!existing.has(parent)) await createOnce(parent);
    const mode = zookeeper.CreateMode.EPHEMERAL_SEQUENTIAL;
    const own = await call<string>((done) => client.create(`${parent}/n`, mode, done));
    for (;;) {
      const children = await call<string[]>((done) => client.getChildren(parent, done));
      const earlier = children.map((child) => `${parent}/${child}`).filter((path) => path < own);
      const predecessor = earlier.sort().at(-1);
      if (predecessor === undefined) return own;
      await untilDeleted(predecessor);
    }
  };
  const read = async (name: string): Promise<number> => {
    if (!existing.has(`/${name}`)) await createOnce(`/${name}`);
    return Number((await call<Buffer | undefined>((done) => client.getData(`/${name}`, done)))?.toString() ?? 0);
  };
  return {
    kv: {
      async put(key, value) {
        if (!existing.has(`/${key}`)) await createOnce(`/${key}`);
        return call<Stat>((done) => client.setData(`/${key}`, value, done));
      },
      get: (key) => call<Buffer>((done) => client.getData(`/${key}`, done)),
      version: async (key) => (await call<Stat>((done) => client.exists(`/${key}`, done))).version,
    },
    counters: {
      read,
      async increment(name) {
        const own = await acquire(name);
        const value = Buffer.from(String((await read(name)) + 1));
        // The multi fails as a whole if the lock's node is gone.
        await call<unknown>((done) => client.transaction().setData(`/${name}`, value, -1).remove(own, -1).commit(done));
      },
    },
    async lock(name) {
      const own = await acquire(name);
      return () => call<void>((done) => client.remove(own, done));
    },
    close: () => client.close(),
  };
}

/** A follower closes its client connections during an election, and the writer resumes its session right after it. */
export async function openZooKeeperWriter({ endpoint }: Target): Promise<Writer> {
  const client = await connect(endpoint, { spinDelay: RECONNECT_MS_MAX });
  await call<string>((done) => client.mkdirp('/probe', done));
  const isConnected = (): boolean => client.getState() === zookeeper.State.SYNC_CONNECTED;
  return {
    async write() {
      // The library would queue the write, and the backlog would delay the first response after the election.
      if (!isConnected()) throw new Error('not connected');
      await call<Stat>((done) => client.setData('/probe', Buffer.from('v'), done));
    },
    async close() {
      if (!isConnected()) await once(client, 'connected');
      client.close();
    },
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

async function connect(endpoint: string, options: Partial<Option> = {}): Promise<Client> {
  const client = zookeeper.createClient(endpoint, { sessionTimeout: 30_000, ...options });
  client.connect();
  await once(client, 'connected');
  return client;
}

function call<T>(start: (done: (error: { toString(): string } | null, value: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error === null ? resolve(value) : reject(new Error(error.toString()))));
  });
}
