/** Measures the bytes per prefix. A member scans the keys in parts, and this file merges the results. */
import { KeyspaceDefinition, PrefixUsage } from '../../proto/gen/quorate/v1/keyspace.ts';
import { Failure, ignoreUnimplemented } from '../core/failure.ts';
import type { ClusterAccess } from './cluster.ts';

/** Sizes are those that the quota counts. */
export interface Size {
  readonly keys: number;
  /** The current versions of the existing keys. */
  readonly liveBytes: number;
  /** Older versions and deletions, which a compaction would remove. */
  readonly historyVersions: number;
  readonly historyBytes: number;
  /** Live and historical bytes together. */
  readonly bytes: number;
}

export interface Group extends Size {
  /** A prefix that ends with a slash, or a key. It is relative to the namespace. */
  readonly path: Buffer;
  readonly isPrefix: boolean;
}

export interface Usage {
  /** The largest first. Groups of equal size are in key order. */
  readonly groups: readonly Group[];
  /** The sum of the groups that are not listed, or undefined if all are. */
  readonly others: Size | undefined;
  readonly total: Size;
  /** True if the user may read only some of the keys with the prefix. The others are not counted. */
  readonly isRestricted: boolean;
  readonly revision: number;
  /** The address of the member that responded. */
  readonly member: string;
}

export interface UsageOptions {
  readonly limit: number;
  readonly depth?: number;
  readonly serializable?: boolean;
}

export const USAGE_GROUPS_MAX = 1_000;
const NO_SIZE: Size = { keys: 0, liveBytes: 0, historyVersions: 0, historyBytes: 0, bytes: 0 };

/** Groups the keys that start with `prefix` by their next segments. Throws Failure for etcd. */
export async function readUsage(
  { admin, namespace }: Pick<ClusterAccess, 'admin' | 'namespace'>,
  prefix: Buffer,
  options: UsageOptions,
): Promise<Usage> {
  const request = { ...options, prefix: Buffer.concat([Buffer.from(namespace), prefix]) };
  let groups: Group[] = [];
  let total = NO_SIZE;
  for (let fromKey: Buffer = Buffer.alloc(0); ;) {
    const answer = await admin.rpc
      .read(KeyspaceDefinition, 'usage', { ...request, fromKey })
      .catch(ignoreUnimplemented);
    if (answer === undefined) {
      throw new Failure('failed', 'the member cannot measure prefixes: it runs etcd');
    }
    const { response, endpoint: member } = answer;
    fromKey = response.nextKey;
    total = add(total, sizeFrom(response.total));
    // Only the last group of a part can continue in the next part, so the other small ones can be dropped.
    const all = merged([...groups, ...response.groups.map(groupFrom)]);
    const largest = all.toSorted((a, b) => b.bytes - a.bytes).slice(0, options.limit);
    groups = [...new Set([...largest, ...all.slice(-1)])];
    if (fromKey.length > 0) continue;
    const others = largest.reduce((rest: Size, group) => add(rest, group, -1), total);
    return {
      groups: largest.map((group) => ({ ...group, path: group.path.subarray(Buffer.byteLength(namespace)) })),
      others: others.bytes > 0 ? others : undefined,
      total,
      isRestricted: response.isRestricted,
      revision: Number(response.header?.revision ?? 0n),
      member,
    };
  }
}

/** Formats the share of `part` in the bytes of `total`, such as `86%`. */
export function shareText(part: Size, total: Size): string {
  const percent = (100 * part.bytes) / Math.max(1, total.bytes);
  return percent > 0 && percent < 1 ? '<1%' : `${Math.round(percent)}%`;
}

/** Sorts groups by path, and adds up those with the same path. */
function merged(groups: readonly Group[]): readonly Group[] {
  const result: Group[] = [];
  for (const group of groups.toSorted((a, b) => a.path.compare(b.path))) {
    const last = result.at(-1);
    if (last?.path.equals(group.path) === true) result[result.length - 1] = { ...last, ...add(last, group) };
    else result.push(group);
  }
  return result;
}

function add(a: Size, b: Size, sign: 1 | -1 = 1): Size {
  return {
    keys: a.keys + sign * b.keys,
    liveBytes: a.liveBytes + sign * b.liveBytes,
    historyVersions: a.historyVersions + sign * b.historyVersions,
    historyBytes: a.historyBytes + sign * b.historyBytes,
    bytes: a.bytes + sign * b.bytes,
  };
}

function groupFrom(usage: PrefixUsage): Group {
  return { path: usage.path, isPrefix: usage.isPrefix, ...sizeFrom(usage) };
}

function sizeFrom({ keys, liveBytes, historyVersions, historyBytes }: PrefixUsage = PrefixUsage.fromPartial({})): Size {
  return {
    keys: Number(keys),
    liveBytes: Number(liveBytes),
    historyVersions: Number(historyVersions),
    historyBytes: Number(historyBytes),
    bytes: Number(liveBytes + historyBytes),
  };
}
