/** Returns the real storage engine wrapper, with its guards and write queue, on a simulated disk, for one process. */
import { byteStringFrom } from '../../server/lib/bytes.ts';
import type { EngineBinding } from '../../server/storage/engine/engine-binding.ts';
import type { Engine, EngineIterator, EngineOp, KeyRange } from '../../server/storage/engine/engine.ts';
import { GuardedEngine } from '../../server/storage/engine/guarded-engine.ts';
import { takePage } from '../../server/storage/engine/memory-engine.ts';
import type { SimProcess } from './process.ts';
import type { VirtualDisk } from './disk.ts';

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
    const unread = this.#disk.entries(byteStringFrom(range.gte), byteStringFrom(range.lt)).values();
    this.#disk.iteratorOpened();
    return {
      next: (maxEntries) => this.#disk.read(this.#process, () => takePage(unread, maxEntries)),
      close: async () => {
        if (!this.#process.isEnded) this.#disk.iteratorClosed();
      },
    };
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
