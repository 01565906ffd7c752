/** Loads the built web console: its API module, and the static files of its page. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { findPackageRoot } from '../../../common/platform/package-root.ts';
import type { ConsoleApi } from './console-port.ts';

export interface ConsoleFile {
  readonly type: string;
  readonly body: Buffer;
  readonly gzipped: Buffer;
}

export interface ConsoleFiles {
  readonly api: ConsoleApi;
  /** The static files by their path below `/console/`. */
  readonly files: ReadonlyMap<string, ConsoleFile>;
}

const FILES = [
  { path: '', file: 'index.html', type: 'text/html; charset=utf-8' },
  { path: 'main.js', file: 'main.js', type: 'text/javascript; charset=utf-8' },
  { path: 'main.css', file: 'main.css', type: 'text/css; charset=utf-8' },
  { path: 'icon.svg', file: 'icon.svg', type: 'image/svg+xml' },
] as const;

/** Returns undefined if the console is not installed, as in an application's bundle that embeds a member. */
export async function loadConsole(): Promise<ConsoleFiles | undefined> {
  // In a bundle, the nearest package is the application's.
  if (!/\/http\/console\/console-files\.[jt]s$/.test(import.meta.url)) return undefined;
  const root = findPackageRoot(import.meta.url);
  if (root === undefined) return undefined;
  const folder = new URL('dist/console/', root.folder);
  if (!existsSync(new URL('api.cjs', folder))) return undefined;
  const files = new Map<string, ConsoleFile>();
  for (const { path, file, type } of FILES) {
    const body = await readFile(new URL(file, folder));
    files.set(path, { type, body, gzipped: await promisify(gzip)(body) });
  }
  return { files, api: createRequire(folder)(fileURLToPath(new URL('api.cjs', folder))) as ConsoleApi };
}
