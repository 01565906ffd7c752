/** Shares the result of an expensive download or build between test files, which may run in parallel processes. */
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';

/** A cache that belongs to the checkout. `npm ci` empties it. */
export const checkoutCache: string = resolve(import.meta.dirname, '../../node_modules/.cache/quorate');

/** Unless the folder `place` exists, lets `fill` write a temporary folder and then renames that folder to `place`. */
export async function cacheFolder(place: string, fill: (folder: string) => Promise<void>): Promise<void> {
  if (existsSync(place)) return;
  await mkdir(dirname(place), { recursive: true });
  const filling = await mkdtemp(join(dirname(place), 'incomplete-'));
  try {
    await fill(filling);
    // If another process finished first, keep its result.
    await rename(filling, place).catch((error: unknown) => {
      if (!existsSync(place)) throw error;
    });
  } finally {
    await rm(filling, { recursive: true, force: true });
  }
}
