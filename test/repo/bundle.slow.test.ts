import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bundleCommand } from '../../scripts/bundle.ts';

it('the bundler escapes all characters outside Latin-1 without changing what regular expressions match', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-bundle-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const [root, entry, bundle] = [join(import.meta.dirname, '../..'), join(folder, 'in.mjs'), join(folder, 'out.cjs')];
  await writeFile(entry, 'export const pattern = /^[€😀]$/u;');
  await bundleCommand(relative(root, entry), relative(root, bundle));
  expect(await readFile(bundle, 'utf8')).not.toMatch(/[\u0100-\uffff]/);
  const { pattern } = createRequire(import.meta.url)(bundle) as { pattern: RegExp };
  expect(['€', '😀', 'u'].map((text) => pattern.test(text))).toEqual([true, true, false]);
});
