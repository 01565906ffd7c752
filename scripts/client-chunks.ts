/**
 * Merges the client's ES modules in dist/ into a few files (chunks), because resolving and linking hundreds of modules
 * takes longer than connecting and taking a lock. Modules share a chunk only if the same exports need them,
 * so an application's bundler still drops what the application does not use.
 */
import { readdir, readFile, rm } from 'node:fs/promises';
import { join, posix, relative } from 'node:path';
import { type Plugin, rollup } from 'rollup';
import { clientEntryPoints } from './entry-points.ts';

const dist = join(import.meta.dirname, '../dist');
const MAIN = 'client/index.js';
const MERGED_FOLDERS = /^(client|common)\//;
const FIXED_PATHS = [
  // `quorate/testing` finds the name of this file in stack traces.
  'client/api/when-held.js',
  // This module starts the thread from the renewer.js in its own folder.
  'client/calls/renewer/worker-keeper.js',
];
/** `@LeaderOnly`, `@ClusterCron` and `currentLock` import these modules. In a chunk, they would add gRPC to a bundle. */
const DECORATOR_IMPORTS = [
  'client/api/call-context.js',
  'client/recipes/cron/spec.js',
  'client/recipes/locks/grant-values.js',
];
/** Its relay needs a client, and so may use any chunk. As a root, it would make every program load more files. */
const OUTBOX = 'client/integrations/outbox/index.js';
/** These small functions take a client, and import only error helpers. One chunk for all adds nothing to a bundle. */
const CLIENT_FUNCTIONS = [
  'client/api/liveness.js',
  'client/api/readiness.js',
  'client/expiring-lock-calls.js',
  'client/work-set.js',
];

/** The static imports of each module. A module is a path in dist/, or the name of a package. */
type ImportGraph = ReadonlyMap<string, readonly string[]>;

export async function mergeClientModules(): Promise<void> {
  const graph = await readImportGraph();
  const modules = new Set([...reachedFrom(MAIN, graph)].filter((module) => MERGED_FOLDERS.test(module)));
  const entryPoints = clientEntryPoints.map(({ module }) => `${module}.js`).filter((module) => module !== OUTBOX);
  const roots = [...entryPoints, ...(graph.get(MAIN) ?? []), ...FIXED_PATHS, ...DECORATOR_IMPORTS];
  const chunkOf = assignChunks(modules, roots, graph);
  const importedElsewhere = new Set(
    [...graph].flatMap(([importer, imports]) => (modules.has(importer) ? [] : imports)),
  );
  // A merged module that is imported elsewhere gets a file that forwards to its chunk, so each class exists once.
  const files = [...modules].filter((module) => !chunkOf.has(module) || importedElsewhere.has(module));

  const bundle = await rollup({
    input: Object.fromEntries(files.map((module) => [module, join(dist, module)])),
    external: (id, importer) => importer !== undefined && !modules.has(resolveImport(moduleOf(importer), id)),
    treeshake: false,
    plugins: [keepFunctionNames, dropBareImports],
    onwarn: ({ message }) => {
      throw new Error(`Rollup cannot merge the client's modules: ${message}`);
    },
  });
  for (const module of modules) await rm(join(dist, module));
  await bundle.write({
    dir: dist,
    entryFileNames: '[name]',
    chunkFileNames: '[name].js',
    manualChunks: (file) => chunkOf.get(moduleOf(file)),
    onlyExplicitManualChunks: true,
    hoistTransitiveImports: false,
    minifyInternalExports: false,
  });
  await bundle.close();
}

/** Returns the chunk of each module that shares one. The `roots` keep their own files, except `CLIENT_FUNCTIONS`. */
function assignChunks(modules: Iterable<string>, roots: readonly string[], graph: ImportGraph): Map<string, string> {
  const reachedByRoot = roots.map((root) => reachedFrom(root, graph));
  const groups = new Map<string, string[]>();
  for (const module of modules) {
    if (roots.includes(module)) continue;
    const isNeededByRoot = reachedByRoot.map((reached) => reached.has(module));
    const key = JSON.stringify([topFolderOf(module), isNeededByRoot]);
    groups.set(key, [...(groups.get(key) ?? []), module]);
  }
  const chunks = [...groups.values(), CLIENT_FUNCTIONS].filter((group) => group.length > 1);
  return new Map(
    chunks.flatMap((group, index) => group.map((module) => [module, `${topFolderOf(module)}/chunk-${index + 1}`])),
  );
}

/** Restores the `name`, which stack traces show, of a function that Rollup has renamed from `probe` to `probe$1`. */
const keepFunctionNames: Plugin = {
  name: 'keep function names',
  renderChunk(code) {
    const renamed = code.matchAll(/^(?:(?:async )?function\*?|const(?= \S+ = (?:async )?\(.*\) =>)) ((\w+)\$\w+)/gm);
    const restored = [...renamed].map(([, id, name]) => `Object.defineProperty(${id}, 'name', { value: '${name}' });`);
    return [code, ...restored].join('\n');
  },
};

/** In a forwarding file, Rollup repeats the imports of the chunk as side-effect imports, of which esbuild warns. */
const dropBareImports: Plugin = {
  name: 'drop bare imports',
  renderChunk: (code, { moduleIds }) => (moduleIds.length === 0 ? code.replaceAll(/^import '.*';\n?/gm, '') : null),
};

async function readImportGraph(): Promise<ImportGraph> {
  const graph = new Map<string, readonly string[]>();
  for (const file of await readdir(dist, { recursive: true })) {
    const module = file.replaceAll('\\', '/');
    if (!module.endsWith('.js') || module.startsWith('cjs/')) continue;
    const found = (await readFile(join(dist, file), 'utf8')).matchAll(/^(?:import|export) .*from ['"](.*)['"];$/gm);
    graph.set(
      module,
      [...found].map(([, specifier = '']) => resolveImport(module, specifier)),
    );
  }
  return graph;
}

/** Returns `root` and the modules that it imports, directly or not. */
function reachedFrom(root: string, graph: ImportGraph): ReadonlySet<string> {
  const reached = new Set([root]);
  for (const module of reached) for (const imported of graph.get(module) ?? []) reached.add(imported);
  return reached;
}

function resolveImport(importer: string, specifier: string): string {
  if (specifier.startsWith(dist)) return moduleOf(specifier);
  return specifier.startsWith('.') ? posix.join(posix.dirname(importer), specifier) : specifier;
}

function moduleOf(file: string): string {
  return relative(dist, file).replaceAll('\\', '/');
}

function topFolderOf(module: string): string {
  return module.slice(0, module.indexOf('/'));
}
