/** The Size view of the Keys screen. It shows what `quoratectl du` shows. */
import { formatSize, type Group, readUsage, shareText, type Size } from '../../ctl/inspect/index.ts';
import type { Block, Cell } from '../protocol.ts';
import { code, facts, notice, PAGE_ROWS, table } from './blocks.ts';
import { keyRoute, prefixRoute } from './key-routes.ts';
import type { Request } from './request.ts';

/** Scans the keys that start with `prefix`. Names are shown without their first `dirBytes` bytes. */
export async function sizeBlocks(request: Request, prefix: Buffer, dirBytes: number): Promise<readonly Block[]> {
  const access = { admin: request.cluster.admin, namespace: '' };
  const { groups, others, total, isRestricted } = await readUsage(access, prefix, { limit: PAGE_ROWS });
  const linkTo = ({ path, isPrefix, liveBytes, historyBytes }: Group): Cell =>
    code(
      path.subarray(dirBytes),
      isPrefix ? prefixRoute(path, 'size') : keyRoute(path, historyBytes > liveBytes ? 'history' : undefined),
    );
  const rows = table<Group | Size>({
    title: 'Folders and keys, the largest first',
    rows: others === undefined ? groups : [...groups, others],
    id: (row) => ('path' in row ? row.path.toString('base64') : ''),
    empty: 'No key or old version starts with this prefix.',
    columns: {
      Name: (row) => ('path' in row ? linkTo(row) : 'All others'),
      Size: ({ bytes }) => formatSize(bytes),
      Share: (row) => shareText(row, total),
      Live: ({ liveBytes }) => formatSize(liveBytes),
      Keys: ({ keys }) => keys,
      History: ({ historyBytes }) => formatSize(historyBytes),
      'Old versions': ({ historyVersions }) => historyVersions,
    },
  });
  return [
    ...(isRestricted ? [notice('neutral', 'Only the keys that you may read are counted.')] : []),
    facts({
      Total: formatSize(total.bytes),
      'Live values': formatSize(total.liveBytes),
      'History, until it is compacted': formatSize(total.historyBytes),
      Keys: total.keys,
      Measured: { at: Date.now() },
    }),
    rows,
  ];
}
