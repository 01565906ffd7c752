/** Lists the files in an engine's directory and matches them with its manifest. */
import { readdirSync, readFileSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists, isMissing } from '../../files.ts';
import { corruptFile, corruptionError } from './corruption.ts';
import { type Manifest, readManifest } from './manifest.ts';
import type { TableFile } from './table-cursor.ts';

const LOG = /^(\d+)\.log$/;
const TABLE = /^(\d+)\.(?:ldb|sst)$/;
const MANIFEST = /^MANIFEST-(\d+)$/;
const MANIFEST_NAME = /^(MANIFEST-(\d+))\n$/;

/** The names of the WAL, table and manifest files, by file number. The engines never reuse a number. */
export interface FolderNames {
  readonly logs: ReadonlyMap<number, string>;
  readonly tables: ReadonlyMap<number, string>;
  readonly manifests: ReadonlyMap<number, string>;
}

export class EngineFolder {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  /** Lists the WAL and table files. Rejects if the directory does not exist. */
  async names(): Promise<FolderNames> {
    return classify(await readdir(this.path));
  }

  namesSync(): FolderNames {
    return classify(readdirSync(this.path));
  }

  /** Returns the manifest that CURRENT names, or undefined if CURRENT cannot be read. */
  currentManifestSync(): { readonly number: number; readonly path: string } | undefined {
    try {
      const [, name, number] = MANIFEST_NAME.exec(readFileSync(join(this.path, 'CURRENT'), 'latin1')) ?? [];
      return name === undefined ? undefined : { number: Number(number), path: join(this.path, name) };
    } catch {
      return undefined;
    }
  }

  walPath(number: number): string {
    return join(this.path, `${String(number).padStart(6, '0')}.log`);
  }

  /** Reads the current manifest, or returns undefined if CURRENT is missing. Rejects with CORRUPTION. */
  async readManifest(): Promise<Manifest | undefined> {
    const current = join(this.path, 'CURRENT');
    const text = await ifExists(readFile(current));
    if (text === undefined) return undefined;
    const name = MANIFEST_NAME.exec(text.toString('latin1'))?.[1];
    if (name === undefined) throw corruptFile(current, 0);
    const path = join(this.path, name);
    try {
      return await readManifest(path);
    } catch (error: unknown) {
      throw isMissing(error) ? corruptionError(`${path} is missing, but ${current} refers to it`) : error;
    }
  }

  /** Reads the manifest of an open engine. Retries once, because the engine may switch manifests during the read. */
  async readLiveManifest(): Promise<Manifest | undefined> {
    try {
      return await this.readManifest();
    } catch {
      return this.readManifest();
    }
  }

  /** Returns the manifest's tables with their paths, or undefined if one is missing, as happens after a compaction. */
  tableFilesOf({ tables }: Manifest, names: FolderNames): readonly TableFile[] | undefined {
    const files = [...tables].flatMap(([number, table]) => {
      const name = names.tables.get(number);
      return name === undefined ? [] : [{ ...table, path: join(this.path, name) }];
    });
    return files.length === tables.size ? files : undefined;
  }

  /** Returns the paths of the WAL files that the engine would replay, in order. */
  walFilesOf({ firstWal }: Manifest, { logs }: FolderNames): readonly string[] {
    const replayed = [...logs].filter(([number]) => number >= firstWal).sort(([a], [b]) => a - b);
    return replayed.map(([, name]) => join(this.path, name));
  }
}

function classify(names: readonly string[]): FolderNames {
  return { logs: numbered(names, LOG), tables: numbered(names, TABLE), manifests: numbered(names, MANIFEST) };
}

function numbered(names: readonly string[], pattern: RegExp): Map<number, string> {
  const found = new Map<number, string>();
  for (const name of names) {
    const number = pattern.exec(name)?.[1];
    if (number !== undefined) found.set(Number(number), name);
  }
  return found;
}
