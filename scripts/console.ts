/** Builds the web console into dist/console: the static files of its page, and the API module that members load. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { build, type BuildOptions } from 'esbuild';

const root = join(import.meta.dirname, '..');
const target = join(root, 'dist/console');

/** Returns the files that the bundles include. */
export async function buildConsole(): Promise<readonly string[]> {
  const shared = { absWorkingDir: root, bundle: true, metafile: true } satisfies BuildOptions;
  const results = await Promise.all([
    build({
      ...shared,
      entryPoints: ['console/page/main.tsx', 'console/page/main.css'],
      outdir: target,
      format: 'esm',
      minify: true,
    }),
    build({
      ...shared,
      entryPoints: ['console/api/index.ts'],
      outfile: join(target, 'api.cjs'),
      platform: 'node',
      format: 'cjs',
      target: 'node26',
      // The API opens no connection, runs no schedule and starts no worker thread, so it never uses these.
      external: ['node-cron'],
      logOverride: { 'empty-import-meta': 'silent' },
    }),
  ]);
  for (const file of ['index.html', 'icon.svg']) await cp(join(root, 'console/page', file), join(target, file));
  return results.flatMap(({ metafile }) => Object.keys(metafile.inputs));
}
