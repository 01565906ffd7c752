/** Installs the libraries of test/testdata/orms/package.json, which the checkout's `npm ci` omits. */
import { execFile } from 'node:child_process';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { installLocked, pack, unpackPackage } from '../../../../harness/package.ts';

const run = promisify(execFile);
export const fixtureFolder: string = resolve(import.meta.dirname, '../../../../testdata/orms');
/** The timeout for a hook that calls `installOrms`. */
export const INSTALL_TIMEOUT_MS = 600_000;

/** Gives the empty folder `project` the packed `quorate` and the libraries, which are downloaded once per `npm ci`. */
export async function installOrms(project: string): Promise<void> {
  const packages = await installLocked(fixtureFolder);
  const { dependencies } = JSON.parse(await readFile(join(fixtureFolder, 'package.json'), 'utf8'));
  await unpackPackage(await pack(project), project);
  for (const name of ['.bin', ...Object.keys(dependencies)]) {
    const link = join(project, 'node_modules', name);
    await mkdir(dirname(link), { recursive: true });
    await symlink(join(packages, name), link);
  }
}

/** Writes `schema` to `schema.prisma` in `project`, and runs `prisma generate` without network access. */
export async function generatePrisma(project: string, schema: string): Promise<void> {
  await writeFile(join(project, 'schema.prisma'), schema);
  // Prisma downloads its schema engine unless the variable names a program. `generate` does not use the engine.
  const env = { ...process.env, PRISMA_SCHEMA_ENGINE_BINARY: process.execPath, CHECKPOINT_DISABLE: '1' };
  await run(join(project, 'node_modules/.bin/prisma'), ['generate'], { cwd: project, env });
}
