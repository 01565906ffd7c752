import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');
const serverPages = readdirSync(join(root, 'server'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.md') && !file.startsWith('node_modules'))
  .map((file) => join('server', file));

it.each(['ARCHITECTURE.md', 'CONTRIBUTING.md', ...serverPages])('every source file that %s names exists', (page) => {
  const paths = readFileSync(join(root, page), 'utf8').match(/(?<=`)[\w-]+\/[\w./-]+\.(ts|proto|sh)(?=`)/g) ?? [];
  expect(paths.filter((path) => !existsSync(join(root, path)) && !existsSync(join(root, 'server', path)))).toEqual([]);
});
