/** Compiles the product's source into dist/, with one module and one declaration file for each source file. */
import { execFileSync } from 'node:child_process';
import { cp, glob, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join, sep } from 'node:path';
import { makeStructural, stripInternals } from './declarations.ts';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const FOLDERS = ['proto', 'common', 'client', 'server', 'ctl', 'testing'];
/** A relative path of a source file, in quotes. */
const SOURCE_PATH = /(?<=['"])(\.\.?\/[\w./-]+)\.(c?)ts(?=['"])/g;

export async function compile(): Promise<void> {
  await rm(dist, { recursive: true, force: true });
  await emit();
  await cp(join(dist, 'proto/gen'), join(dist, 'proto'), { recursive: true });
  await rm(join(dist, 'proto/gen'), { recursive: true });
  for await (const file of glob('**/*.{js,cjs,ts}', { cwd: dist })) {
    let code = withBuiltPaths(await readFile(join(dist, file), 'utf8'));
    if (file.endsWith('.d.ts')) code = stripInternals(file.startsWith(`client${sep}`) ? makeStructural(code) : code);
    await writeFile(join(dist, file), code);
  }
}

/** Runs the compiler on a temporary project, because tsconfig.json also includes the tests and scripts. */
async function emit(): Promise<void> {
  const project = join(dist, 'tsconfig.json');
  const output = { noEmit: false, noCheck: true, declaration: true, rootDir: '..', outDir: '.' };
  const compilerOptions = { ...output, incremental: false, tsBuildInfoFile: null };
  const include = FOLDERS.map((folder) => `../${folder}`);
  await mkdir(dist);
  await writeFile(project, JSON.stringify({ extends: '../tsconfig.json', compilerOptions, include }));
  execFileSync(process.execPath, [join(root, 'node_modules/typescript/bin/tsc'), '-p', project], { stdio: 'inherit' });
  await rm(project);
}

/**
 * Points relative paths at the built files. The compiler does that for the imports of a module, but not in declarations
 * or for the script of a worker. The generated code moves from proto/gen/ to proto/.
 */
function withBuiltPaths(code: string): string {
  return code.replaceAll(SOURCE_PATH, '$1.$2js').replaceAll('../proto/gen/', '../proto/');
}
