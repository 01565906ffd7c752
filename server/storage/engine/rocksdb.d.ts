/** Types for the parts of the `rocksdb` package that RocksdbEngine uses. The package ships none. */
declare module 'rocksdb' {
  export type Callback<T = void> = (error: Error | null | undefined, value: T) => void;

  export interface OpenOptions {
    createIfMissing?: boolean;
    errorIfExists?: boolean;
    compression?: boolean;
    cacheSize?: number;
    writeBufferSize?: number;
    maxOpenFiles?: number;
  }

  /** A chained batch, which can be written only once. */
  export interface Batch {
    put(key: Buffer, value: Buffer): void;
    del(key: Buffer): void;
    write(options: { sync: boolean }, callback: Callback): void;
  }

  export interface Iterator {
    /** The binding's read-ahead cache, in reverse order: `pop` yields a key, then its value, then the next key. */
    readonly cache?: Buffer[] | null;
    next(callback: (error: Error | null | undefined, key?: Buffer, value?: Buffer) => void): void;
    end(callback: Callback): void;
  }

  export interface Database {
    open(options: OpenOptions, callback: Callback): void;
    close(callback: Callback): void;
    getMany(keys: Buffer[], options: { asBuffer: true }, callback: Callback<(Buffer | undefined)[]>): void;
    batch(): Batch;
    iterator(options: { gte: Buffer; lt: Buffer; highWaterMark: number }): Iterator;
    compactRange(start: Buffer, end: Buffer, callback: Callback): void;
  }

  const rocksdb: (location: string) => Database;
  export default rocksdb;
}
