/** The `ls` and `tree` commands, which show keys as directories separated by `/`. */
import { type Child, childrenOf, listFolder } from '../cluster/folders.js';
import { readRange } from '../cluster/keys.js';
import { fromMember } from '../cluster/local-answer.js';
import { prefixRange } from '../cluster/ranges.js';
import { counted, jsonBytes, oneLine, shownBytes } from '../output/text.js';
import { listView, rawLines } from '../output/view.js';
import type { Command } from './command.js';
import { isLocal } from './keys.js';

export const ls: Command = async ({ args, given, output, cluster }) => {
  const { admin } = await cluster();
  const { children, revision, member } = await listFolder(await cluster(), folderFrom(args[0]), isLocal(given));
  await output.show(
    listView({
      rows: children,
      columns: [
        { title: 'NAME', of: ({ path }) => shownBytes(path) },
        { title: 'KEYS', of: ({ keys }) => (keys === undefined ? '' : `${keys}`) },
      ],
      raw: ({ path }) => path,
      json: ({ path, keys }) => ({ name: jsonBytes(path), keys }),
      document: (items) => ({ entries: items, revision }),
      none: 'no keys there',
      note: isLocal(given) ? await fromMember(admin, member) : undefined,
    }),
  );
  return 'done';
};

/** Limits the recursion of `tree`, because a key may contain a million slashes. */
const DEPTH_MAX = 100;

export const tree: Command = async ({ args, given, output, cluster }) => {
  const { admin, namespace } = await cluster();
  const folder = folderFrom(args[0]);
  const depth = Math.min(given.number('depth', 1) ?? Infinity, DEPTH_MAX);
  const options = { keysOnly: true, namespace, serializable: isLocal(given) };
  const { entries, revision, member } = await readRange(admin, prefixRange(folder), options);
  const keys = entries.map(({ key }) => key);
  const lines = branches(keys, folder.length, depth, '');
  await output.show({
    json: { keys: keys.map(jsonBytes), revision },
    items: keys.map(jsonBytes),
    text: () => [...lines, counted(keys.length, 'key')].join('\n'),
    raw: () => rawLines(keys),
    note: isLocal(given) ? await fromMember(admin, member) : undefined,
  });
  return 'done';
};

function folderFrom(text = ''): Buffer {
  return Buffer.from(text === '' || text.endsWith('/') ? text : `${text}/`);
}

function branches(keys: readonly Buffer[], folderBytes: number, depth: number, indent: string): readonly string[] {
  const children = childrenOf(keys, folderBytes);
  let from = 0;
  return children.flatMap(({ path, keys: count }: Child, place) => {
    const isLast = place === children.length - 1;
    const own = keys.slice(from, from + (count ?? 1));
    from += own.length;
    const name = `${indent}${isLast ? '└── ' : '├── '}${oneLine(shownBytes(path.subarray(folderBytes)))}`;
    if (count === undefined) return [name];
    if (depth <= 1) return [`${name} (${counted(count, 'key')})`];
    return [name, ...branches(own, path.length, depth - 1, `${indent}${isLast ? '    ' : '│   '}`)];
  });
}
