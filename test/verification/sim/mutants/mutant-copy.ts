/** Creates temporary copies of the sources with a mutant applied. The real sources are never modified. */
import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { applied, type Mutant, pathOf } from './mutant.ts';

export const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const MUTABLE = ['server', 'client', 'common', 'ctl'];
const COPIED = [...MUTABLE, 'proto', 'testing', 'test', 'package.json', 'tsconfig.json'];
const NOT_COPIED: ReadonlySet<string> = new Set(['dist', 'node_modules']);

/** The usual compiler options, except that a mutant may leave variables unused. */
const TSCONFIG = {
  extends: './tsconfig.json',
  compilerOptions: {
    incremental: false,
    tsBuildInfoFile: null,
    noUnusedLocals: false,
    noUnusedParameters: false,
  },
  include: MUTABLE.map((folder) => `${folder}/**/*.ts`),
};

const folders = new Set<string>();

// Remove the copies even if the command is interrupted.
process.on('exit', () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
});

/**
 * Returns the directory of a mutated copy; delete it with `removeCopy`. Throws if the mutant does not apply or compile.
 */
async function copyWith(mutant: Mutant): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-mutant-'));
  folders.add(folder);
  try {
    const filter = (source: string): boolean => !NOT_COPIED.has(basename(source));
    for (const each of COPIED) await cp(join(ROOT, each), join(folder, each), { recursive: true, filter });
    await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
    for (const replacement of mutant.replacements) {
      const file = join(folder, pathOf(replacement));
      await writeFile(file, applied(mutant, replacement, await readFile(file, 'utf8')));
    }
    // CI skips the type check, which would take half of the time. Mutants are type-checked when they are written.
    if (process.env['QUORATE_CI'] !== '1') await checkTypes(mutant, folder);
    return folder;
  } catch (error) {
    await removeCopy(folder);
    throw error;
  }
}

async function removeCopy(folder: string): Promise<void> {
  await rm(folder, { recursive: true, force: true });
  folders.delete(folder);
}

/** Throws if the mutant does not pass the type check. */
export async function checkCompiles(mutant: Mutant): Promise<void> {
  await removeCopy(await copyWith(mutant));
}

async function checkTypes(mutant: Mutant, folder: string): Promise<void> {
  await writeFile(join(folder, 'tsconfig.mutant.json'), JSON.stringify(TSCONFIG));
  const tsc = join(ROOT, 'node_modules/.bin/tsc');
  await new Promise<void>((resolve, reject) => {
    execFile(tsc, ['-p', 'tsconfig.mutant.json', '--pretty', 'false'], { cwd: folder }, (error, stdout) => {
      if (error === null) resolve();
      else reject(new Error(`mutant "${mutant.name}" does not compile:\n${stdout}`, { cause: error }));
    });
  });
}
