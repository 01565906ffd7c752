/**
 * Keeps an engine away from a `LOCK` file that its own process has locked. Closing any descriptor of a file releases the
 * process's POSIX lock on it, and LevelDB opens and closes the file before it refuses a second open.
 */
import { fstatSync, readdirSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { EngineError } from '../engine.ts';

/** The lock files of the engines that are being opened, and may not have a descriptor yet. */
const opening = new Set<string>();

/** Calls `open`, which locks the engine's directory. Rejects with LOCKED instead if this process uses that directory. */
export async function openUnlessHeld<T>(folder: string, open: () => Promise<T>): Promise<T> {
  const path = resolve(folder, 'LOCK');
  if (opening.has(path) || isOpenInProcess(path)) throw new EngineError('LOCKED', `this process already holds ${path}`);
  opening.add(path);
  try {
    return await open();
  } finally {
    opening.delete(path);
  }
}

/** The descriptors also reveal the engines of other threads, and of other copies of this module after a hot reload. */
function isOpenInProcess(path: string): boolean {
  const lock = attempt(() => statSync(path, { bigint: true }));
  if (lock === undefined) return false;
  // Windows has no such directory, and its locks belong to a handle.
  const descriptors = attempt(() => readdirSync('/dev/fd')) ?? [];
  return descriptors.some((descriptor) => {
    const found = attempt(() => fstatSync(Number(descriptor), { bigint: true }));
    return found?.ino === lock.ino && found.dev === lock.dev;
  });
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
