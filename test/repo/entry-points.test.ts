import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { type EntryPoint, entryPoints, internalEntryPoints } from '../../scripts/entry-points.js';

const clientEntries = [...entryPoints.filter(({ module }) => module.startsWith('client/')), ...internalEntryPoints];

// TypeScript reads `typesVersions` only with `moduleResolution: node`, which cannot resolve `#common` in client/dist.
describe.each([
  { name: 'quorate', folder: '', entries: entryPoints, legacyTypes: 'dist' },
  { name: '@quorate/client', folder: 'client/', entries: clientEntries, legacyTypes: 'dist/cjs' },
])('package.json of $name', ({ folder, entries, legacyTypes }) => {
  const manifest = JSON.parse(readFileSync(new URL(`../../${folder}package.json`, import.meta.url), 'utf8'));

  function conditions({ module, isWorker }: EntryPoint): object {
    const path = module.slice(folder.length);
    const require = { types: `./dist/cjs/${module}.d.ts`, default: `./dist/cjs/${module}.js` };
    return {
      'quorate-source': `./${path}.ts`,
      ...(isWorker !== true && { 'module-sync': `./dist/${path}.js`, require }),
      types: `./dist/${path}.d.ts`,
      default: `./dist/${path}.js`,
    };
  }

  it('exports exactly the modules listed in scripts/entry-points.ts, with export conditions in the right order', () => {
    const expected = Object.fromEntries(entries.map((entry) => [entry.subpath, conditions(entry)]));
    expect(JSON.stringify(manifest.exports, null, 2)).toBe(JSON.stringify(expected, null, 2));
  });

  it('maps every entry point to its types for moduleResolution: node', () => {
    const expected = entries.map(({ subpath, module }) => [subpath.slice(2), [`${legacyTypes}/${module}.d.ts`]]);
    expect({ '': [manifest.types], ...manifest.typesVersions['*'] }).toEqual(Object.fromEntries(expected));
  });
});
