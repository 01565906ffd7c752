/**
 * Runs client libraries under load in a child process. A fixed number of callers each repeat one operation in a closed
 * loop. The client's cost is the CPU time of the whole process, including garbage collection and the callers.
 *
 * Importing this file gives the parent's API; running it is the child process.
 */
import { fileURLToPath } from 'node:url';
import { percentile } from '../../integration/e2e/figures.ts';
import { openClient } from './clients.ts';
import type { Measurement, Run } from './compare.ts';
import {
  type BenchClient,
  type Counters,
  type KeyValues,
  type LockSettings,
  type Target,
  TTL_SECONDS,
} from './contender.ts';
import { RemoteProcess, serve } from '../../harness/remote-process.ts';

export interface Work {
  /**
   * A lock operation is an acquire and a release. A queued lock uses etcd's Lock service instead of the lock of `etcd3`.
   * For the increments, see `Counters`.
   */
  readonly operation:
    | 'put'
    | 'get'
    | 'lock'
    | 'queued lock'
    | 'cached lock'
    | 'request'
    | 'request, unawaited release'
    | 'increment'
    | 'increment, then release'
    | 'increment, fastest read';
  /** The lock or counter that all callers use. By default, each caller has its own key or lock. */
  readonly sharedName?: string;
  /** The number of clients, each with its own connection. */
  readonly clients: number;
  /** The number of callers per client. */
  readonly callers: number;
}

type Request =
  | { readonly kind: 'open'; readonly target: Target; readonly work: Work }
  | { readonly kind: 'measure'; readonly seconds: number; readonly work: Work | undefined }
  | { readonly kind: 'acquire'; readonly settings: LockSettings; readonly releases: boolean }
  | { readonly kind: 'close' };

interface Caller {
  readonly client: BenchClient;
  readonly key: string;
}

const VALUE = Buffer.alloc(256, 'v');

export class ClientLoad implements Run {
  readonly #process: RemoteProcess<Request>;

  private constructor(nodeArgs: readonly string[]) {
    this.#process = new RemoteProcess(fileURLToPath(import.meta.url), nodeArgs);
  }

  /** Resolves once the clients have connected. `nodeArgs` apply only to Quorate's client. */
  static async start(target: Target, work: Work, nodeArgs: readonly string[] = []): Promise<ClientLoad> {
    const load = new ClientLoad(target.program === 'quorate' ? nodeArgs : []);
    try {
      await load.#process.call<void>({ kind: 'open', target, work });
    } catch (error) {
      load.kill();
      throw error;
    }
    return load;
  }

  /** `work` replaces the work of `start` for this measurement, on the same clients or the first of them. */
  measure(seconds: number, work?: Work): Promise<Measurement> {
    return this.#process.call<Measurement>({ kind: 'measure', seconds, work });
  }

  /** Waits for the lock of every caller, and returns the acquisition times (see `machineMs`). */
  acquire(settings: LockSettings, { releases }: { readonly releases: boolean }): Promise<readonly number[]> {
    return this.#process.call<readonly number[]>({ kind: 'acquire', settings, releases });
  }

  /** Kills the child process, to simulate a crash. */
  kill(): void {
    this.#process.end('SIGKILL');
  }

  /** Closes the clients, after which the child process exits. */
  end(): Promise<void> {
    return this.#process.call<void>({ kind: 'close' });
  }
}

