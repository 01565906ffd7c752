/** Installs the package `quorate` into a project, as a user would. */
import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

/** Returns the path of the tarball. It does not build again, because members of other tests run the built files. */
export async function pack(destination: string): Promise<string> {
  const args = ['pack', '--silent', '--ignore-scripts', '--pack-destination', destination];
  const { stdout } = await run('npm', args, { cwd: resolve(import.meta.dirname, '../..') });
  return join(destination, stdout.trim().split('\n').at(-1) ?? '');
}

/** `source` is a tarball or a git URL. Also installs `node-cron`, as the README does. */
export async function installPackage(source: string, project: string, env: NodeJS.ProcessEnv = {}): Promise<void> {
  await mkdir(project, { recursive: true });
  await writeFile(join(project, 'package.json'), '{ "type": "module" }');
  const args = ['install', '--no-audit', '--no-fund', source, 'node-cron@4'];
  await run('npm', args, { cwd: project, env: { ...process.env, ...env } });
}
