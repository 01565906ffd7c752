import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { removeStaleOutputs } from '../../scripts/stale-outputs.js';

const outputs = (name: string, c = ''): readonly string[] =>
  [`${c}js`, `${c}js.map`, `d.${c}ts`, `d.${c}ts.map`].map((ending) => `dist/${name}.${ending}`);

it('removeStaleOutputs deletes only the compiled files that have no source', async () => {
  const root = await mkdtemp(join(tmpdir(), 'quorate-stale-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const kept = ['new/a.ts', ...outputs('new/a'), 'b.cts', ...outputs('b', 'c'), 'dist/.tsbuildinfo', 'dist/cjs/c.js'];
  const files = [...kept, ...outputs('old/a'), ...outputs('b'), ...outputs('cjs-old', 'c')];
  for (const file of files) {
    await mkdir(dirname(join(root, file)), { recursive: true });
    await writeFile(join(root, file), '');
  }
  await removeStaleOutputs(join(root, 'dist'), root, ['cjs']);
  expect(files.filter((file) => existsSync(join(root, file)))).toEqual(kept);
});
