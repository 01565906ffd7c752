import { directoryBytes } from '../files.js';
import { type Damage, EngineError, type Pause } from './engine.js';
import { EngineFiles } from './files/engine-files.js';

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
export class FileBinding<Database> {
  readonly location: string;
  protected readonly files: EngineFiles;
  protected opened: Database | undefined;

  /** `loadedValue` decodes a value as the engine stores it. */
  constructor(location: string, loadedValue?: (stored: Buffer) => Buffer) {
    this.location = location;
    this.files = new EngineFiles(location, loadedValue);
  }

  allocatedBytes(): Promise<number> {
    return directoryBytes(this.location);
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

  protected get database(): Database {
    if (this.opened === undefined) throw new EngineError('CLOSED', 'the database is not open');
    return this.opened;
  }
}
