/**
 * A log folder in memory, with a page cache. A kill keeps the cache. A power cut keeps or loses each unsynced sector, and
 * each unsynced change of a name, independently of the others.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { LogFolder } from '../../../../server/storage/log/log-folder.ts';
import { SECTOR_BYTES } from '../../../../server/storage/log/segment-format.ts';

interface Inode {
  cached: Buffer;
  durable: Buffer;
}

type Names = Map<string, Inode>;

/** The moments at which a process can end or an operation can fail. A sync follows its write as a step of its own. */
export type Step = 'read' | 'open' | 'create' | 'write' | 'sync' | 'rename' | 'remove' | 'sync folder' | 'mark';

export const systemError = (code: string): Error => Object.assign(new Error(code), { code });

export class VirtualFolder {
  /** Called before each step. It may throw, or end the process with `kill` or `cutPower`. */
  onStep: (step: Step) => void = () => undefined;
  /** A new file that would exceed this total fails with ENOSPC, after it has taken the remaining space. */
  capacity = Infinity;
  openFiles = 0;
  readonly #random: Random;
  #names: Names = new Map();
  #durableNames: Names = new Map();
  #unsynced: ((names: Names) => void)[] = [];
  #process = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  get files(): ReadonlyMap<string, Buffer> {
    return new Map([...this.#names].map(([name, { cached }]) => [name, Buffer.from(cached)]));
  }

  get bytes(): number {
    return this.#names.values().reduce((sum, { cached }) => sum + cached.length, 0);
  }

  /** Changes or deletes a file durably, as another program or a faulty disk would. */
  tamper(name: string, content: Buffer | undefined): void {
    const inode = content && { cached: Buffer.from(content), durable: Buffer.from(content) };
    for (const names of [this.#names, this.#durableNames]) {
      if (inode === undefined) names.delete(name);
      else names.set(name, inode);
    }
  }

  /** The operations of the running process never settle. */
  kill(): void {
    this.#process += 1;
    this.openFiles = 0;
    this.onStep = () => undefined;
  }

  cutPower(): void {
    this.kill();
    for (const change of this.#unsynced.splice(0)) if (this.#random.below(2) === 0) change(this.#durableNames);
    this.#names = new Map(this.#durableNames);
    for (const inode of this.#names.values()) {
      const keptShare = [0, 1, 2, 3, 4][this.#random.below(5)] ?? 0;
      for (let at = 0; at < inode.durable.length; at += SECTOR_BYTES)
        if (this.#random.below(4) < keptShare) inode.cached.copy(inode.durable, at, at, at + SECTOR_BYTES);
      inode.cached = Buffer.from(inode.durable);
    }
  }

  /** Returns the folder as the running process sees it. */
  mount(): LogFolder {
    const process = this.#process;
    const isAlive = () => process === this.#process;
    const step = async <T>(name: Step, effect: () => T): Promise<T> => {
      // Random delays interleave the background tasks with the appends.
      for (let turns = this.#random.below(8); turns >= 0; turns -= 1) await Promise.resolve();
      if (isAlive()) this.onStep(name);
      return isAlive() ? effect() : new Promise<never>(() => undefined);
    };
    const open = (name: string) => step('open', () => ((this.openFiles += 1), this.#inode(name)));
    const close = async () => void (this.openFiles -= Number(isAlive()));
    return {
      path: 'log',
      list: () => step('read', () => [...this.#names.keys()]),
      read: (name) => step('read', () => Buffer.from(this.#inode(name).cached)),
      write: async (name, content) => {
        const inode = await step('create', () => this.#create(name, content));
        await step('sync', () => (inode.durable = Buffer.from(inode.cached)));
      },
      rename: (from, to) =>
        step('rename', () => {
          const inode = this.#inode(from);
          this.#change((names) => names.set(to, inode).delete(from));
        }),
      remove: (name) => step('remove', () => this.#change((names) => names.delete(name))),
      sync: () =>
        step('sync folder', () => {
          this.#durableNames = new Map(this.#names);
          this.#unsynced = [];
        }),
      findDamage: (name, bytes) =>
        step('read', () =>
          this.#names.get(name)?.cached.length === bytes ? undefined : `log/${name} is missing or short`,
        ),
      openSynced: async (name) => {
        const inode = await open(name);
        const write = async (bytes: Buffer, position: number) => {
          const [start, end] = [position - (position % SECTOR_BYTES), position + bytes.length];
          if (end > inode.cached.length) throw new Error(`a write extends ${name}`);
          // A kill can interrupt a write between two pages.
          const middle = Math.max(position, start + SECTOR_BYTES * this.#random.below(4));
          await step('write', () => bytes.copy(inode.cached, position, 0, middle - position));
          await step('write', () => bytes.copy(inode.cached, position));
          // As with O_DSYNC, only the sectors of this write become durable.
          const sectorsEnd = Math.ceil(end / SECTOR_BYTES) * SECTOR_BYTES;
          await step('sync', () => inode.cached.copy(inode.durable, start, start, sectorsEnd));
        };
        return { write, close, isLost: () => this.#names.get(name) !== inode };
      },
      openCached: async (name) => {
        const inode = await open(name);
        return {
          write: (content) => step('write', () => void content.copy(inode.cached)),
          writeNow: (content) => {
            if (isAlive()) this.onStep('mark');
            if (isAlive()) content.copy(inode.cached);
          },
          sync: () => step('sync', () => void inode.cached.copy(inode.durable)),
          close,
        };
      },
    };
  }

  #inode(name: string): Inode {
    const inode = this.#names.get(name);
    if (inode === undefined) throw systemError('ENOENT');
    return inode;
  }

  #create(name: string, content: Buffer): Inode {
    const room = Math.max(0, this.capacity - this.bytes);
    const inode = {
      cached: Buffer.from(content.subarray(0, room)),
      durable: Buffer.alloc(this.#random.below(1 + Math.min(room, content.length))),
    };
    this.#change((names) => names.set(name, inode));
    if (room < content.length) throw systemError('ENOSPC');
    return inode;
  }

  #change(change: (names: Names) => void): void {
    change(this.#names);
    this.#unsynced.push(change);
  }
}
