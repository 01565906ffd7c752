/** Converts and inspects data directories. Child processes import this file too, so it does not use Vitest. */
import { hash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { everyKey, everyStateKey } from '../../../../server/storage/codec/keys.ts';
import { type Conversion, convertStore } from '../../../../server/storage/conversion/convert-store.ts';
import { OldStore } from '../../../../server/storage/conversion/old-store.ts';
import { identityFileIn } from '../../../../server/storage/data-dir/data-directory.ts';
import { diskStore } from '../../../../server/storage/data-dir/disk-store.ts';
import { type OldEngine, readIdentity } from '../../../../server/storage/data-dir/identity.ts';
import type { Pair } from '../../../../server/storage/engine/engine.ts';
import { readLog } from '../../../../server/storage/log/read-log.ts';

/** Converts the directory of a member that is named m1. */
export function convert(directory: string, overrides: Partial<Conversion> = {}): Promise<void> {
  return convertStore({
    directory,
    identityFile: identityFileIn(directory),
    owner: { identity: { clusterId: 0n, memberId: 0n }, name: 'm1' },
    newDisk: () => diskStore(directory),
    onProgress: () => nextTurn(),
    ...overrides,
  });
}

/** Returns the hash of each file below the directory, and 'folder' for each folder, by relative path. */
export async function filesOf(directory: string): Promise<Readonly<Record<string, string>>> {
  const files: Record<string, string> = {};
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    files[relative(directory, path)] = entry.isDirectory() ? 'folder' : hash('sha1', await readFile(path));
  }
  return files;
}

export async function oldPairs(directory: string, engine: OldEngine = 'classic-level'): Promise<readonly Pair[]> {
  const store = await OldStore.open(directory, engine);
  return (await Array.fromAsync(store.pages(everyKey))).flat();
}

/** Returns all that a converted directory stores, in a form that is equal for two conversions of the same data. */
export async function contentOf(directory: string) {
  const { engine, logFolder } = diskStore(directory);
  await engine.open({ isReadOnly: true });
  try {
    const iterator = engine.iterate(everyStateKey);
    const state: string[] = [];
    for (let page = await iterator.next(1_000); page.length > 0; page = await iterator.next(1_000))
      state.push(...page.map(([key, value]) => `${key.toString('hex')} ${value.toString('hex')}`));
    const { metadata, hardState, entries } = await readLog(logFolder);
    return {
      names: (await readdir(directory)).sort(),
      identity: await readIdentity(identityFileIn(directory)),
      metadata,
      hardState,
      entries: entries.map((entry) => ({ ...entry, data: Buffer.from(entry.data).toString('hex') })),
      state,
    };
  } finally {
    await engine.close();
  }
}
