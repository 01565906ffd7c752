/** Replaces most modules of the client in dist/ with two files, because loading them took most of its startup time. */
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { concatenate, forwardingCode, type Module, parseModule, specifierOf } from './concatenate.js';
import { clientEntryPoints } from './entry-points.js';

const dist = join(import.meta.dirname, '../dist');
const MAIN = 'client/index.js';
const RENEWER = 'client/calls/renewer/renewer.js';
/** These modules stay separate files, with all that they import. */
const SEPARATE = [
  // These entry points load neither gRPC nor the rest of the client.
  'client/integrations/fence/index.js',
  'client/integrations/otel/index.js',
  'client/lib/saved-text.js',
  // `quorate/testing` finds the name of this file in stack traces.
  'client/api/when-held.js',
];

/** The code of each module, by its path in dist/. */
type Sources = ReadonlyMap<string, string>;

export async function bundleClient(): Promise<void> {
  const sources = await readSources();
  const separate = reachedFrom(SEPARATE, sources);
  const inRenewer = reachedFrom([RENEWER], sources);
  const bundleOf = new Map<string, string>();
  for (const path of reachedFrom([MAIN], sources)) {
    if (separate.has(path)) continue;
    // The renewer's thread loads only the first bundle.
    bundleOf.set(path, inRenewer.has(path) ? 'client/connection-bundle.js' : 'client/sdk-bundle.js');
  }
  const neededPaths = new Set([
    ...clientEntryPoints.map(({ module }) => `${module}.js`),
    ...[...sources.keys()].filter((path) => !bundleOf.has(path)).flatMap((path) => importsOf(path, sources)),
  ]);
  const bundles = new Map<string, Module[]>();
  for (const [path, bundle] of bundleOf) {
    const module = parseModule(path, sources.get(path) ?? '');
    bundles.set(bundle, [...(bundles.get(bundle) ?? []), module]);
    if (neededPaths.has(path)) await writeFile(join(dist, path), forwardingCode(module, bundle));
    else await rm(join(dist, path));
  }
  for (const [bundle, modules] of bundles) await writeFile(join(dist, bundle), concatenate(bundle, modules, bundleOf));
  // The client starts the thread from a renewer.js beside its own file. Applications' bundles depend on that path.
  await writeFile(join(dist, 'client/renewer.js'), `import '${specifierOf(MAIN, RENEWER)}';\n`);
}

async function readSources(): Promise<Sources> {
  const sources = new Map<string, string>();
  for (const file of await readdir(dist, { recursive: true }))
    if (file.endsWith('.js')) sources.set(file.replaceAll('\\', '/'), await readFile(join(dist, file), 'utf8'));
  return sources;
}

/** Returns the client's modules that `entries` import statically, directly or not, in the order of their evaluation. */
function reachedFrom(entries: readonly string[], sources: Sources): ReadonlySet<string> {
  const reached = new Set<string>();
  const visit = (path: string): void => {
    if (reached.has(path) || !path.startsWith('client/')) return;
    // The import rules allow no cycle.
    importsOf(path, sources).forEach(visit);
    reached.add(path);
  };
  entries.forEach(visit);
  return reached;
}

function importsOf(path: string, sources: Sources): readonly string[] {
  const code = sources.get(path);
  if (code === undefined) throw new Error(`dist/${path} does not exist`);
  const found = code.matchAll(/^(?:import|export) .*from '(\.[^']*)';$/gm);
  return [...found].map(([, specifier = '']) => posix.join(posix.dirname(path), specifier));
}
