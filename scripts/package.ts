/**
 * Builds the published packages:
 *
 *   dist/              The package `quorate`, with the same folders as the source. The two commands are bundled.
 *   dist/client/       The client. Most of its modules are merged into chunks.
 *   dist/console/      The web console, bundled.
 *   dist/cjs/          The same code as CommonJS, because Jest cannot `require` ES modules.
 *
 * client-package.ts then copies the package `@quorate/client` from dist/ to client/dist/package/.
 *
 * npm runs this as `prepare`, also when it installs from git. `npm ci --omit=dev` has no compiler and skips it.
 */
import { cp, glob, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transform } from '@swc/core';
import { build } from 'esbuild';
import { bundleCommand } from './bundle.ts';
import { mergeClientModules } from './client-chunks.ts';
import { assembleClientPackage } from './client-package.ts';
import { compile } from './compile.ts';
import { buildConsole } from './console.ts';
import { embedCronParser } from './cron-parser.ts';
import { entryPoints } from './entry-points.ts';
import { licensesOf } from './licenses.ts';
import { reachedFiles } from './reached-files.ts';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const cjs = join(dist, 'cjs');
const CODE_FILE = /\.c?(js|ts)$/;
/** ESM-only dependencies. They are converted and copied into the CommonJS build. */
const modulesOnly = ['cookie', 'leven', 'strip-json-comments'];

await compile();
const cronParserInputs = await embedCronParser();
await assembleCommonJs(['proto', 'common', 'client', 'server', 'testing']);
await removeUnreachedDeclarations();
await writeSql('fence', 'postgresFenceSql');
await writeSql('outbox', 'postgresOutboxSql');
await bundleWorker('dist/server/backup/worker.js');
await bundleWorker('dist/server/storage/engine/rocksdb/worker.js');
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

/** Writes the migration `name` of an integration as a file, for migration tools and other languages. */
async function writeSql(integration: string, name: string): Promise<void> {
  const module = new URL(`../dist/client/integrations/${integration}/index.js`, import.meta.url);
  const exported = (await import(module.href)) as Readonly<Record<string, string>>;
  await writeFile(join(root, `dist/${integration}.sql`), exported[name] as string);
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
