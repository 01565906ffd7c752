/** The import linter finds cycles between files. This test finds them between folders. */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');

/** Returns `a -> b` for each import, where a and b are the sibling folders at which the two paths diverge. */
function folderImports(part: string): ReadonlySet<string> {
  const edges = new Set<string>();
  for (const name of readdirSync(join(root, part), { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.ts') || /^(dist|node_modules)\b/.test(name)) continue;
    const file = join(root, part, name);
    const from = relative(root, dirname(file)).split(sep);
    for (const [, path = ''] of readFileSync(file, 'utf8').matchAll(/(?:from |import\()'(\.[^']+)'/g)) {
      const to = relative(root, dirname(resolve(dirname(file), path))).split(sep);
      const depth = from.findIndex((folder, index) => folder !== to[index]) + 1;
      // A folder and its subfolders form one module.
      if (depth > 0 && depth <= to.length)
        edges.add([from, to].map((each) => each.slice(0, depth).join('/')).join(' -> '));
    }
  }
  return edges;
}

it.each(['server', 'client', 'ctl'])('no two folders of %s import each other', (part) => {
  const edges = folderImports(part);
  expect(edges.size).toBeGreaterThan(10);
  expect([...edges].filter((edge) => edges.has(edge.split(' -> ').reverse().join(' -> ')))).toEqual([]);
});
