/** The `ls` and `tree` commands, which show keys as directories separated by `/`. */
import { type Child, childrenOf, listDir } from '../inspect/key-tree.js';
import { readRange } from '../inspect/keys.js';
import { localReadNote } from '../inspect/members.js';
import { prefixRange } from '../inspect/ranges.js';
import { pluralize, jsonBytes, oneLine, formatBytes } from '../output/text.js';
import { listView, rawLines } from '../output/view.js';
import type { Command } from './command.js';
import { isLocal } from './keys.js';

export const ls: Command = async ({ args, opts, cluster }) => {
  const { admin } = await cluster();
  const { children, revision, member } = await listDir(await cluster(), dirFrom(args[0]), isLocal(opts));
  return listView({
    rows: children,
    columns: [
      { title: 'NAME', of: ({ path }) => formatBytes(path) },
      { title: 'KEYS', of: ({ keys }) => keys },
    ],
    raw: ({ path }) => path,
    json: ({ path, keys }) => ({ name: jsonBytes(path), keys }),
    document: (items) => ({ entries: items, revision }),
    none: 'no keys found',
    note: isLocal(opts) ? await localReadNote(admin, member) : undefined,
  });
};

/** Limits the recursion of `tree`, because a key may contain a million slashes. */
const DEPTH_MAX = 100;

export const tree: Command = async ({ args, opts, cluster }) => {
  const { admin, namespace } = await cluster();
  const dir = dirFrom(args[0]);
  const depth = Math.min(opts.number('depth', 1) ?? Infinity, DEPTH_MAX);
  const options = { keysOnly: true, namespace, serializable: isLocal(opts) };
  const { entries, revision, member } = await readRange(admin, prefixRange(dir), options);
  const keys = entries.map(({ key }) => key);
  const lines = branches(keys, dir.length, depth, '');
  return {
    json: { keys: keys.map(jsonBytes), revision },
    items: keys.map(jsonBytes),
    text: () => [...lines, pluralize(keys.length, 'key')].join('\n'),
    raw: () => rawLines(keys),
    note: isLocal(opts) ? await localReadNote(admin, member) : undefined,
  };
};

function dirFrom(text = ''): Buffer {
  return Buffer.from(text === '' || text.endsWith('/') ? text : `${text}/`);
}

function branches(keys: readonly Buffer[], dirBytes: number, depth: number, indent: string): readonly string[] {
  const children = childrenOf(keys, dirBytes);
  let from = 0;
  return children.flatMap(({ path, keys: count }: Child, place) => {
    const isLast = place === children.length - 1;
    const own = keys.slice(from, from + (count ?? 1));
    from += own.length;
    const name = `${indent}${isLast ? '└── ' : '├── '}${oneLine(formatBytes(path.subarray(dirBytes)))}`;
    if (count === undefined) return [name];
    if (depth <= 1) return [`${name} (${pluralize(count, 'key')})`];
    return [name, ...branches(own, path.length, depth - 1, `${indent}${isLast ? '    ' : '│   '}`)];
  });
}
