/**
 * Checks a member's `strace -f -yy` output for these durability rules:
 *
 *   - A response that contains a value is sent only after a synced write of that value, to a file whose name is synced.
 *   - A file is fsynced before it is renamed into place.
 *   - A segment is deleted only after the state of its values is in a synced table, which a synced manifest names.
 */
import { basename, dirname } from 'node:path';

export const TRACED_CALLS =
  'openat,rename,renameat,renameat2,unlink,write,writev,pwrite64,pwritev,fsync,fdatasync,sendto,sendmsg';

export interface Order {
  /** The rule violations, each with its line number in the trace. */
  readonly problems: readonly string[];
  /** The values that appeared in a response. */
  readonly answered: ReadonlySet<string>;
  /** The number of synced writes that contained each value. */
  readonly syncedWrites: ReadonlyMap<string, number>;
  readonly deletedSegments: number;
}

interface File {
  /** The values that were written to the file. */
  readonly values: Set<string>;
  readonly synced: Set<string>;
  /** Whether the file was written since its last fsync. */
  isDirty: boolean;
  /** Whether the directory was fsynced since the file was created or renamed. */
  isNamed: boolean;
  /** Whether the file was opened with O_DSYNC, so that each write is durable when it returns. */
  syncsWrites: boolean;
}

const CALL = /^(\d+) +(\w+)\((.*)$/;
const RESUMED = /^(\d+) +<\.\.\. \w+ resumed>/;
const UNFINISHED = ' <unfinished ...>';
/** The engine's info logs, which recovery does not read. */
const INFO_LOGS = /^LOG/;

/** Checks a trace. `folder` is the data directory, and `value` matches the values that the test wrote. */
export function checkSyncOrder(trace: Iterable<string>, folder: string, value: RegExp): Order {
  const order = new OrderReader(folder, value);
  let place = 0;
  for (const line of trace) order.read(line, (place += 1));
  return order;
}

class OrderReader implements Order {
  readonly problems: string[] = [];
  readonly answered = new Set<string>();
  readonly syncedWrites = new Map<string, number>();
  deletedSegments = 0;
  /** The values of synced tables whose manifest was synced after them. */
  readonly #flushed = new Set<string>();
  readonly #folder: string;
  readonly #value: RegExp;
  readonly #files = new Map<string, File>();
  /** For each thread, the effect to apply when its unfinished system call returns. */
  readonly #open = new Map<string, () => void>();

  constructor(folder: string, value: RegExp) {
    this.#folder = folder;
    this.#value = new RegExp(value, 'g');
  }

  read(line: string, place: number): void {
    const resumed = RESUMED.exec(line)?.[1];
    if (resumed !== undefined) {
      this.#open.get(resumed)?.();
      this.#open.delete(resumed);
      return;
    }
    const [, thread = '', name = '', args = ''] = CALL.exec(line) ?? [];
    if (name === '') return;
    const finish = this.#begin(name, args, place);
    if (line.endsWith(UNFINISHED)) this.#open.set(thread, finish);
    else finish();
  }

  /** Handles the start of a system call. Returns the effect to apply when the call returns. */
  #begin(name: string, args: string, place: number): () => void {
    const path = /^\d+<([^>]*)>/.exec(args)?.[1] ?? '';
    switch (name) {
      case 'fsync':
      case 'fdatasync':
        return this.#sync(path);
      case 'openat':
        return () => this.#opened(args);
      case 'rename':
      case 'renameat':
      case 'renameat2':
        return () => this.#renamed(args, place);
      case 'unlink':
        return () => this.#deleted(args, place);
      default:
        if (path.startsWith('TCP')) {
          this.#sent(args, place);
          return () => undefined;
        }
        return path.startsWith(`${this.#folder}/`) ? () => this.#written(path, args) : () => undefined;
    }
  }

  #opened(args: string): void {
    const [path = ''] = pathsIn(args);
    if (!path.startsWith(`${this.#folder}/`) || !/O_WRONLY|O_RDWR/.test(args)) return;
    const isNamed = !args.includes('O_CREAT');
    const file = this.#files.getOrInsert(path, {
      values: new Set(),
      synced: new Set(),
      isDirty: false,
      isNamed,
      syncsWrites: false,
    });
    file.syncsWrites = args.includes('O_DSYNC');
  }

  #written(path: string, args: string): void {
    const file = this.#files.get(path);
    if (file === undefined) return;
    file.isDirty ||= !file.syncsWrites;
    for (const found of new Set(args.match(this.#value))) {
      file.values.add(found);
      if (!file.syncsWrites) continue;
      file.synced.add(found);
      this.syncedWrites.set(found, (this.syncedWrites.get(found) ?? 0) + 1);
    }
  }

  /** An fsync covers only what was written before it started. */
  #sync(path: string): () => void {
    const file = this.#files.get(path);
    if (file !== undefined) {
      const found = [...file.values];
      const flushed = path.includes('MANIFEST') && file.isDirty ? this.#durableValues('.sst') : [];
      file.isDirty = false;
      return () => {
        for (const one of found) file.synced.add(one);
        for (const one of flushed) this.#flushed.add(one);
      };
    }
    const inside = [...this.#files].filter(([name]) => dirname(name) === path);
    return () => {
      for (const [, one] of inside) one.isNamed = true;
    };
  }

  #durableValues(extension: string): readonly string[] {
    return [...this.#files].flatMap(([path, { synced, isNamed }]) =>
      isNamed && path.endsWith(extension) ? [...synced] : [],
    );
  }

  #renamed(args: string, place: number): void {
    const [from = '', to = ''] = pathsIn(args);
    const file = this.#files.get(from);
    if (file === undefined) return;
    if (file.isDirty && !INFO_LOGS.test(basename(from))) this.#report(place, `${from} is renamed before it is synced`);
    this.#files.delete(from);
    this.#files.set(to, { ...file, isNamed: false });
  }

  #deleted(args: string, place: number): void {
    const [path = ''] = pathsIn(args);
    const values = this.#files.get(path)?.values ?? new Set();
    this.#files.delete(path);
    if (!path.endsWith('.seg')) return;
    this.deletedSegments += 1;
    const [unflushed] = values.difference(this.#flushed);
    if (unflushed !== undefined) this.#report(place, `${path} is deleted before ${unflushed} is flushed`);
  }

  #sent(args: string, place: number): void {
    for (const [shown] of args.matchAll(this.#value)) {
      this.answered.add(shown);
      const isKept = this.#flushed.has(shown) || this.#durableValues('.seg').includes(shown);
      if (!isKept) this.#report(place, `${shown} is answered before it is synced`);
    }
  }

  #report(place: number, what: string): void {
    this.problems.push(`line ${place}: ${what}`);
  }
}

/** Returns the quoted strings among a system call's arguments. */
function pathsIn(args: string): readonly string[] {
  return Array.from(args.matchAll(/"([^"]*)"/g), ([, path = '']) => path);
}
