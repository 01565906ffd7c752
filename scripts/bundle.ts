/** Bundles a command into one file, because resolving and linking its modules takes most of its startup time. */
import { chmod, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { build, type Plugin } from 'esbuild';

const root = join(import.meta.dirname, '..');
/** Packages that stay out of the bundle: they load files of their own, or are resolved at run time. */
const external = ['@harperfast/rocksdb-js', 'node-forge', 'bcryptjs', 'yaml', '@grpc/reflection'];

/** Bundles the module `entry` into the file `command`. Returns the files that it includes. */
export async function bundleCommand(entry: string, command: string): Promise<readonly string[]> {
  const outfile = join(root, command);
  const { metafile } = await build({
    entryPoints: [join(root, entry)],
    outfile,
    allowOverwrite: true,
    absWorkingDir: root,
    bundle: true,
    metafile: true,
    external,
    // A package that reads `import.meta` loads files of its own and must be listed in `external`.
    logOverride: { 'empty-import-meta': 'error' },
    platform: 'node',
    format: 'cjs',
    target: 'node26',
    plugins: [keepImportMeta(dirname(outfile))],
  });
  await writeFile(outfile, asLatin1(await readFile(outfile, 'utf8')));
  await chmod(outfile, 0o755);
  return Object.keys(metafile.inputs);
}

/**
 * Escapes the characters above U+00FF, which esbuild leaves in comments and regular expressions. V8 keeps the source on
 * the heap, and one such character doubles its size.
 */
function asLatin1(source: string): string {
  return source.replace(/[\u0100-\uffff]/g, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Keeps `import.meta` of our modules pointing at the original file, so that they find their worker scripts. */
function keepImportMeta(folder: string): Plugin {
  return {
    name: 'keep import.meta',
    setup(plugins) {
      plugins.onLoad({ filter: /\.c?js$/ }, async ({ path }) => {
        if (!relative(root, path).startsWith(`dist${sep}`)) return undefined;
        const inFolder = (target: string): string =>
          `require('node:path').join(__dirname, ${JSON.stringify(relative(folder, target))})`;
        const contents = (await readFile(path, 'utf8'))
          .replaceAll('import.meta.url', `require('node:url').pathToFileURL(${inFolder(path)}).href`)
          .replaceAll('import.meta.dirname', inFolder(dirname(path)));
        return { contents };
      });
    },
  };
}
