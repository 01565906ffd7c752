/** Returns the real storage engine wrapper, with its guards and write queue, on a simulated disk, for one process. */
import { type ByteString, byteStringFrom, bytesFrom } from '../../server/lib/bytes.js';
import type { EngineBinding } from '../../server/storage/engine/engine-binding.js';
import {
  type Engine,
  type EngineIterator,
  engineLimits,
  type EngineOp,
  type KeyRange,
} from '../../server/storage/engine/engine.js';
import { GuardedEngine } from '../../server/storage/engine/guarded-engine.js';
import type { SimProcess } from './process.js';
import type { VirtualDisk } from './disk.js';

export function simEngine(disk: VirtualDisk, process: SimProcess): Engine {
  return new GuardedEngine(new SimBinding(disk, process));
}

class SimBinding implements EngineBinding {
  readonly name = 'memory';
  readonly #disk: VirtualDisk;
  readonly #process: SimProcess;

  constructor(disk: VirtualDisk, process: SimProcess) {
    this.#disk = disk;
    this.#process = process;
  }

  open(): Promise<void> {
    return this.#disk.read(this.#process, () => this.#disk.open(this.#process));
  }

  async close(): Promise<void> {
    this.#disk.close();
  }

  write(batches: readonly (readonly EngineOp[])[], sync: boolean): Promise<void> {
    return this.#disk.write(this.#process, batches, sync);
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#disk.getMany(this.#process, keys);
  }

  iterate(range: KeyRange): EngineIterator {
    return new SimIterator(this.#disk, this.#process, range);
  }

  async compactRange(): Promise<void> {
    // The simulated disk frees deleted entries at once.
  }

  async allocatedBytes(): Promise<number> {
    return this.#disk.bytes;
  }

  async checkFiles(): Promise<void> {
    // There are no files to scrub. Bits flip only while a member is down, and startup must detect that.
  }
}

class SimIterator implements EngineIterator {
  readonly #disk: VirtualDisk;
  readonly #process: SimProcess;
  readonly #entries: readonly (readonly [ByteString, Buffer])[];
  #position = 0;

  constructor(disk: VirtualDisk, process: SimProcess, range: KeyRange) {
    this.#disk = disk;
    this.#process = process;
    this.#entries = disk.entries(byteStringFrom(range.gte), byteStringFrom(range.lt));
    disk.iteratorOpened();
  }

  next(maxEntries: number): Promise<readonly (readonly [key: Buffer, value: Buffer])[]> {
    return this.#disk.read(this.#process, () => this.#take(maxEntries));
  }

  async close(): Promise<void> {
    if (!this.#process.isEnded) this.#disk.iteratorClosed();
  }

  #take(maxEntries: number): readonly (readonly [Buffer, Buffer])[] {
    const pairs: (readonly [Buffer, Buffer])[] = [];
    let bytes = 0;
    while (pairs.length < maxEntries && bytes < engineLimits.iterateBytesTarget) {
      const entry = this.#entries[this.#position];
      if (entry === undefined) break;
      const [key, value] = entry;
      pairs.push([bytesFrom(key), value]);
      bytes += key.length + value.length;
      this.#position += 1;
    }
    return pairs;
  }
}
