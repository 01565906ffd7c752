/** Finds the build that `--baseline` names. */
import { execFileSync } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { PREVIOUS_RELEASE, releaseSources } from '../../compatibility/released/old-release.ts';
import { cacheFolder } from '../../harness/cached-folder.ts';
import { npmEnvironment } from '../../harness/package.ts';

/** `name` is a built checkout, or `previous` for the previous release, which is built once with its own tools. */
export async function baselineCheckout(name: string): Promise<string> {
  if (name !== 'previous') return resolve(name);
  const sources = await releaseSources();
  const place = join(dirname(sources), `${PREVIOUS_RELEASE}-package`);
  await cacheFolder(place, async (folder) => {
    await cp(sources, folder, { recursive: true });
    execFileSync('npm', ['ci', '--prefer-offline'], { cwd: folder, env: npmEnvironment(), stdio: ['ignore', 2, 2] });
  });
  return place;
}
