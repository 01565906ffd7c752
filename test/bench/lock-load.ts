/**
 * Runs clients that acquire and release locks in a child process, with the built @quorate/client or the etcd3 npm
 * package. etcd3's lock() fails instead of waiting, so its callers poll.
 *
 * Importing this file gives the parent's API; running it is the child process.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connect, type Mutex } from '@quorate/client';
import { Etcd3, EtcdLockFailedError } from 'etcd3';
import { percentile } from '../e2e/figures.js';
import type { Program } from '../harness/etcd.js';
import { RemoteProcess, serve } from './remote-process.js';

export interface LockLoadOptions {
  /** Selects the client library: etcd3 for etcd, @quorate/client for Quorate. */
  readonly program: Program;
  /** host:port of the leader. */
  readonly endpoint: string;
  /** Number of clients, each with its own connection. */
  readonly clients: number;
  /** Number of concurrent acquire/release loops per client. */
  readonly loops: number;
  /** `own`: each loop has its own lock. `one`: all loops contend for one lock. */
  readonly locks: 'own' | 'one';
  /** Whether Quorate's clients cache uncontended locks between uses (`keepFor`). etcd3 has no equivalent. */
  readonly areCached?: boolean;
}

export interface LockResult {
  /** Number of acquire/release cycles. */
  readonly cycles: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

type Request =
  | { readonly kind: 'open'; readonly options: LockLoadOptions }
  | { readonly kind: 'run'; readonly seconds: number }
  /** Acquires the lock of each loop and keeps holding it. */
  | { readonly kind: 'hold'; readonly ttlSeconds: number }
  /** Waits for the lock of each loop, and returns the acquisition times. */
  | { readonly kind: 'await'; readonly ttlSeconds: number }
  | { readonly kind: 'close' };

interface LockClient {
  /** Acquires a lock and resolves with its release function. */
  take(name: string, ttlSeconds: number): Promise<() => Promise<unknown>>;
  close(): Promise<void>;
}

const ttlSeconds = 10;
/** Delay before an etcd3 client retries a lock that is held. */
const retryMs = 5;
const awaitMs = 60_000;
const keptMs = 10_000;

export class LockLoad {
  readonly #process = new RemoteProcess<Request>(fileURLToPath(import.meta.url));

  static async start(options: LockLoadOptions): Promise<LockLoad> {
    const load = new LockLoad();
    try {
      await load.#process.call<void>({ kind: 'open', options });
    } catch (error) {
      load.kill();
      throw error;
    }
    return load;
  }

  run(seconds: number): Promise<LockResult> {
    return this.#process.call<LockResult>({ kind: 'run', seconds });
  }

  hold(ttl: number): Promise<void> {
    return this.#process.call<void>({ kind: 'hold', ttlSeconds: ttl });
  }

  /** Waits for the lock of each loop. Returns the acquisition times in ms of the machine's monotonic clock. */
  takenAt(ttl: number): Promise<readonly number[]> {
    return this.#process.call<readonly number[]>({ kind: 'await', ttlSeconds: ttl });
  }

  /** Kills the child process, to simulate a crash. */
  kill(): void {
    this.#process.end('SIGKILL');
  }

  end(): Promise<void> {
    return this.#process.call<void>({ kind: 'close' });
  }
}

/** Returns the machine's monotonic time in ms, which is comparable across processes. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

async function openQuorate(endpoint: string, areCached: boolean): Promise<LockClient> {
  const client = await connect(endpoint, { timeout: 30_000 });
  const kept = new Map<string, Mutex>();
  const mutexOf = (name: string): Mutex => {
    if (!areCached) return client.mutex(name);
    const mutex = kept.get(name) ?? client.mutex(name, { keepFor: keptMs });
    kept.set(name, mutex);
    return mutex;
  };
  return {
    async take(name, ttl) {
      const lock = await mutexOf(name).acquire({ ttl: ttl * 1_000, timeout: awaitMs });
      return () => lock.release();
    },
    close: () => client.close(),
  };
}

function openEtcd(endpoint: string): LockClient {
  const client = new Etcd3({ hosts: endpoint });
  return {
    async take(name, ttl) {
      for (;;) {
        const lock = client.lock(name).ttl(ttl);
        try {
          await lock.acquire();
          return () => lock.release();
        } catch (error) {
          if (!(error instanceof EtcdLockFailedError)) throw error;
          await delay(retryMs);
        }
      }
    },
    close: async () => client.close(),
  };
}

class LockWorkload {
  readonly #clients: readonly LockClient[];
  readonly #loops: readonly { readonly client: LockClient; readonly name: string }[];

  private constructor(clients: readonly LockClient[], { loops, locks }: LockLoadOptions) {
    this.#clients = clients;
    const all = clients.flatMap((client) => Array.from({ length: loops }, () => client));
    this.#loops = all.map((client, place) => ({ client, name: locks === 'own' ? `lock-${place}` : 'lock' }));
  }

  static async open(options: LockLoadOptions): Promise<LockWorkload> {
    const { program, endpoint, clients, areCached = false } = options;
    const opened: LockClient[] = [];
    for (let place = 0; place < clients; place += 1) {
      opened.push(program === 'etcd' ? openEtcd(endpoint) : await openQuorate(endpoint, areCached));
    }
    return new LockWorkload(opened, options);
  }

  async run(seconds: number): Promise<LockResult> {
    const cyclesMs: number[] = [];
    const startedAt = performance.now();
    const until = startedAt + seconds * 1_000;
    await this.#all(async (client, name) => {
      for (let sentAt = performance.now(); sentAt < until; ) {
        const release = await client.take(name, ttlSeconds);
        await release();
        const now = performance.now();
        cyclesMs.push(now - sentAt);
        sentAt = now;
      }
    });
    const elapsedMs = performance.now() - startedAt;
    return {
      cycles: cyclesMs.length,
      perSecond: cyclesMs.length / (elapsedMs / 1_000),
      p50Ms: percentile(cyclesMs, 0.5),
      p99Ms: percentile(cyclesMs, 0.99),
    };
  }

  async hold(ttl: number): Promise<void> {
    await this.#all((client, name) => client.take(name, ttl));
  }

  async takenAt(ttl: number): Promise<readonly number[]> {
    const taken: number[] = [];
    const releases = await this.#all(async (client, name) => {
      const release = await client.take(name, ttl);
      taken.push(machineMs());
      return release;
    });
    await Promise.all(releases.map((release) => release()));
    return taken;
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  #all<Result>(work: (client: LockClient, name: string) => Promise<Result>): Promise<readonly Result[]> {
    return Promise.all(this.#loops.map(({ client, name }) => work(client, name)));
  }
}

function serveWorkload(): void {
  let workload: LockWorkload | undefined;
  serve(async (request: Request): Promise<unknown> => {
    if (request.kind === 'open') {
      workload = await LockWorkload.open(request.options);
      return undefined;
    }
    if (workload === undefined) throw new Error('not open');
    if (request.kind === 'run') return workload.run(request.seconds);
    if (request.kind === 'hold') return workload.hold(request.ttlSeconds);
    if (request.kind === 'await') return workload.takenAt(request.ttlSeconds);
    await workload.close();
    setImmediate(() => process.disconnect());
    return undefined;
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serveWorkload();
