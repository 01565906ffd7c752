/** The calls that RocksDB's worker thread serves, and their client. The worker starts calls in the order of their arrival. */
import type { MessagePort, Transferable, Worker } from 'node:worker_threads';
import { EngineError, type EngineErrorCode, type EngineIterator, type Pair } from '../engine.ts';
import { forEachRecord, type Packed } from './packed-records.ts';

/** A KeyRange in another thread, where a Buffer arrives as a plain Uint8Array. */
export interface Bounds {
  readonly gte: Uint8Array;
  readonly lt: Uint8Array;
}

export interface DatabaseCalls {
  /** Closes the database first if it is open. */
  open(path: string, isReadOnly: boolean): void;
  /** Reopens the database, which starts a new manifest. Does nothing while the database is in use. */
  renewManifest(): void;
  close(): void;
  commit(batch: Packed): void;
  flush(): Promise<void>;
  compact(range: Bounds): Promise<void>;
  getMany(keys: Packed): Packed;
  /** The caller numbers its iterators, so that it can request a page without waiting for this call. */
  openIterator(id: number, range: Bounds): void;
  nextPage(id: number, maxEntries: number): Packed;
  closeIterator(id: number): void;
  /** Serves `count` iterators, with the numbers from 0, on `port`. */
  share(port: MessagePort, range: Bounds, count: number): void;
  /** Verifies about a MiB of data blocks from the key `from` on. Returns the next key, or undefined at the end. */
  scrubBlocks(from: Uint8Array | undefined): Uint8Array | undefined;
  /** Verifies what the open database reads only once: the manifest, the options, and each table's footer and index. */
  scrubMetadata(): void;
}

export type CallName = keyof DatabaseCalls;

export interface Request {
  readonly id: number;
  readonly name: CallName;
  readonly args: readonly unknown[];
}

export interface Response {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: { readonly code: EngineErrorCode; readonly message: string };
}

type Result<Name extends CallName> = Awaited<ReturnType<DatabaseCalls[Name]>>;

export class Caller {
  readonly #port: MessagePort | Worker;
  readonly #waiting = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;
  #endedBy: EngineError | undefined;

  constructor(port: MessagePort | Worker) {
    this.#port = port;
    port.on('message', ({ id, result, error }: Response) => {
      const waiting = this.#waiting.get(id);
      this.#waiting.delete(id);
      if (error === undefined) waiting?.resolve(result);
      else waiting?.reject(new EngineError(error.code, error.message));
    });
  }

  call<Name extends CallName>(
    name: Name,
    args: Parameters<DatabaseCalls[Name]>,
    transfer: Transferable[] = [],
  ): Promise<Result<Name>> {
    if (this.#endedBy !== undefined) return Promise.reject(this.#endedBy);
    const waiting = Promise.withResolvers<unknown>();
    this.#lastId += 1;
    this.#waiting.set(this.#lastId, waiting);
    this.#port.postMessage({ id: this.#lastId, name, args } satisfies Request, transfer);
    return waiting.promise as Promise<Result<Name>>;
  }

  /** Rejects all waiting and later calls. */
  end(error: EngineError): void {
    this.#endedBy ??= error;
    for (const { reject } of this.#waiting.values()) reject(this.#endedBy);
    this.#waiting.clear();
  }

  /** Returns a proxy that forwards calls to the worker's iterator `id`. The request to open it may still be pending. */
  iterator(id: number): EngineIterator {
    return {
      next: async (maxEntries) => {
        const pairs: Pair[] = [];
        forEachRecord(await this.call('nextPage', [id, maxEntries]), (key, value) =>
          pairs.push([key, value as Buffer]),
        );
        return pairs;
      },
      // The call fails only if the worker has ended, and with it the iterator.
      close: () => this.call('closeIterator', [id]).catch(() => undefined),
    };
  }
}

/** Returns the iterators behind a port from `Engine.share`. */
export function sharedIterators(port: MessagePort, count: number): readonly EngineIterator[] {
  const caller = new Caller(port);
  port.on('close', () => caller.end(new EngineError('CLOSED', 'the engine is closed')));
  return Array.from({ length: count }, (_, id) => caller.iterator(id));
}
