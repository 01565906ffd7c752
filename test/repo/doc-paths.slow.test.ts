import { existsSync, globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');
const pagesMatching = (pattern: string) =>
  globSync(pattern, { cwd: root, exclude: ['**/node_modules', '**/dist'] }).toSorted();
/** The READMEs that describe the source. `client/README.md` is not one of them: it is the package's page on npm. */
const folderReadmes = pagesMatching('{client,common,console,ctl,proto,server,testing}/**/README.md').filter(
  (page) => page !== 'client/README.md',
);
const pages = [
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  'contributing/extending.md',
  'test/README.md',
  ...folderReadmes,
  ...pagesMatching('contributing/adr/*.md'),
];

it.each(pages)('every source file path mentioned in the document %s exists', (page) => {
  const paths = readFileSync(join(root, page), 'utf8').match(/(?<=`)[\w-]+\/[\w./-]+\.(ts|proto|sh)(?=`)/g) ?? [];
  expect(paths.filter((path) => !existsSync(join(root, path)) && !existsSync(join(root, 'server', path)))).toEqual([]);
});

it('the layout in ARCHITECTURE.md links the README of every source folder', () => {
  const [layout = ''] = /^## Layout$[\s\S]*?^## /m.exec(readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8')) ?? [];
  expect(folderReadmes).toContain('server/node/README.md');
  expect(folderReadmes.filter((page) => !layout.includes(`](${page})`))).toEqual([]);
});
