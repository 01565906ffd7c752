/** The `du` command, which shows the live and historical bytes per prefix. */
import { usageError } from '../core/failure.ts';
import { readUsage, shareText, USAGE_GROUPS_MAX } from '../inspect/key-usage.ts';
import { localReadNote } from '../inspect/members.ts';
import { formatBytes, formatSize, jsonBytes, pluralize } from '../output/text.ts';
import { listView } from '../output/view.ts';
import type { Command } from './command.ts';
import { isLocal } from './keys.ts';
import { resourceText } from '../inspect/doctor/leaks.ts';

const DEFAULT_GROUPS = 20;
const DEPTH_MAX = 100;
/** Other resources are mentioned from this part of the memory on, so that the keys are not blamed for them. */
const NOTED_MEMORY_RATIO = 0.03;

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
  // etcd has no report.
  const report = await access.admin.diagnosis
    .inspect({ timeout: access.target.memberTimeoutMs })
    .catch(() => undefined);
  const resources = report?.resources?.filter(({ memoryRatio }) => memoryRatio >= NOTED_MEMORY_RATIO) ?? [];
  const notes = [
    total.bytes > 0 &&
      `${formatSize(total.bytes)} in total: ${formatSize(total.liveBytes)} in ${pluralize(total.keys, 'key')}, and ${formatSize(total.historyBytes)} of history`,
    others !== undefined && `${formatSize(others.bytes)} are in prefixes and keys that are not listed`,
    ...resources.map((use) => `not counted in the shares: ${resourceText(use)}`),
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
    document: (items) => ({
      entries: items,
      others,
      total,
      isRestricted,
      revision,
      ...(resources.length > 0 && { resources }),
    }),
    none: ['no keys found', ...resources.map(resourceText)].join('; '),
    note: notes.filter(Boolean).join('; ') || undefined,
  });
};
