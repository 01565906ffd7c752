/**
 * The client processes of the `overload` benchmark. A process either repeats one operation in a closed loop, or starts
 * it at a fixed rate whether or not earlier calls have ended, as the request handlers of a service do.
 *
 * Importing this file gives the parent's API; running it is the child process.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Etcd3 } from 'etcd3';
import { z } from 'zod';
import { RemoteProcess, serve } from '../../harness/remote-process.ts';
import { importSdk } from './clients.ts';
import type { Target } from './contender.ts';

export const OPERATIONS = ['lock', 'semaphore', 'once', 'put', 'add'] as const;
export type Operation = (typeof OPERATIONS)[number];

export interface Setup {
  readonly target: Target;
  readonly operation: Operation;
  readonly clients: number;
  /** Whether the process also has a quiet client, and its first client holds a lock and writes under it. */
  readonly hasBystanders: boolean;
  /** The timeout of the calls at a fixed rate. */
  readonly timeoutMs: number;
}

export interface Flood {
  readonly perSecond: number;
  readonly seconds: number;
  /** Replaces the operation by a function that only rejects with a new error, to measure the generator itself. */
  readonly isIdle?: boolean;
}

export interface FloodResult {
  readonly started: number;
  /** The calls that succeeded before the flood ended. */
  readonly succeeded: number;
  /** The CPU time of the process, as a share of one core. */
  readonly cpuShare: number;
}

/** What a client that holds a lock, or that makes few calls, saw since the last report. */
export interface Bystanders {
  /** The latency of each call of the quiet client, or Infinity if it failed, with its start (see `Date.now`). */
  readonly quiet: readonly { readonly at: number; readonly ms: number }[];
  readonly fencedWrites: number;
  readonly failedFencedWrites: number;
  readonly lostLocks: number;
}

type Request =
  | ({ readonly kind: 'open' } & Setup)
  | { readonly kind: 'saturate'; readonly callers: number; readonly seconds: number }
  | ({ readonly kind: 'flood' } & Flood)
  | { readonly kind: 'report' }
  | { readonly kind: 'close' };

interface LoadClient {
  call(name: string, timeout: number): Promise<unknown>;
  /** Takes a lock for the rest of the benchmark. Absent for etcd. */
  hold?(name: string): Promise<{ write(): Promise<unknown>; isLost(): boolean }>;
  close(): unknown;
}

export const QUIET_TIMEOUT_MS = 500;
const BYSTANDER_INTERVAL_MS = 100;
/** Calls start in batches, because a wakeup for each would cost more than the calls. */
const TICK_MS = 10;
const SATURATED_TIMEOUT_MS = 30_000;
const VALUE = Buffer.alloc(256, 'v');
/** Puts and lock names repeat after this many calls, which is more than can be pending. */
const NAMES = 100_000;
const QUEUE_DEPTH_MAX = 100_000_000;
const ignore = (): void => undefined;

export class OverloadProcess {
  readonly #process: RemoteProcess<Request>;

  constructor(nodeArgs: readonly string[]) {
    this.#process = new RemoteProcess(fileURLToPath(import.meta.url), nodeArgs);
  }

  open(setup: Setup): Promise<void> {
    return this.#process.call({ kind: 'open', ...setup });
  }

  /** Returns the calls per second of a closed loop. */
  saturate(callers: number, seconds: number): Promise<number> {
    return this.#process.call({ kind: 'saturate', callers, seconds });
  }

  flood(flood: Flood): Promise<FloodResult> {
    return this.#process.call({ kind: 'flood', ...flood });
  }

  report(): Promise<Bystanders> {
    return this.#process.call({ kind: 'report' });
  }

  async end(): Promise<void> {
    await this.#process.call({ kind: 'close' }).catch(() => this.#process.end('SIGKILL'));
  }
}

async function openQuorate({ target, operation }: Setup): Promise<LoadClient> {
  const { connect, put } = await importSdk(target);
  const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const client = await connect(target.endpoint, { connectTimeout: SATURATED_TIMEOUT_MS, logger });
  const queue = client.queue(`bench-${process.pid}`, { value: z.string(), maxDepth: QUEUE_DEPTH_MAX });
  let results = 0;
  const id = Math.random();
  const calls: Record<Operation, LoadClient['call']> = {
    lock: (name, timeout) => client.locks.request(name, { timeout }, ignore),
    semaphore: (name, timeout) => client.semaphore(name, { permits: 4 }).run(ignore, { timeout }),
    once: (_, timeout) => client.once(`${id}/${(results += 1)}`, () => 1, { timeout }),
    put: (name, timeout) => client.kv.put(name, VALUE, { timeout }),
    add: (name, timeout) => queue.add(name, { timeout }),
  };
  return {
    call: calls[operation],
    async hold(name) {
      const lock = await client.mutex(name).acquire();
      return {
        write: () => client.txn().require(lock).then(put(name, 'v')).commit({ timeout: QUIET_TIMEOUT_MS }),
        isLost: () => lock.state === 'lost',
      };
    },
    close: () => client.close({ timeout: 1_000 }),
  };
}

