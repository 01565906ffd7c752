/** The `ls` and `tree` commands, which show keys as directories separated by `/`. */
import { LARGE_CALLS_MAX, pipeline } from '../core/pipeline.ts';
import { type Child, childrenOf, listDir } from '../inspect/key-tree.ts';
import { type Found, readRange } from '../inspect/keys.ts';
import { localReadNote } from '../inspect/members.ts';
import { prefixRange } from '../inspect/ranges.ts';
import { oneLine } from '../../common/control-characters.ts';
import { pluralize, jsonBytes, formatBytes } from '../output/text.ts';
import { listView, rawLines } from '../output/view.ts';
import type { Command } from './command.ts';
import { isLocal } from './keys.ts';

export const ls: Command = async ({ args, opts, cluster, output }) => {
  const { admin } = await cluster();
  const listing = await listDir(await cluster(), dirFrom(args[0]), isLocal(opts), { skipDenied: true });
  const { children, revision, member, isRestricted } = listing;
  if (isRestricted) output.note('only the keys that this user may read are listed');
  return listView({
    rows: children,
    columns: [
      { title: 'NAME', of: ({ path }) => formatBytes(path) },
      { title: 'KEYS', of: ({ keys }) => keys },
    ],
    raw: ({ path }) => path,
    json: ({ path, keys }) => ({ name: jsonBytes(path), keys }),
    document: (items) => ({ entries: items, revision, ...(isRestricted && { isRestricted }) }),
    none: 'no keys found',
    note: isLocal(opts) ? await localReadNote(admin, member) : undefined,
  });
};

/** Limits the recursion of `tree`, because a key may contain a million slashes. */
const DEPTH_MAX = 100;
/** Reading this many keys costs about as much as listing one subdirectory. */
const KEYS_PER_LISTING = 1_000;

export const tree: Command = async ({ args, opts, cluster, output }) => {
  const access = await cluster();
  const dir = dirFrom(args[0]);
  const depth = Math.min(opts.number('depth', 1) ?? Infinity, DEPTH_MAX);
  const serializable = isLocal(opts);
  const noteOf = async (member: string): Promise<string | undefined> =>
    serializable ? localReadNote(access.admin, member) : undefined;
  const readKeys = (path: Buffer): Promise<Found> =>
    readRange(access.admin, prefixRange(path), { keysOnly: true, namespace: access.namespace, serializable });
  let listed = 0;
  /** Draws a directory without reading the keys below `levels`, unless reading them takes fewer calls. */
  const outline = async (path: Buffer, children: readonly Child[], levels: number): Promise<readonly string[]> => {
    const folders = children.filter(({ keys }) => keys !== undefined);
    if (levels > 1 && folders.length > 0 && keysIn(children) <= folders.length * KEYS_PER_LISTING)
      return branches(
        (await readKeys(path)).entries.map(({ key }) => key),
        path.length,
        levels,
      );
    const listings = await pipeline(levels > 1 ? folders : [], LARGE_CALLS_MAX, async (folder) => {
      const listing = await listDir(access, folder.path, serializable);
      output.progress(`listed ${(listed += 1)} directories`);
      return [folder, listing.children] as const;
    });
    const below = new Map<Child, readonly string[]>();
    for (const [folder, inside] of listings) below.set(folder, await outline(folder.path, inside, levels - 1));
    return drawn(children, path.length, (child) => below.get(child));
  };
  // The other formats list every key, whatever the depth.
  if (output.isTable && depth < DEPTH_MAX) {
    const { children, member } = await listDir(access, dir, serializable);
    const lines = [...(await outline(dir, children, depth)), pluralize(keysIn(children), 'key')];
    return { json: undefined, text: () => lines.join('\n'), raw: () => '', note: await noteOf(member) };
  }
  const { entries, revision, member } = await readKeys(dir);
  const keys = entries.map(({ key }) => key);
  return {
    json: { keys: keys.map(jsonBytes), revision },
    items: keys.map(jsonBytes),
    text: () => [...branches(keys, dir.length, depth), pluralize(keys.length, 'key')].join('\n'),
    raw: () => rawLines(keys),
    note: await noteOf(member),
  };
};

function keysIn(children: readonly Child[]): number {
  return children.reduce((sum, { keys = 1 }) => sum + keys, 0);
}

function dirFrom(text = ''): Buffer {
  return Buffer.from(text === '' || text.endsWith('/') ? text : `${text}/`);
}

function branches(keys: readonly Buffer[], dirBytes: number, depth: number): readonly string[] {
  let from = 0;
  return drawn(childrenOf(keys, dirBytes), dirBytes, ({ path, keys: count }) => {
    const own = keys.slice(from, from + (count ?? 1));
    from += own.length;
    return count === undefined || depth <= 1 ? undefined : branches(own, path.length, depth - 1);
  });
}

/** Draws the children of a directory. `linesOf` returns the lines below a child, or undefined if it is not expanded. */
function drawn(
  children: readonly Child[],
  dirBytes: number,
  linesOf: (child: Child) => readonly string[] | undefined,
): readonly string[] {
  return children.flatMap((child, place) => {
    const isLast = place === children.length - 1;
    const name = `${isLast ? '└── ' : '├── '}${oneLine(formatBytes(child.path.subarray(dirBytes)))}`;
    const lines = linesOf(child);
    if (lines !== undefined) return [name, ...lines.map((line) => `${isLast ? '    ' : '│   '}${line}`)];
    return [child.keys === undefined ? name : `${name} (${pluralize(child.keys, 'key')})`];
  });
}
