/**
 * Builds a released server version from this repository's Git history. Builds are cached in the user's cache directory,
 * outside the checkout, so that tools that scan the checkout do not find a second project.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const repository = resolve(import.meta.dirname, '../..');
const cache = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'quorate-released');

/** Builds the release if it is not cached, and returns the path of its `main.js`. */
export async function buildRelease(commit: string): Promise<string> {
  // Native modules are specific to one Node.js ABI version.
  const place = join(cache, `${commit}-node${process.versions.modules}`);
  const main = join(place, 'server/dist/main.js');
  if (existsSync(main)) return main;
  await mkdir(cache, { recursive: true });
  const building = await mkdtemp(join(cache, 'building-'));
  try {
    await checkOut(commit, building);
    const workspaces = ['--workspace', 'server', '--workspace', 'proto', '--include-workspace-root'];
    await run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund', ...workspaces], { cwd: building });
    await run(join(building, 'node_modules/.bin/tsc'), ['-b', 'server'], { cwd: building });
    // If a concurrent run finished first, keep its build.
    await rename(building, place).catch((error: unknown) => {
      if (!existsSync(main)) throw error;
    });
  } finally {
    await rm(building, { recursive: true, force: true });
  }
  return main;
}

async function checkOut(commit: string, folder: string): Promise<void> {
  const archive = spawn('git', ['archive', commit], { cwd: repository, stdio: ['ignore', 'pipe', 'inherit'] });
  const tar = spawn('tar', ['-x', '-C', folder], { stdio: [archive.stdout, 'inherit', 'inherit'] });
  const [[archived], [unpacked]] = await Promise.all([once(archive, 'exit'), once(tar, 'exit')]);
  if (archived !== 0 || unpacked !== 0) throw new Error(`commit ${commit} is not in the history of this clone`);
}
