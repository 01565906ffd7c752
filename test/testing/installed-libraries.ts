/** Installs the database libraries that only the long tests use, once per `npm ci`. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { cacheFolder, checkoutCache } from '../harness/cached-folder.ts';
import { npmEnvironment } from '../harness/package.ts';

const PACKAGES = ['postgres@4.4.0', 'knex@3.3.0', 'drizzle-orm@0.45.4', 'kysely@0.29.10'];
const folder = join(checkoutCache, PACKAGES.join('+'));
await cacheFolder(folder, async (prefix) => {
  await writeFile(join(prefix, 'load.cjs'), 'module.exports = (name) => import(name);');
  const args = ['install', '--no-audit', '--ignore-scripts', '--prefix', prefix, ...PACKAGES];
  await promisify(execFile)('npm', args, { env: npmEnvironment() });
});

/** Imports one of those libraries, or a package of the checkout. */
export const loadLibrary = createRequire(import.meta.url)(join(folder, 'load.cjs'));
