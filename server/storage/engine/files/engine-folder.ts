/** The folder of an engine: which files are there, and which of them its manifest names. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifThere, isMissing } from '../../files.js';
import { damagedFile, damagedFiles } from './corruption.js';
import { type Manifest, readManifest } from './manifest.js';
import type { TablePlace } from './table-cursor.js';

const LOG = /^(\d+)\.log$/;
const TABLE = /^(\d+)\.(?:ldb|sst)$/;
const MANIFEST_NAME = /^(MANIFEST-\d+)\n$/;

/** The names by the number in them, which never comes again. */
export interface FolderNames {
  readonly logs: ReadonlyMap<number, string>;
  readonly tables: ReadonlyMap<number, string>;
}

export class EngineFolder {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  /** Rejects when there is no folder. */
  async names(): Promise<FolderNames> {
    const names = await readdir(this.path);
    return { logs: numbered(names, LOG), tables: numbered(names, TABLE) };
  }

  /** Undefined when no database was ever made here. Rejects with EngineError CORRUPTION. */
  async readManifest(): Promise<Manifest | undefined> {
    const current = join(this.path, 'CURRENT');
    const text = await ifThere(readFile(current));
    if (text === undefined) return undefined;
    const name = MANIFEST_NAME.exec(text.toString('latin1'))?.[1];
    if (name === undefined) throw damagedFile(current, 0);
    const path = join(this.path, name);
    try {
      return await readManifest(path);
    } catch (error: unknown) {
      throw isMissing(error) ? damagedFiles(`${path} is missing, which ${current} names`) : error;
    }
  }

  /** While the engine works, which may begin the next manifest between two reads here. */
  async readLiveManifest(): Promise<Manifest | undefined> {
    try {
      return await this.readManifest();
    } catch {
      return this.readManifest();
    }
  }

  /** Undefined when one is gone: while the engine works, it makes one table of several. */
  placesOf({ tables }: Manifest, names: FolderNames): readonly TablePlace[] | undefined {
    const places = [...tables].flatMap(([number, table]) => {
      const name = names.tables.get(number);
      return name === undefined ? [] : [{ ...table, path: join(this.path, name) }];
    });
    return places.length === tables.size ? places : undefined;
  }

  /** The log files that the engine would replay, in their order. */
  logsOf({ firstLog }: Manifest, { logs }: FolderNames): readonly string[] {
    const replayed = [...logs].filter(([number]) => number >= firstLog).sort(([a], [b]) => a - b);
    return replayed.map(([, name]) => join(this.path, name));
  }
}

function numbered(names: readonly string[], pattern: RegExp): Map<number, string> {
  const found = new Map<number, string>();
  for (const name of names) {
    const number = pattern.exec(name)?.[1];
    if (number !== undefined) found.set(Number(number), name);
  }
  return found;
}
