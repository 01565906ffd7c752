/**
 * Runs one client under load in a child process: the built @quorate/client or the etcd3 npm package. A fixed number of
 * callers, each with its own key, send requests in a closed loop. The client's cost is the CPU time of the whole
 * process, including garbage collection and the callers.
 *
 * Importing this file gives the parent's API; running it is the child process.
 */
import { fileURLToPath } from 'node:url';
import { connect, type ConnectOptions, type TlsOptions } from '@quorate/client';
import { Etcd3 } from 'etcd3';
import { percentile } from '../e2e/figures.js';
import type { Program } from '../harness/etcd.js';
import type { Operation } from './contender.js';
import { RemoteProcess, serve } from './remote-process.js';

export interface LoadOptions {
  /** Selects the client library: etcd3 for etcd, @quorate/client for Quorate. */
  readonly program: Program;
  /** host:port of the leader. */
  readonly endpoint: string;
  readonly operation: Operation;
  readonly inFlight: number;
  /** Used by @quorate/client only, like `auth`. */
  readonly tls?: TlsOptions;
  readonly auth?: ConnectOptions['auth'];
}

export interface SdkResult {
  readonly calls: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** CPU time (user and system) of the client process per call. */
  readonly clientMicros: number;
}

type Request =
  | { readonly kind: 'open'; readonly options: LoadOptions }
  | { readonly kind: 'run'; readonly seconds: number }
  | { readonly kind: 'close' };

/** Sends one request for `key`. Rejects if the response is wrong. */
type Call = (key: string) => Promise<void>;

interface OpenClient {
  readonly calls: Readonly<Record<Operation, Call>>;
  close(): Promise<void>;
}

export const valueBytes = 256;

/** Returns the key of a caller. Callers are numbered from 0. */
export function keyOf(caller: number): string {
  return `bench/${String(caller).padStart(4, '0')}`;
}

export class SdkLoad {
  readonly #process: RemoteProcess<Request>;

  private constructor(nodeArgs: readonly string[]) {
    this.#process = new RemoteProcess(fileURLToPath(import.meta.url), nodeArgs);
  }

  /** Resolves once the client has connected and has written every caller's key. */
  static async start(options: LoadOptions, nodeArgs: readonly string[]): Promise<SdkLoad> {
    const load = new SdkLoad(nodeArgs);
    try {
      await load.#process.call<void>({ kind: 'open', options });
    } catch (error) {
      load.#process.end();
      throw error;
    }
    return load;
  }

  run(seconds: number): Promise<SdkResult> {
    return this.#process.call<SdkResult>({ kind: 'run', seconds });
  }

  /** Closes the client, after which the child process exits. */
  end(): Promise<void> {
    return this.#process.call<void>({ kind: 'close' });
  }
}

async function openQuorate({ endpoint, tls, auth }: LoadOptions, value: Buffer): Promise<OpenClient> {
  const client = await connect(endpoint, { ...(tls && { tls }), ...(auth && { auth }) });
  return {
    calls: {
      async put(key) {
        await client.kv.put(key, value);
      },
      async get(key) {
        const found = await client.kv.get(key);
        if (found?.value.length !== valueBytes) throw new Error(`${key} is not as it was written`);
      },
    },
    close: () => client.close(),
  };
}

function openEtcd(endpoint: string, value: Buffer): OpenClient {
  const client = new Etcd3({ hosts: endpoint });
  return {
    calls: {
      async put(key) {
        await client.put(key).value(value);
      },
      async get(key) {
        const found = await client.get(key).buffer();
        if (found?.length !== valueBytes) throw new Error(`${key} is not as it was written`);
      },
    },
    close: async () => client.close(),
  };
}

class Callers {
  readonly #client: OpenClient;
  readonly #call: Call;
  readonly #keys: readonly string[];

  private constructor(client: OpenClient, { operation, inFlight }: LoadOptions) {
    this.#client = client;
    this.#call = client.calls[operation];
    this.#keys = Array.from({ length: inFlight }, (_, caller) => keyOf(caller));
  }

  static async open(options: LoadOptions): Promise<Callers> {
    const { program, endpoint } = options;
    const value = Buffer.alloc(valueBytes, 'v');
    const client = program === 'etcd' ? openEtcd(endpoint, value) : await openQuorate(options, value);
    const callers = new Callers(client, options);
    await Promise.all(callers.#keys.map((key) => client.calls.put(key)));
    return callers;
  }

  async run(seconds: number): Promise<SdkResult> {
    const latencies: number[] = [];
    const before = process.cpuUsage();
    const startedAt = performance.now();
    const until = startedAt + seconds * 1_000;
    await Promise.all(this.#keys.map((key) => this.#callUntil(until, key, latencies)));
    const elapsedMs = performance.now() - startedAt;
    const { user, system } = process.cpuUsage(before);
    const calls = latencies.length;
    return {
      calls,
      perSecond: calls / (elapsedMs / 1_000),
      p50Ms: percentile(latencies, 0.5),
      p99Ms: percentile(latencies, 0.99),
      clientMicros: (user + system) / calls,
    };
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #callUntil(until: number, key: string, latencies: number[]): Promise<void> {
    for (let sentAt = performance.now(); sentAt < until; ) {
      await this.#call(key);
      const now = performance.now();
      latencies.push(now - sentAt);
      sentAt = now;
    }
  }
}

function serveCallers(): void {
  let callers: Callers | undefined;
  serve(async (request: Request): Promise<unknown> => {
    if (request.kind === 'open') {
      callers = await Callers.open(request.options);
      return undefined;
    }
    if (callers === undefined) throw new Error('not open');
    if (request.kind === 'run') return callers.run(request.seconds);
    await callers.close();
    setImmediate(() => process.disconnect());
    return undefined;
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serveCallers();
