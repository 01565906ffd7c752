import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { licensesOf } from '../../scripts/licenses.ts';

const root = join(import.meta.dirname, '../..');
const FOREIGN_CODE = [
  { name: '@bufbuild/protobuf', code: 'function varint64read', notice: 'Copyright 2008 Google Inc.' },
  { name: '@bufbuild/protobuf', code: 'class BinaryWriter', notice: 'Buf Technologies, Inc.' },
  { name: 'node-cron', code: 'is a invalid expression', notice: 'Lucas Merencia' },
];

/** Returns the `licenses.txt` of a bundle that contains `lib/index.js` of a package with these files. */
async function licensesOfPackage(files: Readonly<Record<string, string>>): Promise<string> {
  const project = await mkdtemp(join(tmpdir(), 'quorate-licenses-'));
  onTestFinished(() => rm(project, { recursive: true }));
  const manifest = JSON.stringify({ name: 'sample', version: '1.0.0', license: 'MIT' });
  for (const [file, text] of Object.entries({ 'package.json': manifest, 'lib/index.js': '', ...files })) {
    const place = join(project, 'node_modules/sample', file);
    await mkdir(dirname(place), { recursive: true });
    await writeFile(place, text);
  }
  return licensesOf(project, ['own.js', 'node_modules/sample/lib/index.js']);
}

describe('licensesOf', () => {
  it('includes the license files of the package and of the folders with bundled code', async () => {
    const text = await licensesOfPackage({ LICENSE: 'Outer', 'lib/LICENSE.md': 'Inner', 'test/LICENSE': 'Unused' });
    expect(text).toMatch(/\n# sample 1\.0\.0: MIT\n\nOuter\n\nInner\n$/);
  });

  it.each([
    ['no license file', {}],
    ['an empty license file', { LICENSE: '\n' }],
    ['only a comment that is no license', { 'lib/index.js': '// Parses rules.\n' }],
  ])('fails for a package with %s', async (_case, files) => {
    await expect(licensesOfPackage(files)).rejects.toThrow('sample 1.0.0 is bundled, but has no license text');
  });
});

describe('the built packages', () => {
  it.each(FOREIGN_CODE)('quorate lists $name with the notice "$notice"', async ({ name, notice }) => {
    const entries = (await readFile(join(root, 'dist/licenses.txt'), 'utf8')).split('\n# ');
    expect(entries.find((entry) => entry.startsWith(`${name} `))).toContain(notice);
  });

  it('@quorate/client has the notice in each file with code of another package', async () => {
    const dist = join(root, 'client/dist/package/dist');
    const files = (await readdir(dist, { recursive: true })).filter((file) => file.endsWith('.js'));
    const texts = await Promise.all(files.map((file) => readFile(join(dist, file), 'utf8')));
    for (const { code, notice } of FOREIGN_CODE) {
      const hasNotice = texts.filter((text) => text.includes(code)).map((text) => text.includes(notice));
      expect(hasNotice, `the ES module and the CommonJS module with "${code}"`).toEqual([true, true]);
    }
  });
});
