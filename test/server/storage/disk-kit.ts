/** Helpers for the tests of a store on a real disk. */
import { hash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { assert } from '../../../common/assert.ts';
import { openDataDirectory } from '../../../server/storage/data-dir/data-directory.ts';
import { diskStore } from '../../../server/storage/data-dir/disk-store.ts';
import type { SaveBatch } from '../../../server/storage/member-store.ts';
import { copyRunning } from '../../harness/running-copy.ts';
import { dumpState, entry, hard, meta, openStore, stateUpTo } from './member-kit.ts';

/** A segment has room for about ten entries. */
export const SEGMENT_SIZES = { segmentBytes: 4096, reservedBytes: 512 };
const ENTRY_DATA = 'd'.repeat(300);

/** Returns the real path of a new folder, which is deleted when the test ends. */
export function temporaryFolder(): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-disk-')));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Returns the sorted paths of the files below `folder` that match `pattern`. */
export function filesIn(folder: string, pattern = /./): readonly string[] {
  return readdirSync(folder, { withFileTypes: true, recursive: true })
    .filter((found) => found.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => pattern.test(path.slice(folder.length)))
    .sort();
}

/** Returns the last match of `filesIn`, which is the newest of numbered files. */
export function fileIn(folder: string, pattern: RegExp): string {
  const path = filesIn(folder, pattern).at(-1);
  assert(path !== undefined, `no file in ${folder} matches ${pattern}`);
  return path;
}

export const segmentsIn = (folder: string): readonly string[] => filesIn(folder, /\.seg$/);

/** Returns a hash of each file by its relative path, except for RocksDB's info logs and the lock file. */
export function contentsOf(folder: string): Readonly<Record<string, string>> {
  const files = filesIn(folder).filter((path) => !/^(LOCK|LOG)/.test(basename(path)));
  return Object.fromEntries(files.map((path) => [path.slice(folder.length), hash('sha1', readFileSync(path))]));
}

/** Flips the lowest bit of the byte at offset `at`, in place. */
export function flipBit(path: string, at: number): void {
  const bytes = readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(path, bytes, { flag: 'r+' });
}

/** Opens and loads the store of a data directory. It is closed when the test ends. */
export async function openOnDisk(directory: string) {
  const { identityFile } = await openDataDirectory(directory);
  const disk = { ...diskStore(directory), segmentSizes: SEGMENT_SIZES };
  const { engine } = disk;
  assert(engine.files !== undefined, 'RocksDB has files');
  const repairs: string[] = [];
  const failures: Error[] = [];
  const store = await openStore(disk, {
    identityFile,
    onLogRepaired: (damage) => repairs.push(damage),
    onFailure: (error) => failures.push(error),
  });
  onTestFinished(() => store.close());
  const loaded = await store.load();
  let lastIndex = loaded.logStart.index + loaded.entries.length;
  let appliedIndex = loaded.applied.index;
  /** Saves `count` entries, each in its own batch with the state of the entries before it. Returns the last index. */
  const write = async (count = 1): Promise<number> => {
    for (let done = 0; done < count; done += 1) {
      const batch: SaveBatch = { hardState: hard(1, lastIndex), entries: [entry(lastIndex + 1, 1, ENTRY_DATA)] };
      const state = lastIndex > appliedIndex ? { state: stateUpTo(appliedIndex, lastIndex, 1) } : {};
      appliedIndex = lastIndex;
      lastIndex += 1;
      await store.save({ ...batch, ...state });
    }
    return lastIndex;
  };
  const trim = (): Promise<void> => store.save({ trimTo: meta(appliedIndex, 1) });
  return { store, engine, engineFiles: engine.files, loaded, write, trim, repairs, failures };
}

/** Returns a copy of a data directory, with the files that a kill at this moment would leave. */
export async function killedCopyOf(directory: string): Promise<string> {
  const copy = join(temporaryFolder(), 'data');
  await copyRunning(directory, copy);
  return copy;
}

/** Starts on a directory of `openOnDisk`, and returns the index up to which its state and its log hold all entries. */
export async function lastIndexIn(directory: string): Promise<number> {
  const { store, loaded } = await openOnDisk(directory);
  const { revisions } = await dumpState(await store.openState(), 1_000);
  await store.close();
  assert(revisions.length === loaded.applied.index, 'the state has a revision for each applied entry');
  return loaded.logStart.index + loaded.entries.length;
}
