/**
 * Assembles the published packages from the compiled workspaces:
 *
 *   dist/              The package `quorate`. npm does not install the workspaces of a dependency, so they are copied
 *                      side by side and import each other by relative paths. The two commands are bundled.
 *   dist/client/       The client. Most of its modules are merged into chunks.
 *   dist/console/      The web console, bundled.
 *   dist/cjs/          The same code as CommonJS, because Jest cannot `require` ES modules.
 *
 * client-package.ts then copies the package `@quorate/client` from dist/ to client/dist/package/.
 *
 * npm runs this as `prepare`, also when it installs from git. `npm ci --omit=dev` has no compiler and skips it.
 */
import { cp, glob, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transform } from '@swc/core';
import { build } from 'esbuild';
import { bundleCommand } from './bundle.js';
import { mergeClientModules } from './client-chunks.js';
import { assembleClientPackage } from './client-package.js';
import { buildConsole } from './console.js';
import { embedCronParser } from './cron-parser.js';
import { makeStructural, stripInternals } from './declarations.js';
import { entryPoints } from './entry-points.js';
import { licensesOf } from './licenses.js';
import { reachedFiles } from './reached-files.js';
import { removeStaleOutputs } from './stale-outputs.js';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const cjs = join(dist, 'cjs');
const CODE_FILE = /\.c?(js|ts)$/;
/** ESM-only dependencies. They are converted and copied into the CommonJS build. */
const modulesOnly = ['cookie', 'leven', 'strip-json-comments'];
/** Folders in a workspace's dist/ that are not compiled from that workspace. */
const addedFolders = ['package', 'common'];

await cleanWorkspaces();
await assemble(['proto', 'common', 'client', 'server', 'ctl', 'testing']);
const cronParserInputs = await embedCronParser();
await assembleCommonJs(['proto', 'common', 'client', 'server', 'testing']);
await removeUnreachedDeclarations();
await writeFenceSql();
await bundleWorker('dist/server/backup/worker.js');
const bundled = [
  ...cronParserInputs,
  ...(await bundleCommand('dist/server/quorate.cjs', 'dist/server/quorate.cjs')),
  ...(await bundleCommand('dist/ctl/main.js', 'dist/ctl/quoratectl.cjs')),
  ...(await buildConsole()),
];
// The CommonJS build and the bundles above are made from the separate modules.
await mergeClientModules();
await assembleClientPackage();
await writeFile(join(root, 'dist/licenses.txt'), await licensesOf(root, bundled));

async function cleanWorkspaces(): Promise<void> {
  await removeStaleOutputs(join(root, 'proto/dist'), join(root, 'proto/gen'));
  for (const workspace of ['common', 'client', 'server', 'ctl', 'testing'])
    await removeStaleOutputs(join(root, workspace, 'dist'), join(root, workspace), addedFolders);
  for (const workspace of ['client', 'server', 'ctl'])
    await removeStaleOutputs(join(root, workspace, 'dist/common'), join(root, 'common'));
}

/** Copies the compiled workspaces to dist/. */
async function assemble(workspaces: readonly string[]): Promise<void> {
  await rm(dist, { recursive: true, force: true });
  for (const workspace of workspaces) {
    const compiled = join(root, workspace, 'dist');
    for (const file of await readdir(compiled, { recursive: true })) {
      // Source maps would point to missing sources.
      if (!CODE_FILE.test(file) || addedFolders.some((folder) => file.startsWith(folder + sep))) continue;
      await addFile(join(compiled, file), join(dist, workspace, file));
    }
  }
}

async function addFile(source: string, place: string): Promise<void> {
  const up = pathUp(place, dist);
  let code = (await readFile(source, 'utf8'))
    .replace(/^\/\/# sourceMappingURL=.*$/m, '')
    .replaceAll("'#common/", `'${up}/common/`)
    .replaceAll("'@quorate/proto/", `'${up}/proto/`)
    .replaceAll("'@quorate/client'", `'${up}/client/index.js'`);
  if (place.endsWith('.d.ts'))
    code = stripInternals(source.startsWith(join(root, 'client', sep)) ? makeStructural(code) : code);
  await write(place, code);
}

/** Converts folders of dist/ to dist/cjs/. */
async function assembleCommonJs(folders: readonly string[]): Promise<void> {
  for (const folder of folders) {
    for (const file of await readdir(join(dist, folder), { recursive: true })) {
      const isCommand = /^(main|quorate)\./.test(file);
      if (CODE_FILE.test(file) && !isCommand) await addCommonJsFile(join(dist, folder, file), join(cjs, folder, file));
    }
  }
  await writeFile(join(cjs, 'package.json'), '{ "type": "commonjs" }\n');
  for (const name of modulesOnly) {
    const source = join(root, 'node_modules', name);
    await addCommonJsFile(fileURLToPath(import.meta.resolve(name)), join(cjs, name, 'index.js'));
    for await (const file of glob('{license,LICENSE}', { cwd: source }))
      await cp(join(source, file), join(cjs, name, file));
  }
}

async function addCommonJsFile(source: string, place: string): Promise<void> {
  let code = await readFile(source, 'utf8');
  if (place.endsWith('.js')) {
    const up = pathUp(place, cjs);
    for (const name of modulesOnly) code = code.replaceAll(`from '${name}'`, `from '${up}/${name}/index.js'`);
    code = await toCommonJs(code);
  }
  await write(place, code);
}

/** No application can import these declarations, and they may name internal members. */
async function removeUnreachedDeclarations(): Promise<void> {
  const reached = await reachedFiles(entryPoints, '.d.ts');
  for (const found of await readdir(dist, { recursive: true })) {
    const file = found.replaceAll('\\', '/');
    if (file.endsWith('.d.ts') && !reached.has(file) && !/^(cjs\/)?proto\//.test(file)) await rm(join(dist, file));
  }
}

/** Returns the relative path from the folder of `file` to `ancestor`. */
function pathUp(file: string, ancestor: string): string {
  return relative(dirname(file), ancestor).replaceAll('\\', '/');
}

async function write(place: string, code: string): Promise<void> {
  await mkdir(dirname(place), { recursive: true });
  await writeFile(place, code);
}

/** Writes `postgresFenceSql` as a file, for migration tools and other languages. */
async function writeFenceSql(): Promise<void> {
  const module = new URL('../dist/client/integrations/fence/postgres-functions.js', import.meta.url);
  const { postgresFenceSql } = (await import(module.href)) as { readonly postgresFenceSql: string };
  await writeFile(join(root, 'dist/fence.sql'), postgresFenceSql);
}

/** Bundles a worker script, which would otherwise spend most of its time resolving and linking modules. */
async function bundleWorker(file: string): Promise<void> {
  const place = join(root, file);
  await build({
    entryPoints: [place],
    outfile: place,
    allowOverwrite: true,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
  });
}

async function toCommonJs(code: string): Promise<string> {
  const output = await transform(code, {
    configFile: false,
    swcrc: false,
    jsc: { parser: { syntax: 'ecmascript' }, target: 'esnext' },
    module: { type: 'commonjs' },
  });
  return output.code;
}
