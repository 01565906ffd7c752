/** The `version` command. */
import { readFile } from 'node:fs/promises';
import { doneView } from '../output/view.js';
import type { Command } from './command.js';

/** Where package.json is relative to this file: in the sources, in a built checkout, and in the `quorate` package. */
const manifestPaths = ['../package.json', '../../package.json', '../../../package.json'];
const names: readonly unknown[] = ['@quorate/ctl', 'quorate'];

export const version: Command = async () => {
  const own = await ownVersion();
  return doneView(`quoratectl ${own}`, { version: own }, own);
};

async function ownVersion(): Promise<string> {
  for (const place of manifestPaths) {
    const text = await readFile(new URL(place, import.meta.url), 'utf8').catch(() => '{}');
    const manifest = JSON.parse(text) as { readonly name?: unknown; readonly version?: unknown };
    if (names.includes(manifest.name)) return String(manifest.version);
  }
  return 'unknown';
}
