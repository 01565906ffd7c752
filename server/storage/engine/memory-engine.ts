/** The engine of in-memory members (`quorate dev`, tests, the simulator), with the real validation and write queue. */
import { byteStringFrom, bytesFrom, type ByteString } from '../../lib/bytes.ts';
import type { EngineBinding } from './engine-binding.ts';
import { type EngineIterator, engineLimits, type EngineOp, type KeyRange, type Pair } from './engine.ts';
import { GuardedEngine } from './guarded-engine.ts';
import { MemoryDisk, type MemoryDiskHooks } from './memory-disk.ts';

export class MemoryEngine extends GuardedEngine {
  readonly disk: MemoryDisk;

  constructor(disk: MemoryDisk = new MemoryDisk()) {
    super(new MemoryBinding(disk));
    this.disk = disk;
  }

  /** Simulates a power failure, and returns a new, unopened engine on the surviving data. See `MemoryDisk.crash`. */
  crash(options: { keepUnsynced?: number; hooks?: MemoryDiskHooks } = {}): MemoryEngine {
    return new MemoryEngine(this.disk.crash(options));
  }
}

class MemoryBinding implements EngineBinding {
  readonly name = 'memory';
  readonly #disk: MemoryDisk;

  constructor(disk: MemoryDisk) {
    this.#disk = disk;
  }

  async open(): Promise<void> {
    this.#disk.lock();
  }

  async close(): Promise<void> {
    this.#disk.unlock();
  }

  write(batches: readonly (readonly EngineOp[])[], sync: boolean): Promise<void> {
    return this.#disk.write(batches, sync);
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return keys.map((key) => this.#disk.table.get(byteStringFrom(key)));
  }

  iterate(range: KeyRange): EngineIterator {
    let unread = this.#disk.table.entries(byteStringFrom(range.gte), byteStringFrom(range.lt)).values();
    return {
      next: async (maxEntries) => takePage(unread, maxEntries),
      close: async () => {
        unread = [].values();
      },
    };
  }

  async compactRange(): Promise<void> {
    // Deleted entries are freed at once, so there is nothing to compact.
  }

  async allocatedBytes(): Promise<number> {
    return this.#disk.table.bytes;
  }

  async checkFiles(): Promise<void> {
    // An in-memory engine has no files.
  }
}

/** Takes the next page of an `EngineIterator` from a snapshot in memory. */
export function takePage(unread: Iterator<readonly [ByteString, Buffer]>, maxEntries: number): readonly Pair[] {
  const pairs: Pair[] = [];
  let bytes = 0;
  while (pairs.length < maxEntries && bytes < engineLimits.iterateBytesTarget) {
    const entry = unread.next();
    if (entry.done === true) break;
    const [key, value] = entry.value;
    pairs.push([bytesFrom(key), Buffer.from(value)]);
    bytes += key.length + value.length;
  }
  return pairs;
}
