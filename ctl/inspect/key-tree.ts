/** Lists keys as directories separated by `/`. The keys of a large subdirectory are counted without being read. */
import { KeyspaceDefinition } from '../../proto/gen/quorate/v1/keyspace.ts';
import { ignoreUnimplemented } from '../core/failure.ts';
import type { ClusterAccess } from './cluster.ts';
import { readRange } from './keys.ts';
import { endOfPrefix, keyAfter, prefixRange } from './ranges.ts';

export interface Child {
  /** A full key, or a directory's prefix including its trailing slash. */
  readonly path: Buffer;
  /** The number of keys in the directory. Undefined if this child is a key. */
  readonly keys: number | undefined;
}

export interface Listing {
  readonly children: readonly Child[];
  readonly revision: number;
  /** The address of the member that responded. */
  readonly member: string;
  /** The `from` of the next page, or undefined if there are no more children. */
  readonly next: Buffer | undefined;
  /** True if the listing has only the keys that the user may read. */
  readonly isRestricted?: boolean;
}

/** Selects up to `limit` children that start with `prefix` and are not below `from`. Default: all children. */
export interface DirPage {
  readonly prefix?: Buffer;
  readonly from?: Buffer | undefined;
  readonly limit?: number;
  /** Omits the keys that the user may not read. etcd and release 0.11 deny such a listing instead. */
  readonly skipDenied?: boolean;
}

const PAGE = 1_000;

/** Lists the direct children of `dir` at one revision. `dir` is empty or ends with a slash. */
export async function listDir(
  cluster: Pick<ClusterAccess, 'admin' | 'namespace'>,
  dir: Buffer,
  serializable: boolean,
  page: DirPage = {},
): Promise<Listing> {
  const { prefix = dir, from, limit = Infinity, skipDenied } = page;
  const namespace = Buffer.from(cluster.namespace);
  const request = {
    prefix: Buffer.concat([namespace, prefix]),
    directoryBytes: namespace.length + dir.length,
    fromKey: Buffer.concat([namespace, from ?? prefix]),
    limit: Math.min(limit, PAGE),
    serializable,
    skipDenied,
  };
  const answer = await cluster.admin.rpc.read(KeyspaceDefinition, 'children', request).catch(ignoreUnimplemented);
  const next = answer?.response.nextKey.length ? answer.response.nextKey.subarray(namespace.length) : undefined;
  const isRestricted = answer?.response.isRestricted === true;
  const isCut = next !== undefined && limit > PAGE;
  // A member lists only its current state, so a listing of several pages reads the keys at one revision instead.
  if (answer === undefined || (isCut && !isRestricted)) return scanDir(cluster, dir, serializable, page);
  const children = answer.response.children.map(({ path, keys }) => ({
    path: path.subarray(namespace.length),
    keys: keys === 0n ? undefined : Number(keys),
  }));
  const revision = Number(answer.response.header?.revision ?? 0n);
  if (!isCut) return { children, next, revision, member: answer.endpoint, isRestricted };
  // The user may not read the whole range, so each page has its own revision.
  const rest = await listDir(cluster, dir, serializable, { ...page, from: next, limit: limit - children.length });
  return { ...rest, children: [...children, ...rest.children] };
}

/** Lists a directory with Range calls, which etcd serves too. */
async function scanDir(
  { admin, namespace }: Pick<ClusterAccess, 'admin' | 'namespace'>,
  dir: Buffer,
  serializable: boolean,
  { prefix = dir, from, limit = Infinity }: DirPage,
): Promise<Listing> {
  const options = { serializable, namespace, keysOnly: true };
  const whole = prefixRange(prefix);
  const children: Child[] = [];
  let key = from !== undefined && from.compare(whole.key) > 0 ? from : whole.key;
  let revision = 0n;
  for (;;) {
    const page = await readRange(admin, { ...whole, key }, { ...options, limit: PAGE, revision });
    if (revision === 0n) revision = BigInt(page.revision);
    const found = childrenOf(
      page.entries.map((entry) => entry.key),
      dir.length,
    );
    const last = found.at(-1);
    if (!page.more || last === undefined || children.length + found.length > limit) {
      const all = [...children, ...found];
      return { children: all.slice(0, limit), next: all[limit]?.path, revision: Number(revision), member: page.member };
    }
    if (last.keys === undefined) {
      children.push(...found);
      key = keyAfter(last.path);
      continue;
    }
    // Count the keys of the last subdirectory, and skip past it.
    const { count } = await readRange(admin, prefixRange(last.path), { ...options, countOnly: true, revision });
    children.push(...found.slice(0, -1), { path: last.path, keys: count });
    key = endOfPrefix(last.path);
  }
}

/** Groups sorted keys into the children of a directory whose prefix is `dirBytes` long. */
export function childrenOf(keys: readonly Buffer[], dirBytes: number): readonly Child[] {
  const children: { path: Buffer; keys: number | undefined }[] = [];
  for (const key of keys) {
    // Skip the first byte after the directory's prefix: a slash there, as in `/a`, is part of the child's name.
    const slash = key.indexOf('/', dirBytes + 1);
    const last = children.at(-1);
    if (slash === -1) children.push({ path: key, keys: undefined });
    else if (last?.keys !== undefined && key.subarray(0, slash + 1).equals(last.path)) last.keys += 1;
    else children.push({ path: key.subarray(0, slash + 1), keys: 1 });
  }
  return children;
}
