/** The benchmark's operations on ZooKeeper, through `node-zookeeper-client`. */
import { once } from 'node:events';
import zookeeper, { type Client, type Option, type Stat } from 'node-zookeeper-client';
import type { BenchClient, BenchQueue, Target, Writer } from './contender.ts';

/** The longest random pause between a writer's connection attempts. The library's default of 1 s would add to a gap. */
const RECONNECT_MS_MAX = 20;

export async function openZooKeeper(target: Target): Promise<BenchClient> {
  const { endpoint, sessionTimeoutMs = 30_000, usesTunedRecipe = false } = target;
  const client = await connect(endpoint, { sessionTimeout: sessionTimeoutMs });
  const existing = new Set<string>();
  const createOnce = async (path: string): Promise<void> => {
    await call<string>((done) => client.mkdirp(path, done));
    existing.add(path);
  };
  const lockOf = async (name: string): Promise<LockRecipes> => {
    const parent = `/locks/${name}`;
    if (!existing.has(parent)) await createOnce(parent);
    return new LockRecipes(client, parent);
  };
  const read = async (name: string): Promise<number> => {
    if (!existing.has(`/${name}`)) await createOnce(`/${name}`);
    return Number((await call<Buffer | undefined>((done) => client.getData(`/${name}`, done)))?.toString() ?? 0);
  };
  const increment = async (name: string): Promise<void> => {
    const lock = await lockOf(name);
    const [own, count] = usesTunedRecipe
      ? await lock.tunedWithRead(() => read(name))
      : [await lock.standard(), await read(name)];
    const value = Buffer.from(String(count + 1));
    // The multi fails as a whole if the lock's node is gone.
    await call<unknown>((done) => client.transaction().setData(`/${name}`, value, -1).remove(own, -1).commit(done));
  };
  const acquire = async (name: string): Promise<() => Promise<void>> => {
    const lock = await lockOf(name);
    const own = await (usesTunedRecipe ? lock.tuned() : lock.standard());
    return () => call<void>((done) => client.remove(own, done));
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
    counters: { read, increment, incrementWithFastestRead: increment },
    lock: acquire,
    async request(name, waitForRelease) {
      const released = (await acquire(name))();
      if (waitForRelease) await released;
    },
    close: () => client.close(),
  };
}

/**
 * Acquires a lock, and returns the path of its node. The lowest ephemeral sequential node holds the lock. The tuned
 * recipes pipeline requests, which is safe because ZooKeeper executes the requests of a session in order.
 */
class LockRecipes {
  readonly #client: Client;
  readonly #parent: string;

  constructor(client: Client, parent: string) {
    this.#client = client;
    this.#parent = parent;
  }

  /** The recipe of ZooKeeper's documentation: a waiter lists the nodes again after its predecessor is deleted. */
  async standard(): Promise<string> {
    const own = await this.#create();
    for (;;) {
      const [predecessor] = nodesBefore(own, await this.#list());
      if (predecessor === undefined) return own;
      await this.#untilDeleted(predecessor);
    }
  }

  /** Lists the nodes one turn early. If only the predecessor is left, its deletion grants the lock without a request. */
  async tuned(): Promise<string> {
    const [own, listed] = await Promise.all([this.#create(), this.#list()]);
    let watch: { readonly path: string; readonly deleted: Promise<void> } | undefined;
    for (let nodes = listed; ; nodes = await this.#list()) {
      const [predecessor, second] = nodesBefore(own, nodes);
      if (predecessor === undefined) return own;
      if (watch?.path !== predecessor) watch = { path: predecessor, deleted: this.#untilDeleted(predecessor) };
      if (second === undefined) return watch.deleted.then(() => own);
      await this.#untilDeleted(second);
    }
  }

  /** A watch event carries no data, so the new holder needs one round trip anyway. It sends `read` with each listing. */
  async tunedWithRead(read: () => Promise<number>): Promise<[own: string, value: number]> {
    const created = this.#create();
    for (;;) {
      const [own, nodes, value] = await Promise.all([created, this.#list(), read()]);
      const [predecessor] = nodesBefore(own, nodes);
      if (predecessor === undefined) return [own, value];
      await this.#untilDeleted(predecessor);
    }
  }

  #create(): Promise<string> {
    return call((done) => this.#client.create(`${this.#parent}/n`, zookeeper.CreateMode.EPHEMERAL_SEQUENTIAL, done));
  }

  async #list(): Promise<readonly string[]> {
    const children = await call<string[]>((done) => this.#client.getChildren(this.#parent, done));
    return children.map((child) => `${this.#parent}/${child}`);
  }

  #untilDeleted(path: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const exists = call<Stat | null>((done) => this.#client.exists(path, () => resolve(), done));
      exists.then((stat) => stat ?? resolve(), reject);
    });
  }
}

/** Returns the nodes that are queued before `own`, the nearest first. */
function nodesBefore(own: string, nodes: readonly string[]): readonly string[] {
  return nodes
    .filter((path) => path < own)
    .sort()
    .reverse();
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

export async function connect(endpoint: string, options: Partial<Option> = {}): Promise<Client> {
  const client = zookeeper.createClient(endpoint, { sessionTimeout: 30_000, ...options });
  client.connect();
  await once(client, 'connected');
  return client;
}

export function call<T>(start: (done: (error: { toString(): string } | null, value: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error === null ? resolve(value) : reject(new Error(error.toString()))));
  });
}
