/**
 * What `strace -f -yy` saw of a member, read for one question: was everything on the disk before anybody relied on it?
 *
 *   - An answer that shows a value is sent after the sync of a file that holds the value, and of the folder that names the file.
 *   - What is renamed into place was synced before.
 *   - An old log goes when all that replaces it is synced.
 */
import { basename, dirname } from 'node:path';

/** The calls that matter here. */
export const TRACED_CALLS =
  'openat,rename,renameat,renameat2,unlink,write,writev,pwrite64,pwritev,fsync,fdatasync,sendto,sendmsg';

export interface Order {
  /** Each breach with the line where it shows. */
  readonly problems: readonly string[];
  /** Values that an answer has shown. */
  readonly answered: ReadonlySet<string>;
}

interface File {
  /** Values that were written to it. */
  readonly values: Set<string>;
  readonly synced: Set<string>;
  /** Something was written since the last sync. */
  isDirty: boolean;
  /** Its folder was synced since it got its name. */
  isNamed: boolean;
}

const CALL = /^(\d+) +(\w+)\((.*)$/;
const RESUMED = /^(\d+) +<\.\.\. \w+ resumed>/;
const UNFINISHED = ' <unfinished ...>';
/** RocksDB's own notes, which nobody reads at a start. */
const NOTES = /^LOG/;

/** `folder`: of the member's data. `value`: matches the values that were written and read. */
export function orderOf(trace: Iterable<string>, folder: string, value: RegExp): Order {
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
  /** By thread: what follows from the call that it is in the middle of. */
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

  /** `args`: all between the brackets. What it answers is done when the call has returned. */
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

  /** Holds for what was written before it began. */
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
    if (file.isDirty && !NOTES.test(basename(from))) this.#say(place, `${from} is renamed before it is synced`);
    this.#files.delete(from);
    this.#files.set(to, { ...file, isNamed: false });
  }

  #deleted(args: string, place: number): void {
    const [path = ''] = pathsIn(args);
    this.#files.delete(path);
    if (!path.endsWith('.log')) return;
    for (const [other, { isDirty }] of this.#files) {
      if (isDirty && /\.(sst|ldb)$|MANIFEST/.test(other)) this.#say(place, `${path} goes before ${other} is synced`);
    }
  }

  #sent(args: string, place: number): void {
    for (const [shown] of args.matchAll(this.#value)) {
      this.answered.add(shown);
      const isKept = [...this.#files.values()].some(({ synced, isNamed }) => isNamed && synced.has(shown));
      if (!isKept) this.#say(place, `${shown} is answered before it is synced`);
    }
  }

  #say(place: number, what: string): void {
    this.problems.push(`line ${place}: ${what}`);
  }
}

/** Those that stand in quotes. */
function pathsIn(args: string): readonly string[] {
  return Array.from(args.matchAll(/"([^"]*)"/g), ([, path = '']) => path);
}
