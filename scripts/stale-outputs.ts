import { existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join, sep } from 'node:path';

/** Matches the endings of the files that tsc writes for a `.ts` or `.cts` source. */
const OUTPUT = /\.(?:d\.(c?)ts|(c?)js)(?:\.map)?$/;

/**
 * Deletes the compiled files whose source was moved or deleted, which tsc leaves behind.
 *
 * @param skipped Subfolders of `outputs` that are not compiled from `sources`.
 */
export async function removeStaleOutputs(
  outputs: string,
  sources: string,
  skipped: readonly string[] = [],
): Promise<void> {
  for (const file of await readdir(outputs, { recursive: true })) {
    if (!OUTPUT.test(file) || skipped.some((folder) => file.startsWith(folder + sep))) continue;
    if (!existsSync(join(sources, file.replace(OUTPUT, '.$1$2ts')))) await rm(join(outputs, file));
  }
}