function openEtcd({ target }: Setup): LoadClient {
  const client = new Etcd3({ hosts: target.endpoint });
  return {
    call: (name, timeout) =>
      client
        .put(name)
        .value(VALUE)
        .options({ deadline: Date.now() + timeout })
        .exec(),
    close: () => client.close(),
  };
}

class Load {
  readonly #setup: Setup;
  readonly #clients: readonly LoadClient[];
  #calls = 0;

  constructor(setup: Setup, clients: readonly LoadClient[]) {
    this.#setup = setup;
    this.#clients = clients;
  }

  async saturate(callers: number, seconds: number): Promise<number> {
    const [startedAt, before] = [performance.now(), this.#calls];
    const repeat = async (): Promise<void> => {
      while (performance.now() < startedAt + seconds * 1_000) await this.#call(SATURATED_TIMEOUT_MS);
    };
    await Promise.all(Array.from({ length: callers }, repeat));
    return ((this.#calls - before) * 1_000) / (performance.now() - startedAt);
  }

  async flood({ perSecond, seconds, isIdle = false }: Flood): Promise<FloodResult> {
    const call = isIdle ? () => Promise.reject(new Error('rejected')) : () => this.#call(this.#setup.timeoutMs);
    const [startedAt, cpuBefore] = [performance.now(), process.cpuUsage()];
    let [started, succeeded] = [0, 0];
    const count = (): number => (succeeded += 1);
    for (let ms = 0; ms < seconds * 1_000; ms = performance.now() - startedAt) {
      for (; started < (ms * perSecond) / 1_000; started += 1) call().then(count, ignore);
      await delay(TICK_MS);
    }
    const { user, system } = process.cpuUsage(cpuBefore);
    const elapsedMs = performance.now() - startedAt;
    // A process that is short of CPU time ends late.
    const share = (seconds * 1_000) / elapsedMs;
    return { started: started * share, succeeded: succeeded * share, cpuShare: (user + system) / 1_000 / elapsedMs };
  }

  #call(timeout: number): Promise<unknown> {
    this.#calls += 1;
    const client = this.#clients[this.#calls % this.#clients.length] as LoadClient;
    return client.call(`${process.pid}/${this.#calls % NAMES}`, timeout);
  }
}

/** Starts the calls of `quietClient` and the fenced writes of `holder`. Returns a function that reports on them. */
async function startBystanders(quietClient: LoadClient, holder: LoadClient | undefined): Promise<() => Bystanders> {
  const lock = await holder?.hold?.(`held/${process.pid}`);
  const fresh = () => ({ quiet: [] as Bystanders['quiet'][number][], fencedWrites: 0, failedFencedWrites: 0 });
  let seen = fresh();
  let calls = 0;
  setInterval(() => {
    const [at, own] = [Date.now(), seen];
    calls += 1;
    quietClient.call(`quiet/${process.pid}/${calls}`, QUIET_TIMEOUT_MS).then(
      () => own.quiet.push({ at, ms: Date.now() - at }),
      () => own.quiet.push({ at, ms: Infinity }),
    );
    if (lock === undefined) return;
    own.fencedWrites += 1;
    lock.write().catch(() => (own.failedFencedWrites += 1));
  }, BYSTANDER_INTERVAL_MS);
  return () => {
    const report = { ...seen, lostLocks: Number(lock?.isLost() === true) };
    seen = fresh();
    return report;
  };
}

function serveLoad(): void {
  let state:
    | { readonly load: Load; readonly report: (() => Bystanders) | undefined; readonly all: LoadClient[] }
    | undefined;
  serve(async (request: Request): Promise<unknown> => {
    if (request.kind === 'open') {
      const open = async (): Promise<LoadClient> =>
        request.target.program === 'etcd' ? openEtcd(request) : openQuorate(request);
      const [quiet, clients] = [await open(), await Promise.all(Array.from({ length: request.clients }, open))];
      const report = request.hasBystanders ? await startBystanders(quiet, clients[0]) : undefined;
      state = { load: new Load(request, clients), report, all: [quiet, ...clients] };
      return undefined;
    }
    if (state === undefined) throw new Error('not open');
    if (request.kind === 'saturate') return state.load.saturate(request.callers, request.seconds);
    if (request.kind === 'flood') return state.load.flood(request);
    if (request.kind === 'report') return state.report?.();
    await Promise.all(state.all.map(async (client) => client.close()));
    setImmediate(() => process.disconnect?.());
    return undefined;
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serveLoad();
