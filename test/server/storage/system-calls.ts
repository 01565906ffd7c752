/**
 * Checks a member's `strace -f -yy` output for these durability rules:
 *
 *   - A response that contains a value is sent only after the fsync of a file with that value, and of its directory.
 *   - A file is fsynced before it is renamed into place.
 *   - An old WAL file is deleted only after the files that replace it are fsynced.
 */
import { basename, dirname } from 'node:path';

export const TRACED_CALLS =
  'openat,rename,renameat,renameat2,unlink,write,writev,pwrite64,pwritev,fsync,fdatasync,sendto,sendmsg';

export interface Order {
  /** The rule violations, each with its line number in the trace. */
  readonly problems: readonly string[];
  /** The values that appeared in a response. */
  readonly answered: ReadonlySet<string>;
}

interface File {
  /** The values that were written to the file. */
  readonly values: Set<string>;
  readonly synced: Set<string>;
  /** Whether the file was written since its last fsync. */
  isDirty: boolean;
  /** Whether the directory was fsynced since the file was created or renamed. */
  isNamed: boolean;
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
    if (!args.includes('O_CREAT') || !path.startsWith(`${this.#folder}/`) || this.#files.has(path)) return;
    this.#files.set(path, { values: new Set(), synced: new Set(), isDirty: false, isNamed: false });
  }

  #written(path: string, args: string): void {
    const file = this.#files.get(path);
    if (file === undefined) return;
    file.isDirty = true;
    for (const [found] of args.matchAll(this.#value)) file.values.add(found);
  }

  /** An fsync covers only what was written before it started. */
  #sync(path: string): () => void {
    const file = this.#files.get(path);
    if (file !== undefined) {
      const found = [...file.values];
      file.isDirty = false;
      return () => found.forEach((one) => file.synced.add(one));
    }
    const inside = [...this.#files].filter(([name]) => dirname(name) === path);
    return () => {
      for (const [, one] of inside) one.isNamed = true;
    };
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
    this.#files.delete(path);
    if (!path.endsWith('.log')) return;
    for (const [other, { isDirty }] of this.#files) {
      if (isDirty && /\.(sst|ldb)$|MANIFEST/.test(other)) this.#report(place, `${path} goes before ${other} is synced`);
    }
  }

  #sent(args: string, place: number): void {
    for (const [shown] of args.matchAll(this.#value)) {
      this.answered.add(shown);
      const isKept = [...this.#files.values()].some(({ synced, isNamed }) => isNamed && synced.has(shown));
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
