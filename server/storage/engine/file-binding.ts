import { directoryBytes, isDenied } from '../files.ts';
import { type Damage, EngineError, type Pause } from './engine.ts';
import { EngineFiles } from './files/engine-files.ts';
import type { EngineOptions } from './guarded-engine.ts';

/** The options with which both RocksDB and LevelDB open their database. */
export const OPEN_OPTIONS = {
  createIfMissing: true,
  compression: true,
  /** The block cache can be small: the current state is in memory, so only startup and old revisions read the engine. */
  cacheSize: 32 * 1024 * 1024,
  /** Well below the usual limit of 1,024 file descriptors, which peer and client connections also use. */
  maxOpenFiles: 500,
} as const;

/** The part of an EngineBinding that RocksDB and LevelDB share. */
export abstract class FileBinding<Database> {
  readonly location: string;
  protected readonly files: EngineFiles;
  protected opened: Database | undefined;
  #lastBytes = 0;

  /** `loadedValue` decodes a value as the engine stores it. */
  constructor(location: string, options?: EngineOptions, loadedValue = (stored: Buffer): Buffer => stored) {
    this.location = location;
    this.files = new EngineFiles(location, {
      tryLock: () => this.tryLock(),
      flush: (key) => this.flush(key),
      loadedValue,
      onWalRepaired: options?.onWalRepaired,
    });
  }

  /** See `EngineFilesDeps`. */
  protected abstract tryLock(): Promise<void>;
  /** See `Flush`. */
  protected abstract flush(key: Buffer): Promise<void>;

  refuseLocked(): Promise<void> {
    return this.files.refuseLocked();
  }

  /** Without access to the files it returns the last size, so that the member still reports its status. */
  async allocatedBytes(): Promise<number> {
    try {
      this.#lastBytes = await directoryBytes(this.location);
    } catch (error: unknown) {
      if (!isDenied(error)) throw error;
    }
    return this.#lastBytes;
  }

  checkFiles(pause: Pause): Promise<void> {
    return this.files.scrub(pause);
  }

  findDamage(): Promise<Damage | undefined> {
    return this.files.findDamage();
  }

  repairFiles(): Promise<string | undefined> {
    return this.files.repair();
  }

  prepareWalRepair(): Promise<boolean> {
    return this.files.prepareWalRepair();
  }

  hasLostLock(): boolean {
    return this.files.hasLostLock();
  }

  protected get database(): Database {
    if (this.opened === undefined) throw new EngineError('CLOSED', 'the database is not open');
    return this.opened;
  }
}
