/** All use of RocksDB's binding. It runs in the worker thread, because most of the binding's calls block. */
import { RocksDatabase, type RocksDatabaseOptions, Transaction } from '@harperfast/rocksdb-js';
import { engineLimits } from '../engine.ts';
import type { Bounds } from './calls.ts';
import { forEachRecord, type Packed, RecordPacker } from './packed-records.ts';

const SCRUB_STEP_BYTES = 1024 * 1024;

const OPTIONS: RocksDatabaseOptions = {
  // The member's log replaces RocksDB's own, which the binding would truncate silently if it were corrupt.
  disableWAL: true,
  // With the defaults, the memtables and their history take six times the memory.
  writeBufferSize: 16 * 1024 * 1024,
  maxWriteBufferNumber: 2,
  maxWriteBufferSizeToMaintain: 1,
  // The current state is in memory, and a read of an old revision finds its key. A cache would also hide bit rot.
  noBlockCache: true,
  bloomFilterBitsPerKey: 0,
  // Well below the usual limit of 1,024 file descriptors, which peer and client connections also use.
  maxOpenFiles: 500,
  // Only warnings and errors go to the files named LOG.
  infoLogLevel: 2,
  maxLogFileSize: 256 * 1024,
  // These codecs return views of the binding's buffers, valid until its next call. Its own would allocate for each entry.
  keyEncoder: {
    readKey: (source, start, end) => source.subarray(start, end),
    writeKey(key, target, start) {
      target.set(key as Uint8Array, start);
      return start + (key as Uint8Array).length;
    },
  },
  encoder: {
    encode: (value: Buffer) => value,
    decode: (value) => value.subarray(0, value.end),
  },
};

// One thread commits, so the locks that parallel validation allocates would be wasted.
RocksDatabase.config({ occValidation: 'serial' });

export type Cursor = Iterator<{ readonly key: Uint8Array; readonly value: Uint8Array }>;

export class Database {
  readonly path: string;
  readonly #database: RocksDatabase;

  constructor(path: string, isReadOnly: boolean) {
    this.path = path;
    this.#database = RocksDatabase.open(path, { ...OPTIONS, readOnly: isReadOnly });
  }

  /** Flushes the memtable. */
  close(): void {
    this.#database.close();
  }

  commit(batch: Packed): void {
    const transaction = new Transaction(this.#database.store, { disableSnapshot: true });
    try {
      forEachRecord(batch, (key, value) => {
        if (value === undefined) transaction.removeSync(key);
        else transaction.putSync(key, value);
      });
      transaction.commitSync();
    } catch (error: unknown) {
      transaction.abort();
      throw error;
    }
  }

  flush(): Promise<void> {
    // Otherwise the flush waits, without a limit, until it cannot stall a write.
    return this.#database.flush({ allowWriteStall: true });
  }

  compact({ gte, lt }: Bounds): Promise<void> {
    return this.#database.compact({ start: gte, end: lt });
  }

  getMany(packedKeys: Packed): Packed {
    const keys: Buffer[] = [];
    forEachRecord(packedKeys, (key) => keys.push(key));
    const values = new RecordPacker();
    for (const value of this.#database.getManyBinarySync(keys)) values.add(NO_KEY, value);
    return values.take();
  }

  iterate({ gte, lt }: Partial<Bounds>): Cursor {
    const bounds = { ...(gte !== undefined && { start: gte }), ...(lt !== undefined && { end: lt }) };
    return this.#database.getRange(bounds)[Symbol.iterator]() as Cursor;
  }

  scrubBlocks(from: Uint8Array | undefined): Uint8Array | undefined {
    const cursor = this.iterate(from === undefined ? {} : { gte: from });
    try {
      let bytes = 0;
      for (let entry = cursor.next(); entry.done !== true; entry = cursor.next()) {
        const { key, value } = entry.value;
        if (bytes >= SCRUB_STEP_BYTES) return Uint8Array.from(key);
        bytes += key.length + value.length;
      }
      return undefined;
    } finally {
      cursor.return?.();
    }
  }

  /** A read-only database shares nothing with the writable one. Without a limit on open files, it loads every table. */
  scrubMetadata(): void {
    RocksDatabase.open(this.path, { ...OPTIONS, readOnly: true, maxOpenFiles: -1 }).close();
  }
}

const NO_KEY = new Uint8Array(0);

export function nextPage(cursor: Cursor, maxEntries: number): Packed {
  const page = new RecordPacker();
  for (let count = 0; count < maxEntries && page.bytes < engineLimits.iterateBytesTarget; count += 1) {
    const entry = cursor.next();
    if (entry.done === true) break;
    page.add(entry.value.key, entry.value.value);
  }
  return page.take();
}
