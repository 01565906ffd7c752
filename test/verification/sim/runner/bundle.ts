/**
 * Compiles a module and its imports into one script, in memory. The simulator starts and runs faster as one script than
 * from its hundreds of modules, especially under Vitest, which wraps imports.
 */
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { compileFunction } from 'node:vm';
import { build, type Plugin } from 'esbuild';

/** Changes to source files, by absolute path. They apply to the bundle, and the files stay as they are. */
export type SourceEdits = ReadonlyMap<string, (text: string) => string>;

/** The variable in which the script leaves the exports of the module. */
const EXPORTS = 'bundled';

/** Returns a script that needs only `require`, for the modules of Node.js. Rejects if an edited file is not imported. */
export async function bundle(entry: URL, edits: SourceEdits = new Map()): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(entry)],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'iife',
    globalName: EXPORTS,
    banner: { js: "'use strict';" },
    define: { 'import.meta.url': JSON.stringify(entry.href) },
    supported: { 'dynamic-import': false },
    logLevel: 'silent',
    plugins: edits.size === 0 ? [] : [editing(edits)],
  });
  return outputFiles.map(({ text }) => text).join('');
}

/** Bundles a module, runs it in this process and returns its exports. It shares no class or state with other imports. */
export async function importBundled<Exports>(entry: URL): Promise<Exports> {
  const load = compileFunction(`${await bundle(entry)}\nreturn ${EXPORTS};`, ['require'], { filename: EXPORTS });
  const exports: Exports = load(createRequire(entry));
  return exports;
}

function editing(edits: SourceEdits): Plugin {
  const unused = new Set(edits.keys());
  const paths = [...unused].map((path) => path.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  return {
    name: 'source edits',
    setup(hooks) {
      hooks.onLoad({ filter: new RegExp(`^(${paths.join('|')})$`) }, async ({ path }) => {
        unused.delete(path);
        const text = await readFile(path, 'utf8');
        return { contents: edits.get(path)?.(text) ?? text, loader: 'ts' };
      });
      hooks.onEnd(() => ({ errors: [...unused].map((path) => ({ text: `the bundle does not contain ${path}` })) }));
    },
  };
}
