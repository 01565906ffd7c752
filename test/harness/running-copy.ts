/** Copies the files of a running member or storage engine, as SIGKILL would leave them. */
import { cp, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';

const ATTEMPTS_MAX = 20;

/** A copy is not atomic, and an idle member still replaces files. So the copy is repeated if a file changes meanwhile. */
export async function copyRunning(from: string, to: string): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    try {
      const before = await listing(from);
      await cp(from, to, { recursive: true });
      if ((await listing(from)) === before) return;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
    await rm(to, { recursive: true, force: true });
  }
  throw new Error(`the files in ${from} changed during each of ${ATTEMPTS_MAX} copies`);
}

async function listing(folder: string): Promise<string> {
  const names = (await readdir(folder, { recursive: true })).sort();
  const sizes = await Promise.all(names.map(async (name) => (await stat(join(folder, name))).size));
  return JSON.stringify([names, sizes]);
}
