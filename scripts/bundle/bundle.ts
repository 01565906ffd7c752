/**
 * Joins all that a command of the package loads into one file: to find and link its modules takes most of a start. What it loads late stays
 * late.
 */
import { readFile } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { build, type Plugin } from 'esbuild';

const root = join(import.meta.dirname, '../..');
/** They look for files of their own, or are asked for where they are installed. */
const apart = ['rocksdb', 'classic-level', 'node-forge', 'bcryptjs', 'yaml', 'node-cron', '@grpc/reflection'];

/** `main`: the module that the command starts with. Returns the packages that became a part of it, by their folders. */
export async function joinCommand(main: string, command: string): Promise<readonly string[]> {
  const joined = join(root, command.replace(/\.cjs$/, '.joined.cjs'));
  const { metafile } = await build({
    entryPoints: [join(root, main)],
    outfile: joined,
    absWorkingDir: root,
    bundle: true,
    metafile: true,
    external: apart,
    // A package that asks where it is has files of its own, and belongs to those apart.
    logOverride: { 'empty-import-meta': 'error' },
    platform: 'node',
    format: 'cjs',
    target: 'node20',
    // Code from a cache cannot load modules this way.
    supported: { 'dynamic-import': false },
    plugins: [ownAddresses(dirname(joined))],
  });
  await build({
    entryPoints: [join(import.meta.dirname, 'launcher.ts')],
    outfile: join(root, command),
    bundle: true,
    format: 'cjs',
    platform: 'node',
  });
  return [
    ...new Set(
      Object.keys(metafile.inputs).flatMap((file) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []),
    ),
  ];
}

/** Each module keeps its own address: beside it is what it starts as a thread or a process. */
function ownAddresses(folder: string): Plugin {
  return {
    name: 'own addresses',
    setup(plugins) {
      plugins.onLoad({ filter: /\.c?js$/ }, async ({ path }) => {
        if (!relative(root, path).startsWith(`dist${sep}`)) return undefined;
        const inFolder = (place: string): string =>
          `require('node:path').join(__dirname, ${JSON.stringify(relative(folder, place))})`;
        const contents = (await readFile(path, 'utf8'))
          .replace(/^#!.*/, '')
          .replaceAll('import.meta.url', `require('node:url').pathToFileURL(${inFolder(path)}).href`)
          .replaceAll('import.meta.dirname', inFolder(dirname(path)));
        return { contents };
      });
    },
  };
}
