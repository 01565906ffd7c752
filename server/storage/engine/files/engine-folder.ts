/** Lists the files of a RocksDB or LevelDB database, and matches them with its manifest. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists, isMissing } from '../../files.ts';
import { corruptFile, corruptionError } from './corruption.ts';
import { type Manifest, readManifest } from './manifest.ts';

const MANIFEST_NAME = /^(MANIFEST-\d+)\n$/;

/** The paths of a database's files, by file number. The engines never reuse a number. */
export interface FolderFiles {
  readonly logs: ReadonlyMap<number, string>;
  readonly tables: ReadonlyMap<number, string>;
  readonly manifests: ReadonlyMap<number, string>;
  readonly options: ReadonlyMap<number, string>;
}

/** A missing folder has no files. */
export async function listFiles(folder: string): Promise<FolderFiles> {
  const names = (await ifExists(readdir(folder))) ?? [];
  const numbered = (pattern: RegExp): ReadonlyMap<number, string> =>
    new Map(
      names.flatMap((name) => {
        const number = pattern.exec(name)?.[1];
        return number === undefined ? [] : [[Number(number), join(folder, name)] as const];
      }),
    );
  return {
    logs: numbered(/^(\d+)\.log$/),
    tables: numbered(/^(\d+)\.(?:ldb|sst)$/),
    manifests: numbered(/^MANIFEST-(\d+)$/),
    options: numbered(/^OPTIONS-(\d+)$/),
  };
}

/** Returns whether the folder has a WAL or table file that is not empty. */
export async function holdsWrites(folder: string): Promise<boolean> {
  const { logs, tables } = await listFiles(folder);
  const found = await Promise.all([...logs.values(), ...tables.values()].map((path) => ifExists(stat(path))));
  return found.some((file) => file !== undefined && file.size > 0);
}

/** Reads the manifest that CURRENT names. Rejects with CORRUPTION. */
export async function readCurrentManifest(folder: string): Promise<Manifest> {
  const current = join(folder, 'CURRENT');
  const text = await ifExists(readFile(current, 'latin1'));
  if (text === undefined) throw corruptionError(`${current} is missing`);
  const name = MANIFEST_NAME.exec(text)?.[1];
  if (name === undefined) throw corruptFile(current, 0);
  const path = join(folder, name);
  try {
    return await readManifest(path);
  } catch (error: unknown) {
    throw isMissing(error) ? corruptionError(`${path} is missing, but ${current} refers to it`) : error;
  }
}

/** Describes each table of the manifest that is missing or has another size, by its number. */
export async function findWrongTables(folder: string, manifest: Manifest): Promise<ReadonlyMap<number, string>> {
  const { tables } = await listFiles(folder);
  const found = new Map<number, string>();
  for (const [number, { size }] of manifest.tables) {
    const path = tables.get(number);
    const file = path === undefined ? undefined : await ifExists(stat(path));
    if (file === undefined) found.set(number, `the table file ${number} is missing from ${folder}`);
    else if (file.size !== size)
      found.set(number, `${path} is damaged: it has ${file.size} bytes, and ${size} were written`);
  }
  return found;
}

/** Reads the manifest of a closed database, and rejects with CORRUPTION unless its tables have the right sizes. */
export async function readCheckedManifest(folder: string): Promise<Manifest> {
  const manifest = await readCurrentManifest(folder);
  const [wrong] = (await findWrongTables(folder, manifest)).values();
  if (wrong !== undefined) throw corruptionError(wrong);
  return manifest;
}
