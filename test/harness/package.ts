/** Packs the published packages, and installs `quorate` into a project, as a user would. */
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { copyFile, mkdir, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { cacheFolder, checkoutCache } from './cached-folder.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');

/** Environment that lets npm use the registry responses that the checkout's `npm ci` has cached. */
export const preferNpmCache = { npm_config_prefer_offline: 'true' } as const;

/** Returns the environment for npm commands that use the registry. It restores the CAs that vitest.config.ts removes. */
export function npmEnvironment(): NodeJS.ProcessEnv {
  const { REGISTRY_CA_CERTS, NODE_EXTRA_CA_CERTS } = process.env;
  return { ...process.env, NODE_EXTRA_CA_CERTS: REGISTRY_CA_CERTS ?? NODE_EXTRA_CA_CERTS };
}

/** Links the checkout's installed packages into the project `copy`. */
export async function linkPackages(copy: string): Promise<void> {
  const [from, to] = [join(root, 'node_modules'), join(copy, 'node_modules')];
  await mkdir(to, { recursive: true });
  for (const name of await readdir(from)) await symlink(join(from, name), join(to, name));
}

/** Installs the lock file in `source`, once per `npm ci` of the checkout. Returns the resulting `node_modules` folder. */
export async function installLocked(source: string): Promise<string> {
  const place = join(checkoutCache, 'locked', hash('sha256', await readFile(join(source, 'package-lock.json'))));
  await cacheFolder(place, async (folder) => {
    for (const file of ['package.json', 'package-lock.json']) await copyFile(join(source, file), join(folder, file));
    const args = ['ci', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'];
    await run('npm', args, { cwd: folder, env: npmEnvironment() });
  });
  return join(place, 'node_modules');
}

/** Returns the path of `tsc` in a major version of TypeScript. Version 6 is the one that TypeDoc uses. */
export async function compilerOf(version: 6 | 7): Promise<string> {
  const packages = version === 7 ? join(root, 'node_modules') : await installLocked(join(root, 'scripts/api-docs'));
  return join(packages, '.bin/tsc');
}

/** Writes the tarball of `quorate` into `destination` and returns its path. */
export const pack = (destination: string): Promise<string> => packFolder('.', destination);

/** Writes the tarball of `@quorate/client` into `destination` and returns its path. */
export const packClient = (destination: string): Promise<string> => packFolder('./client/dist/package', destination);

/** `npm pack` is slow, so it runs once per build. It does not build again, because other tests run the built files. */
async function packFolder(source: string, destination: string): Promise<string> {
  // licenses.txt is the last file that a build writes.
  const inputs = await Promise.all(['package.json', 'dist/licenses.txt'].map((file) => stat(join(root, file))));
  const place = join(checkoutCache, 'packed', source, inputs.map(({ mtimeMs }) => mtimeMs).join('-'));
  await cacheFolder(place, async (folder) => {
    await run('npm', ['pack', source, '--silent', '--ignore-scripts', '--pack-destination', folder], { cwd: root });
  });
  const [name = ''] = await readdir(place);
  await copyFile(join(place, name), join(destination, name));
  return join(destination, name);
}

/** `source` is a tarball or a git URL. */
export async function installPackage(source: string, project: string, env: NodeJS.ProcessEnv = {}): Promise<void> {
  await mkdir(project, { recursive: true });
  await writeFile(join(project, 'package.json'), '{ "type": "module" }');
  await addPackages([source], project, env);
}

/** Installs further packages into an existing project. */
export async function addPackages(
  sources: readonly string[],
  project: string,
  env: NodeJS.ProcessEnv = {},
): Promise<void> {
  const args = ['install', '--no-audit', '--no-fund', '--save-exact', ...sources];
  await run('npm', args, { cwd: project, env: { ...npmEnvironment(), ...preferNpmCache, ...env } });
}

/**
 * A cheaper `installPackage`, for tests that are not about the installation: unpacks the tarball, and links its declared
 * dependencies to the checkout's copies.
 */
export async function unpackPackage(tarball: string, project: string): Promise<void> {
  const target = join(project, 'node_modules/quorate');
  await mkdir(target, { recursive: true });
  await writeFile(join(project, 'package.json'), '{ "type": "module" }');
  await run('tar', ['-xzf', tarball, '-C', target, '--strip-components=1']);
  const { dependencies } = JSON.parse(await readFile(join(target, 'package.json'), 'utf8'));
  for (const name of Object.keys(dependencies)) {
    const link = join(project, 'node_modules', name);
    await mkdir(dirname(link), { recursive: true });
    await symlink(join(root, 'node_modules', name), link);
  }
}

/** Links the commands of the package that `unpackPackage` has put into `project`, as npm does. */
export async function linkCommands(project: string): Promise<void> {
  await mkdir(join(project, 'node_modules/.bin'), { recursive: true });
  const { bin } = JSON.parse(await readFile(join(project, 'node_modules/quorate/package.json'), 'utf8'));
  for (const [name, file] of Object.entries<string>(bin))
    await symlink(join('../quorate', file), join(project, 'node_modules/.bin', name));
}
