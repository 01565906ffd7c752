/**
 * Builds a released version of the members from this repository's history. What is built is kept for the next run, in the
 * user's cache and outside of the checkout: tools that look at all files must not find a second project there.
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

/** Returns the path of that release's `main.js`. */
export async function buildRelease(commit: string): Promise<string> {
  // Native modules belong to one version of Node.js.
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
    // Another run may have been faster: then its result stays.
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
