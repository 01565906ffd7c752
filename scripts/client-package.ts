/**
 * Assembles the package `@quorate/client` from the client's files in the package `quorate`. To keep an installation
 * small, it has only the public protobuf messages, the part of their runtime that they import, and the modules
 * and type declarations that an entry point reaches.
 */
import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join, posix } from 'node:path';
import { parseAst } from 'rollup/parseAst';
import { clientEntryPoints, exportsOf, typesVersionsOf } from './entry-points.ts';
import { reachedFiles } from './reached-files.ts';

const root = join(import.meta.dirname, '..');
const target = join(root, 'client/dist/package');
const INCLUDED =
  /^(?:cjs\/)?(?:package\.json|(?:fence|outbox)\.sql|(?:client|common|proto\/etcd|proto\/quorate\/v1)\/.*(?<!descriptors)\.(?:js|d\.ts))$/;
/** The client's own code. The package has such a file only if an entry point reaches it. */
const OWN_CODE = /^(?:cjs\/)?(?:client|common)\//;
/** The modules of `@bufbuild/protobuf` that the generated code needs. Each starts with its license. */
const RUNTIME = ['proto-int64', 'wire/binary-encoding', 'wire/text-encoding', 'wire/varint'];
/** The `.proto` files for clients in other languages, at the same paths as in the package `quorate`. */
const PUBLIC_PROTOS = ['proto/etcd', 'proto/quorate/v1'];
const INDENTATION = /^(?: {4})+/gm;
/** A doc comment that has its lines to itself. */
const DOC_COMMENT = /^ *\/\*\*(?:[^*]|\*(?!\/))*\*\/\n/;

/** Writes the package to client/dist/package. It needs the complete folder dist/. */
export async function assembleClientPackage(): Promise<void> {
  await rm(target, { recursive: true, force: true });
  const reached = new Set([
    ...(await reachedFiles(clientEntryPoints, '.js')),
    ...(await reachedFiles(clientEntryPoints, '.d.ts')),
  ]);
  for (const found of await readdir(join(root, 'dist'), { recursive: true })) {
    const file = found.replaceAll('\\', '/');
    if (INCLUDED.test(file) && (reached.has(file) || !OWN_CODE.test(file))) await addFile(file);
  }
  const runtime = join(root, 'node_modules/@bufbuild/protobuf/dist');
  for (const file of RUNTIME.flatMap((module) => [`${module}.js`, `${module}.d.ts`])) {
    await cp(join(runtime, 'esm', file), join(target, 'dist/protobuf', file));
    await cp(join(runtime, 'cjs', file), join(target, 'dist/cjs/protobuf', file));
  }
  for (const folder of PUBLIC_PROTOS) await cp(join(root, folder), join(target, folder), { recursive: true });
  for (const file of ['LICENSE', 'client/README.md']) await cp(join(root, file), join(target, posix.basename(file)));
  await writeFile(join(target, 'package.json'), `${JSON.stringify(await createManifest(), null, 2)}\n`);
}

async function addFile(file: string): Promise<void> {
  const wire = specifier(file, `${file.startsWith('cjs/') ? 'cjs/' : ''}protobuf/wire/binary-encoding.js`);
  const code = (await readFile(join(root, 'dist', file), 'utf8')).replaceAll('@bufbuild/protobuf/wire', wire);
  await write(file, /\.[jt]s$/.test(file) ? shrink(file, code) : code);
}

/**
 * Indents with tabs, because a sixth of the code is indentation. JavaScript files also lose their doc comments: editors
 * show those of the type declarations. The lines inside a template literal, such as SQL, keep their text.
 */
function shrink(file: string, code: string): string {
  const isJavaScript = file.endsWith('.js');
  const texts = isJavaScript ? [...templateTextsIn(parseAst(code))] : [];
  const pattern = isJavaScript ? new RegExp(`${DOC_COMMENT.source}|${INDENTATION.source}`, 'gm') : INDENTATION;
  return code.replaceAll(pattern, (match: string, at: number) => {
    if (texts.some(({ start, end }) => start <= at && at < end)) return match;
    return DOC_COMMENT.test(match) ? '' : '\t'.repeat(match.length / 4);
  });
}

/** Yields the positions of the texts of template literals that span several lines. */
function* templateTextsIn(node: unknown): Generator<{ readonly start: number; readonly end: number }> {
  if (typeof node !== 'object' || node === null) return;
  const { type, start, end, value } = node as { type?: string; start: number; end: number; value: { raw: string } };
  if (type === 'TemplateElement' && value.raw.includes('\n')) yield { start, end };
  for (const child of Object.values(node)) yield* templateTextsIn(child);
}

/** Returns the specifier with which `importer` imports `module`. Both paths are relative to the package's dist/. */
function specifier(importer: string, module: string): string {
  return posix.relative(posix.dirname(importer), module).replace(/^(?!\.)/, './');
}

async function write(file: string, code: string): Promise<void> {
  const place = join(target, 'dist', file);
  await mkdir(dirname(place), { recursive: true });
  await writeFile(place, code);
}

async function createManifest(): Promise<object> {
  const { version, license, type, engines, repository, dependencies, peerDependencies, peerDependenciesMeta } =
    JSON.parse(await readFile(join(root, 'package.json'), 'utf8'));
  return {
    name: '@quorate/client',
    version,
    description:
      'Node.js client for Quorate and etcd: keys, transactions, leases, watches, distributed locks and leader election',
    license,
    type,
    engines,
    // The release workflow sets this field, which npm compares with the provenance.
    repository: repository && { ...repository, directory: 'client' },
    sideEffects: ['./dist/**/renewer.js'],
    main: 'dist/cjs/client/index.js',
    types: 'dist/client/index.d.ts',
    typesVersions: typesVersionsOf(clientEntryPoints),
    exports: exportsOf(clientEntryPoints),
    dependencies: { '@grpc/grpc-js': dependencies['@grpc/grpc-js'] },
    peerDependencies,
    peerDependenciesMeta,
  };
}
