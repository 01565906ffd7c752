/** The `du` command, which shows the live and historical bytes per prefix. */
import { usageError } from '../core/failure.js';
import { readUsage, shareText, USAGE_GROUPS_MAX } from '../inspect/key-usage.js';
import { localReadNote } from '../inspect/members.js';
import { formatBytes, formatSize, jsonBytes, pluralize } from '../output/text.js';
import { listView } from '../output/view.js';
import type { Command } from './command.js';
import { isLocal } from './keys.js';

const DEFAULT_GROUPS = 20;
const DEPTH_MAX = 100;

export const du: Command = async ({ args: [prefix = ''], opts, cluster }) => {
  const upTo = (name: string, max: number): number | undefined => {
    const value = opts.number(name, 1);
    if (value !== undefined && value > max) throw usageError(`--${name} must be at most ${max}, not ${value}`);
    return value;
  };
  const limit = upTo('limit', USAGE_GROUPS_MAX) ?? DEFAULT_GROUPS;
  const options = { limit, depth: upTo('depth', DEPTH_MAX) ?? 1, serializable: isLocal(opts) };
  const access = await cluster();
  const { groups, others, total, isRestricted, revision, member } = await readUsage(
    access,
    Buffer.from(prefix),
    options,
  );
  const notes = [
    total.bytes > 0 &&
      `${formatSize(total.bytes)} in total: ${formatSize(total.liveBytes)} in ${pluralize(total.keys, 'key')}, and ${formatSize(total.historyBytes)} of history`,
    others !== undefined && `${formatSize(others.bytes)} are in prefixes and keys that are not listed`,
    isRestricted && 'only the keys that this user may read are counted',
    isLocal(opts) && (await localReadNote(access.admin, member)),
  ];
  return listView({
    rows: groups,
    columns: [
      { title: 'NAME', of: ({ path }) => formatBytes(path) },
      { title: 'SIZE', of: ({ bytes }) => formatSize(bytes) },
      { title: 'SHARE', of: (group) => shareText(group, total) },
      { title: 'LIVE', of: ({ liveBytes }) => formatSize(liveBytes) },
      { title: 'KEYS', of: ({ keys }) => keys },
      { title: 'HISTORY', of: ({ historyBytes }) => formatSize(historyBytes) },
      { title: 'OLD VERSIONS', of: ({ historyVersions }) => historyVersions },
    ],
    raw: ({ path }) => path,
    json: ({ path, ...group }) => ({ name: jsonBytes(path), ...group }),
    document: (items) => ({ entries: items, others, total, isRestricted, revision }),
    none: 'no keys found',
    note: notes.filter(Boolean).join('; ') || undefined,
  });
};
