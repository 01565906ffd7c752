import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import {
  clientEntryPoints,
  entryPoints,
  exportsOf,
  INTERNAL_PROTOS,
  typesVersionsOf,
} from '../../scripts/entry-points.js';

const read = (file: string) => JSON.parse(readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8'));
const format = (value: object): string => JSON.stringify(value, null, 2);

it('the package quorate exports the listed entry points, with the export conditions in the right order', () => {
  const published = exportsOf(entryPoints);
  const expected = entryPoints.map(({ subpath, module }) => [
    subpath,
    { 'quorate-source': module === 'proto/*' ? undefined : `./${module}.ts`, ...published[subpath] },
  ]);
  const manifest = read('package.json');
  expect(format(manifest.exports)).toBe(format({ ...Object.fromEntries(expected), [INTERNAL_PROTOS]: null }));
  expect(manifest.typesVersions).toEqual(typesVersionsOf(entryPoints));
});

it('the workspace @quorate/client exports the listed entry points in client/', () => {
  const expected = clientEntryPoints.flatMap(({ subpath, module }) => {
    const [, path] = module.split(/^client\//);
    const conditions = { 'quorate-source': `./${path}.ts`, types: `./dist/${path}.d.ts`, default: `./dist/${path}.js` };
    return path === undefined ? [] : [[subpath, conditions]];
  });
  expect(format(read('client/package.json').exports)).toBe(format(Object.fromEntries(expected)));
});
