/** Finds the built files that the entry points need, so that a package publishes no others. */
import { readFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import type { EntryPoint } from './entry-points.ts';

const dist = join(import.meta.dirname, '../dist');

/** Returns the modules or declarations in dist/ that `entries` import, directly or not, in both module formats. */
export async function reachedFiles(
  entries: readonly EntryPoint[],
  extension: '.js' | '.d.ts',
): Promise<ReadonlySet<string>> {
  const files = new Set(
    entries
      .filter(({ module }) => !module.endsWith('*'))
      .flatMap(({ module }) => [module + extension, `cjs/${module}${extension}`]),
  );
  for (const file of files) {
    const code = await readFile(join(dist, file), 'utf8');
    for (const [, path = ''] of code.matchAll(/(?:from |import[ (]|require\()['"](\.[^'"]*)\.js['"]/g))
      files.add(posix.join(posix.dirname(file), path + extension));
  }
  return files;
}