/** Returns the machine's monotonic time in ms, which is comparable across processes. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

async function openCallers(
  target: Target,
  { operation, clients, callers, sharedName }: Work,
): Promise<readonly Caller[]> {
  const opened: Caller[] = [];
  while (opened.length < clients * callers) {
    const client = await openClient(target);
    for (let count = 0; count < callers; count += 1) {
      const name = operation === 'put' || operation === 'get' ? 'bench/' : 'lock-';
      opened.push({ client, key: sharedName ?? `${name}${opened.length}` });
    }
  }
  if (operation === 'put' || operation === 'get') await Promise.all(opened.map((caller) => call('put', caller)));
  return opened;
}

function kvOf({ kv }: BenchClient): KeyValues {
  if (kv === undefined) throw new Error('this client has no key-value operations');
  return kv;
}

function countersOf({ counters }: BenchClient): Counters {
  if (counters === undefined) throw new Error('this client has no counters');
  return counters;
}

async function call(operation: Work['operation'], { client, key }: Caller): Promise<void> {
  if (operation === 'put') await kvOf(client).put(key, VALUE);
  else if (operation === 'get') {
    if ((await kvOf(client).get(key))?.length !== VALUE.length) throw new Error(`${key} has a wrong value`);
  } else if (operation === 'increment, fastest read') {
    await countersOf(client).incrementWithFastestRead(key);
  } else if (operation.startsWith('increment')) {
    await countersOf(client).increment(key, operation === 'increment, then release');
  } else if (operation.startsWith('request')) {
    if (client.request === undefined) throw new Error('this client has no lock requests');
    await client.request(key, operation === 'request');
  } else {
    const release = await client.lock(key, {
      ttlSeconds: TTL_SECONDS,
      isCached: operation === 'cached lock',
      usesLockService: operation === 'queued lock',
    });
    await release();
  }
}

async function measure(opened: readonly Caller[], work: Work, seconds: number): Promise<Measurement> {
  const { operation, sharedName } = work;
  const callers = opened
    .slice(0, work.clients * work.callers)
    .map(({ client, key }) => ({ client, key: sharedName ?? key }));
  const hasWrites = operation === 'put' || operation.startsWith('increment');
  const writesBefore = hasWrites ? await storedWrites(callers, operation) : 0;
  const latencies: number[] = [];
  const cpuBefore = process.cpuUsage();
  const startedAt = performance.now();
  const repeat = async (caller: Caller): Promise<void> => {
    for (let sentAt = performance.now(); sentAt < startedAt + seconds * 1_000;) {
      await call(operation, caller);
      const now = performance.now();
      latencies.push(now - sentAt);
      sentAt = now;
    }
  };
  await Promise.all(callers.map(repeat));
  const elapsedMs = performance.now() - startedAt;
  const { user, system } = process.cpuUsage(cpuBefore);
  const calls = latencies.length;
  const stored = hasWrites ? (await storedWrites(callers, operation)) - writesBefore : calls;
  if (stored !== calls) throw new Error(`${stored} writes are stored, not ${calls}`);
  return {
    calls,
    perSecond: calls / (elapsedMs / 1_000),
    p50Ms: percentile(latencies, 0.5),
    p99Ms: percentile(latencies, 0.99),
    clientMicros: (user + system) / calls,
  };
}

/** Returns the sum of the keys' versions or of the counters' values. A lost update leaves a counter too low. */
async function storedWrites(callers: readonly Caller[], operation: Work['operation']): Promise<number> {
  const clients = new Map(callers.map(({ key, client }) => [key, client]));
  const counts = await Promise.all(
    [...clients].map(([key, client]) =>
      operation === 'put' ? kvOf(client).version(key) : countersOf(client).read(key),
    ),
  );
  return counts.reduce((sum, count) => sum + count, 0);
}

async function acquire(
  callers: readonly Caller[],
  settings: LockSettings,
  releases: boolean,
): Promise<readonly number[]> {
  const held = await Promise.all(
    callers.map(async ({ client, key }) => {
      const release = await client.lock(key, settings);
      return { release, at: machineMs() };
    }),
  );
  if (releases) await Promise.all(held.map(({ release }) => release()));
  return held.map(({ at }) => at);
}

function serveCallers(): void {
  let open: { readonly callers: readonly Caller[]; readonly work: Work } | undefined;
  serve(async (request: Request): Promise<unknown> => {
    if (request.kind === 'open') {
      open = { callers: await openCallers(request.target, request.work), work: request.work };
      return undefined;
    }
    if (open === undefined) throw new Error('not open');
    if (request.kind === 'measure') return measure(open.callers, request.work ?? open.work, request.seconds);
    if (request.kind === 'acquire') return acquire(open.callers, request.settings, request.releases);
    for (const client of new Set(open.callers.map((caller) => caller.client))) await client.close();
    setImmediate(() => process.disconnect?.());
    return undefined;
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serveCallers();
