/** Installs and loads the other queue libraries. They are no dependencies of the checkout, because only this benchmark uses them. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { cacheFolder, checkoutCache } from '../../../harness/cached-folder.ts';
import { addPackages } from '../../../harness/package.ts';

const VERSIONS = {
  bullmq: '6.9.0',
  'graphile-worker': '0.18.0',
  groupmq: '1.1.0',
  ioredis: '6.2.0',
  pg: '8.23.1',
  'pg-boss': '12.40.0',
} as const;

export const PEER_PACKAGES: readonly string[] = Object.entries(VERSIONS).map(([name, version]) => `${name}@${version}`);
const folder = join(checkoutCache, PEER_PACKAGES.join('+'));

export function installPeers(): Promise<void> {
  return cacheFolder(folder, async (project) => {
    await writeFile(join(project, 'package.json'), '{ "type": "module" }');
    await addPackages(PEER_PACKAGES, project, { npm_config_ignore_scripts: 'true' });
    // Only a module inside the project can import its packages by name.
    for (const name of Object.keys(VERSIONS)) await writeFile(join(project, `${name}.js`), `export * from '${name}';`);
  });
}

/** The caller declares the part of the package's API that it uses as `Exports`. */
export function importPeer<Exports>(name: keyof typeof VERSIONS): Promise<Exports> {
  return import(pathToFileURL(join(folder, `${name}.js`)).href);
}
