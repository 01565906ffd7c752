/** An SDK process that holds one lock throughout an overload drill, and records the results of its other calls. */
import { type Client, connect, type Grant, put, type QuorateError } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { withSeededIds } from '../../../../testing/virtual/draws.ts';
import type { Operation } from '../plan/draw-overload.ts';
import type { SdkProcess } from '../world/workload-deps.ts';
import { withSlowHandshake } from './slow-handshake.ts';

/** The SDK's default. */
export const TTL_MS = 10_000;
/** The session requests of one successful call. */
export const REQUESTS: Readonly<Record<Operation, number>> = {
  lock: 2,
  'shared lock': 2,
  semaphore: 2,
  once: 3,
  put: 1,
  get: 1,
  'fenced write': 1,
};

export interface Call {
  /** Unique in the run. It is the name of the call's lock, and the value that the call writes. */
  readonly id: string;
  readonly operation: Operation;
  readonly timeout: number;
  readonly startMs: number;
  endMs?: number;
  error?: QuorateError;
  /** The fencing token. Set when the callback of a lock starts. */
  token?: number;
}

export class Application {
  readonly calls: Call[] = [];
  readonly #nowMs: () => number;
  readonly process: SdkProcess;
  readonly client: Client;
  readonly lock: Grant;

  private constructor(process: SdkProcess, client: Client, lock: Grant, nowMs: () => number) {
    this.process = process;
    this.client = client;
    this.lock = lock;
    this.#nowMs = nowMs;
  }

  static async start(process: SdkProcess, nowMs: () => number): Promise<Application> {
    const { name, addresses, clock, random } = process;
    const transport = withSlowHandshake(process);
    const options = { name, clock, transport, random: withSeededIds(random), logger: silentLogger };
    const client = await connect(addresses, options);
    return new Application(process, client, await client.mutex(name).acquire(), nowMs);
  }

  call(operation: Operation, timeout: number): Call {
    const call: Call = { id: `${this.process.name}/${this.calls.length}`, operation, timeout, startMs: this.#nowMs() };
    this.calls.push(call);
    void this.#run(call)
      .catch((error: QuorateError) => (call.error = error))
      .then(() => (call.endMs = this.#nowMs()));
    return call;
  }

  #run(call: Call): Promise<unknown> {
    const { client } = this;
    const { id, operation, timeout } = call;
    const body = ({ token }: Grant): string => {
      call.token = token;
      return id;
    };
    switch (operation) {
      case 'lock':
        return client.locks.request(id, { timeout }, body);
      case 'shared lock':
        return client.locks.request('shared', { timeout, mode: 'shared' }, body);
      case 'semaphore':
        return client.semaphore(id, { permits: 2 }).run(body, { timeout });
      case 'once':
        return client.once(id, body, { timeout });
      case 'put':
        return client.kv.put('key', id, { timeout });
      case 'get':
        return client.kv.get('key', { timeout });
      case 'fenced write':
        return client.txn().require(this.lock).then(put('key', id)).commit({ timeout });
    }
  }
}
