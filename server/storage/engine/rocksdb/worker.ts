/** The thread that runs RocksDB, so that a stalled disk does not block the member's event loop. It serves `DatabaseCalls`. */
import { setPriority } from 'node:os';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../../../common/assert.ts';
import { messageOf } from '../../../lib/quorate-error.ts';
import type { Bounds, CallName, DatabaseCalls, Request, Response } from './calls.ts';
import { type Cursor, Database, nextPage } from './database.ts';
import { errorCodeOf } from './errors.ts';
import { buffersOf, type Packed } from './packed-records.ts';

export interface WorkerSettings {
  /** The nice value of this thread, which RocksDB's own threads inherit. */
  readonly priority: number | undefined;
}

/** The calls that only read, in which an I/O error or a missing file means corruption. A read-only `open` is one too. */
const READ_CALLS: ReadonlySet<CallName> = new Set(['getMany', 'nextPage', 'scrubBlocks', 'scrubMetadata']);

let database: Database | undefined;
/** The iterators of each port, by their number. An iterator that has failed is replaced by its error. */
const cursors = new Map<MessagePort, Map<number, Cursor | Error>>();
/** The flushes and compactions that are running. */
let backgroundCalls = 0;
/** Set by a failed commit. The member has already sent later batches, which must not take effect without it. */
let writeFailure: Error | undefined;

function writable(): Database {
  if (writeFailure !== undefined) throw writeFailure;
  assert(database !== undefined, 'the database is open');
  return database;
}

function failingWrites(work: (target: Database) => void): void {
  try {
    work(writable());
  } catch (error: unknown) {
    writeFailure = error as Error;
    throw error;
  }
}

async function inBackground(work: Promise<void>): Promise<void> {
  backgroundCalls += 1;
  await work.finally(() => (backgroundCalls -= 1));
}

function open(path: string, isReadOnly: boolean): void {
  close();
  database = new Database(path, isReadOnly);
}

function close(): void {
  const closing = database;
  database = undefined;
  closing?.close();
}

function callsOf(own: Map<number, Cursor | Error>): DatabaseCalls {
  const closeIterator = (id: number): void => {
    const cursor = own.get(id);
    if (!(cursor instanceof Error)) cursor?.return?.();
    own.delete(id);
  };
  return {
    open,
    close,
    renewManifest() {
      const isInUse = backgroundCalls > 0 || cursors.values().some(({ size }) => size > 0);
      if (!isInUse) failingWrites(({ path }) => open(path, false));
    },
    commit: (batch) => failingWrites((target) => target.commit(batch)),
    flush: () => inBackground(writable().flush()),
    compact: (range) => inBackground(writable().compact(range)),
    getMany: (keys) => writable().getMany(keys),
    openIterator(id, range) {
      try {
        own.set(id, writable().iterate(range));
      } catch (error: unknown) {
        own.set(id, error as Error);
      }
    },
    nextPage(id, maxEntries) {
      const cursor = own.get(id) ?? new Error('the iterator is closed');
      if (cursor instanceof Error) throw cursor;
      try {
        return nextPage(cursor, maxEntries);
      } catch (error: unknown) {
        // The binding would report the end of the range to the next call.
        own.set(id, error as Error);
        throw error;
      }
    },
    closeIterator,
    share(port: MessagePort, range: Bounds, count: number) {
      const calls = serve(port);
      for (let id = 0; id < count; id += 1) calls.openIterator(id, range);
      port.on('close', () => {
        for (let id = 0; id < count; id += 1) calls.closeIterator(id);
        cursors.delete(port);
      });
    },
    scrubBlocks: (from) => writable().scrubBlocks(from),
    scrubMetadata: () => writable().scrubMetadata(),
  };
}

function serve(port: MessagePort): DatabaseCalls {
  const calls = callsOf(cursors.getOrInsert(port, new Map()));
  const respond = async ({ id, name, args }: Request): Promise<void> => {
    try {
      const result: unknown = await Reflect.apply(calls[name], calls, args);
      port.postMessage({ id, result } satisfies Response, Array.isArray(result) ? buffersOf(result as Packed) : []);
    } catch (error: unknown) {
      const isRead = name === 'open' ? args[1] === true : READ_CALLS.has(name);
      const message = `rocksdb: ${messageOf(error)}`;
      const code = errorCodeOf(message, isRead && error !== writeFailure);
      port.postMessage({ id, error: { code, message } } satisfies Response);
    }
  };
  port.on('message', (request: Request) => void respond(request));
  return calls;
}

assert(parentPort !== null, 'this module must run as a worker thread');
const { priority } = workerData as WorkerSettings;
try {
  if (priority !== undefined) setPriority(priority);
} catch {
  // A sandbox may forbid any change. The thread then keeps its priority.
}
serve(parentPort);
