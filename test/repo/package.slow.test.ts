/** Tests the root package.json, which is also the manifest of the published package `quorate`. */
import { spawnSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';

interface Manifest {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly engines: Readonly<Record<string, string>>;
}

async function manifestOf(folder: string): Promise<Manifest> {
  return JSON.parse(await readFile(join(resolve(import.meta.dirname, '../..'), folder, 'package.json'), 'utf8'));
}

const workspaces = await Promise.all(['proto', 'common', 'server', 'client', 'ctl'].map(manifestOf));

test('the package quorate has the same dependencies and version as its workspaces', async () => {
  const { version, dependencies } = await manifestOf('.');
  const ofParts = workspaces.flatMap((workspace) => Object.entries(workspace.dependencies));
  expect(dependencies).toEqual(Object.fromEntries(ofParts.filter(([name]) => !name.startsWith('@quorate/'))));
  expect(workspaces.map((workspace) => workspace.version)).toEqual(workspaces.map(() => version));
});

test.each([
  ['quorate', '26.0.0', 'server'],
  ['quorate', '24.23.0', 'server'],
  ['quoratectl', '20.20.2', 'ctl'],
])('%s exits with 2 on Node.js %s, and names the release of engines', async (command, old, folder) => {
  const { engines } = await manifestOf('.');
  const preload = `data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '${old}' })`;
  const program = resolve(import.meta.dirname, '../../dist', folder, `${command}.cjs`);
  const { status, stderr } = spawnSync(process.execPath, ['--import', preload, program, '--version']);
  const minimum = engines['node']?.replace('>=', '');
  expect([status, String(stderr)]).toEqual([2, `${command} needs Node.js ${minimum} or newer, and this is ${old}\n`]);
});
