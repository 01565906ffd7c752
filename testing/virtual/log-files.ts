/**
 * The files of the log on a virtual disk, with a page cache. A kill keeps the cache. A power cut keeps or loses each
 * unsynced sector, and each unsynced change of a name. A sector whose sync failed stays unsynced until it is written again.
 */
import { EngineError } from '../../server/storage/engine/engine.ts';
import type { LogFolder } from '../../server/storage/log/log-folder.ts';
import { SECTOR_BYTES } from '../../server/storage/log/segment-format.ts';
import type { Device } from './device.ts';
import type { SimProcess } from './process.ts';

interface Inode {
  readonly cached: Buffer;
  readonly durable: Buffer;
}

type Names = Map<string, Inode>;
/** Makes one unsynced change durable. */
type Change = () => void;

export class LogFiles {
  /** Called with the bytes of each synced write to a segment. */
  onWrite: ((bytes: Buffer) => void) | undefined;
  /** Called when a sync has made a part of a segment or the file names durable. */
  onSync: (() => void) | undefined;
  #names: Names = new Map();
  #durableNames: Names = new Map();
  #unsyncedNames: Change[] = [];

  /** The names in the page cache. */
  get names(): readonly string[] {
    return [...this.#names.keys()];
  }
  /** The names that are certain to survive a power cut. */
  get durableNames(): readonly string[] {
    return [...this.#durableNames.keys()];
  }

  /** Returns the content that is certain to survive a power cut. The caller must not change it. */
  durable(name: string): Buffer | undefined {
    return this.#durableNames.get(name)?.durable;
  }

  inode(name: string): Inode {
    const inode = this.#names.get(name);
    if (inode === undefined) throw systemError('ENOENT', `${name} is missing`);
    return inode;
  }

  create(name: string, content: Buffer): void {
    const inode = { cached: Buffer.from(content), durable: Buffer.alloc(content.length) };
    this.#changeNames((names) => names.set(name, inode));
  }

  rename(from: string, to: string): void {
    const inode = this.inode(from);
    this.#changeNames((names) => names.set(to, inode).delete(from));
  }

  remove(name: string): void {
    if (this.#names.has(name)) this.#changeNames((names) => names.delete(name));
  }

  syncNames(): void {
    for (const change of this.#unsyncedNames.splice(0)) change();
    this.onSync?.();
  }

  /** Makes the sectors that overlap a range durable. As with O_DSYNC, the file's other sectors stay as they are. */
  syncRange({ cached, durable }: Inode, from: number, to: number): void {
    const start = from - (from % SECTOR_BYTES);
    cached.copy(durable, start, start, Math.ceil(to / SECTOR_BYTES) * SECTOR_BYTES);
    this.onSync?.();
  }

  /** Empties the page cache, of which only the changes that `choose` returns reach the disk. Returns the number of others. */
  cutPower(choose: (changes: readonly Change[]) => readonly Change[]): number {
    const changes = this.#unsyncedNames.splice(0);
    for (const inode of new Set([...this.#names.values(), ...this.#durableNames.values()]))
      for (const change of unsyncedSectors(inode)) changes.push(change);
    const kept = choose(changes);
    for (const change of kept) change();
    this.#names = new Map(this.#durableNames);
    for (const { cached, durable } of this.#names.values()) durable.copy(cached);
    return changes.length - kept.length;
  }

  /** Takes the files of another disk, including its page cache, as a volume snapshot would. */
  copyFrom(source: LogFiles): void {
    for (const [name, { cached }] of source.#names)
      this.#names.set(name, { cached: Buffer.from(cached), durable: Buffer.from(cached) });
    this.#durableNames = new Map(this.#names);
  }

  #changeNames(change: (names: Names) => void): void {
    change(this.#names);
    this.#unsyncedNames.push(() => change(this.#durableNames));
  }
}

function* unsyncedSectors({ cached, durable }: Inode): Generator<Change> {
  if (cached.equals(durable)) return;
  for (let start = 0; start < cached.length; start += SECTOR_BYTES) {
    const sector = cached.subarray(start, start + SECTOR_BYTES);
    if (!sector.equals(durable.subarray(start, start + SECTOR_BYTES))) yield () => sector.copy(durable, start);
  }
}

/** Returns the folder as one process sees it. Only `list` has a read latency, because a log can have many segments. */
export function mountLog(files: LogFiles, device: Device, process: SimProcess): LogFolder {
  const close = async (): Promise<void> => {};
  return {
    path: 'raft-log',
    list: () => device.read(process, () => files.names),
    read: (name) => device.atOnce(process, () => Buffer.from(files.inode(name).cached)),
    write: (name, content) =>
      device
        .write(process, {
          needsSpace: true,
          write: () => files.create(name, content),
          sync: () => files.syncRange(files.inode(name), 0, content.length),
        })
        .catch(rethrowAsSystemError),
    rename: (from, to) => device.write(process, { write: () => files.rename(from, to) }),
    remove: (name) => device.write(process, { isReliable: true, write: () => files.remove(name) }),
    sync: () => device.write(process, { sync: () => files.syncNames() }),
    openSynced: async (name) => {
      const inode = await device.atOnce(process, () => files.inode(name));
      const write = (bytes: Buffer, position: number): Promise<void> => {
        const end = position + bytes.length;
        if (end > inode.cached.length) throw new RangeError(`a write extends ${name}`);
        files.onWrite?.(bytes);
        return device.write(process, {
          write: () => bytes.copy(inode.cached, position),
          sync: () => files.syncRange(inode, position, end),
        });
      };
      return { write, close };
    },
    openCached: async (name) => {
      const { cached, durable } = await device.atOnce(process, () => files.inode(name));
      return {
        write: (content) => device.write(process, { write: () => content.copy(cached) }),
        writeNow: (content) => {
          if (!process.isEnded) content.copy(cached);
        },
        sync: () => device.write(process, { sync: () => cached.copy(durable) }),
        close,
      };
    },
  };
}

/** The log recognizes a full disk by the code of the system error. */
function rethrowAsSystemError(error: unknown): never {
  throw error instanceof EngineError && error.code === 'NO_SPACE' ? systemError('ENOSPC', error.message) : error;
}

function systemError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}
