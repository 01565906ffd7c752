/** Tests the root package.json, which is also the manifest of the published package `quorate`. */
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

/**
 * On other Node.js versions, npm would compile RocksDB for minutes, also on each installation from Git. npm reads the
 * `engines` range from package-lock.json, where it must be set again by hand after an update of `rocksdb`.
 */
test('npm installs the RocksDB package only on Node.js versions that can load its prebuilt native binding', async () => {
  const lock = JSON.parse(await readFile(resolve(import.meta.dirname, '../../package-lock.json'), 'utf8'));
  expect(lock.packages['node_modules/rocksdb']).toMatchObject({ optional: true, engines: { node: '>=20.15 <21' } });
});
