/**
 * Extracts and builds the previous release from this repository's Git history. Builds are cached in the user's cache directory,
 * outside the checkout, so that tools that scan the checkout do not find a second project.
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { homedir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { build, type Plugin } from 'esbuild';
import type * as Sdk from '../../../client/index.ts';
import { cacheFolder } from '../../harness/cached-folder.ts';
import { npmEnvironment } from '../../harness/package.ts';
import { needsInstalled } from '../../harness/requirements.ts';

const run = promisify(execFile);
const repository = resolve(import.meta.dirname, '../../..');
const cache = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'quorate-released');

/** The commit of 0.11.0, whose members and clients run beside this build. */
export const PREVIOUS_RELEASE = 'e4738db3';
/** The commit of 0.10.0, the newest release whose members this build refuses. */
export const REFUSED_RELEASE = '1df4142c';
type Release = typeof PREVIOUS_RELEASE | typeof REFUSED_RELEASE;

/** Returns whether this clone has the commits of both releases, for `describe.runIf`. */
export function needsHistory(): boolean {
  const { status } = spawnSync('git', ['cat-file', '-e', `${REFUSED_RELEASE}^{commit}`], { cwd: repository });
  return needsInstalled('the full Git history (git fetch --unshallow)', status === 0);
}

/** Returns a folder with the tracked files of the previous release. Tests share it, so they must not write to it. */
export async function releaseSources(): Promise<string> {
  const place = join(cache, `${PREVIOUS_RELEASE}-sources`);
  await cacheFolder(place, (folder) => checkOut(PREVIOUS_RELEASE, folder));
  return place;
}

/** Builds the release if it is not cached, and returns the path of its `main.js`. */
export async function buildRelease(commit: Release): Promise<string> {
  // Native modules are specific to one Node.js ABI version.
  const place = join(cache, `${commit}-node${process.versions.modules}`);
  await cacheFolder(place, async (folder) => {
    await checkOut(commit, folder);
    const workspaces = ['--workspace', 'server', '--workspace', 'proto'];
    const options = ['--omit=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
    await run('npm', ['ci', ...options, ...workspaces], { cwd: folder, env: npmEnvironment() });
    // The release runs with its own dependencies. Its development tools are large, so this checkout's compiler builds it.
    await run(join(repository, 'node_modules/.bin/tsc'), ['-b', '--noCheck', 'server'], { cwd: folder });
  });
  return join(place, 'server/dist/main.js');
}

/** Builds and imports the SDK of the previous release. It is typed as the current SDK. */
export async function releasedSdk(): Promise<typeof Sdk> {
  const client = resolve(await buildRelease(PREVIOUS_RELEASE), '../../../client');
  await cacheFolder(join(client, 'dist'), async (folder) => {
    const compile = (project: string, outDir: string): Promise<unknown> => {
      const output = ['--outDir', outDir, '--tsBuildInfoFile', join(outDir, '.tsbuildinfo')];
      return run(join(repository, 'node_modules/.bin/tsc'), ['-p', project, '--noCheck', ...output]);
    };
    await compile(join(client, '../common/tsconfig.client.json'), join(folder, 'common'));
    await compile(client, folder);
  });
  return (await import(join(client, 'dist/index.js'))) as typeof Sdk;
}

/** Bundles a source file of the previous release, such as `ctl/main.ts`, and returns the path of the bundle. */
export async function releasedBundle(file: string): Promise<string> {
  const root = resolve(await buildRelease(PREVIOUS_RELEASE), '../../..');
  // The programs read their version from `../package.json`.
  const place = join(root, dirname(file), `${basename(file, '.ts')}-bundle`);
  // The release has installed only its server's workspaces.
  const common: Plugin = {
    name: 'common',
    setup: (bundler) =>
      bundler.onResolve({ filter: /^#common\// }, ({ path, kind }) =>
        bundler.resolve(`./${path.slice(1)}`, { resolveDir: root, kind }),
      ),
  };
  await cacheFolder(place, async (folder) => {
    await build({
      entryPoints: [join(root, file)],
      outfile: join(folder, 'bundle.js'),
      bundle: true,
      platform: 'node',
      format: 'esm',
      banner: { js: "const require = (await import('node:module')).createRequire(import.meta.url);" },
      alias: { '@quorate/client': join(root, 'client') },
      conditions: ['quorate-source'],
      nodePaths: [join(repository, 'node_modules')],
      plugins: [common],
    });
  });
  return join(place, 'bundle.js');
}

async function checkOut(commit: Release, folder: string): Promise<void> {
  const archive = spawn('git', ['archive', commit], { cwd: repository, stdio: ['ignore', 'pipe', 'inherit'] });
  const tar = spawn('tar', ['-x', '-C', folder], { stdio: [archive.stdout, 'inherit', 'inherit'] });
  const [[archived], [unpacked]] = await Promise.all([once(archive, 'exit'), once(tar, 'exit')]);
  if (archived !== 0 || unpacked !== 0) throw new Error(`commit ${commit} is not in the history of this clone`);
}
