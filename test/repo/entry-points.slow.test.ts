import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { entryPoints, exportsOf, typesVersionsOf } from '../../scripts/entry-points.ts';

const read = (file: string) => JSON.parse(readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8'));
const format = (value: object): string => JSON.stringify(value, null, 2);

it('the package quorate exports the listed entry points, with the export conditions in the right order', () => {
  const manifest = read('package.json');
  expect(format(manifest.exports)).toBe(format(exportsOf(entryPoints)));
  expect(manifest.typesVersions).toEqual(typesVersionsOf(entryPoints));
});
