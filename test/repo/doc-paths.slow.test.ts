import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');
const pagesIn = (folder: string) =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.md') && !file.startsWith('node_modules'))
    .map((file) => join(folder, file));
const pages = [
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  'contributing/extending.md',
  'test/README.md',
  ...pagesIn('server'),
  ...pagesIn('contributing/adr'),
];

it.each(pages)('every source file path mentioned in the document %s exists', (page) => {
  const paths = readFileSync(join(root, page), 'utf8').match(/(?<=`)[\w-]+\/[\w./-]+\.(ts|proto|sh)(?=`)/g) ?? [];
  expect(paths.filter((path) => !existsSync(join(root, path)) && !existsSync(join(root, 'server', path)))).toEqual([]);
});
