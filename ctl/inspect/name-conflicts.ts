/** Finds names that are held as different kinds of lock, whose holders do not exclude each other. It needs no leader. */
import type { Admin } from '../../client/index.ts';
import { GrantOrder } from '../../proto/gen/quorate/v1/coordination.ts';
import { APPLICATION_KINDS } from '../../common/lock-names.ts';
import { ignore } from '../core/failure.ts';
import { LARGE_CALLS_MAX, pipeline } from '../core/pipeline.ts';
import { formatBytes } from '../output/text.ts';
import {
  describeClient,
  hasLease,
  type Queue,
  type QueueKind,
  readEtcdQueue,
  readGrantPage,
  splitFullName,
} from './grants.ts';

/** How many locks `readNameConflicts` compares, starting with the longest-held. */
const LOCKS_MAX = 1_000;
/** For how many of their names it also searches for a lock of etcd's API, which takes one read each. */
const ETCD_NAMES_MAX = 100;
/** etcd treats every key under `NAME/` as a participant, so a few keys distinguish a lock from a directory of data. */
const ETCD_KEYS_MAX = 10;

/** One lock that is held under a name. */
export interface NameUse {
  readonly kind: QueueKind | 'etcd';
  /** The stored name, or the key prefix of a lock of etcd's API. */
  readonly fullName: Buffer;
  /** Describes the first holder. Undefined for etcd's API. */
  readonly holder?: string;
  readonly leases: readonly string[];
}

export interface NameConflict {
  /** The name with its namespace, and without a kind. */
  readonly name: string;
  readonly uses: readonly NameUse[];
}

/** Returns the conflicts among the longest-held locks that the user may read. */
export async function readNameConflicts(admin: Admin): Promise<readonly NameConflict[]> {
  const request = { order: GrantOrder.OLDEST, limit: LOCKS_MAX, serializable: true, skipDenied: true };
  const byName = new Map<string, readonly NameUse[]>();
  for (const queue of (await readGrantPage(admin, request)).queues) {
    const uses = usesOf(queue);
    const isComparable = queue.kind === 'other' || APPLICATION_KINDS.some((kind) => kind === queue.kind);
    if (uses.length === 0 || !isComparable) continue;
    const text = queue.fullName.toString();
    const parts = splitFullName(text, APPLICATION_KINDS);
    const name = parts === undefined ? text : parts.namespace + parts.name;
    byName.set(name, [...(byName.get(name) ?? []), ...uses]);
  }
  // Members log denials, so the first one ends the search.
  await pipeline([...byName].slice(0, ETCD_NAMES_MAX), LARGE_CALLS_MAX, async ([name, uses]) =>
    byName.set(name, [...uses, ...(await readEtcdUses(admin, name))]),
  ).catch(ignore('PERMISSION_DENIED'));
  return Array.from(byName, ([name, uses]) => ({ name, uses })).filter(({ uses }) => isConflict(uses));
}

/** Returns the locks that are held under `name`, except etcd's. It only serves warnings, so it ignores failed reads. */
export async function readNameUses(admin: Admin, namespace: string, name: string): Promise<readonly NameUse[]> {
  const reads = [...APPLICATION_KINDS.map((kind) => `${kind}/`), ''].map(async (prefix) => {
    const request = { name: Buffer.from(namespace + prefix + name), limit: 1, serializable: true, skipDenied: true };
    const { queues } = await readGrantPage(admin, request, namespace);
    // An empty name selects all locks.
    return queues.filter(({ fullName }) => fullName.equals(request.name)).flatMap(usesOf);
  });
  const results = await Promise.allSettled(reads);
  return results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
}

/** One lease that holds all the locks is no conflict: a program does that while it migrates to another kind. */
export function isConflict(uses: readonly NameUse[]): boolean {
  const holdsAll = (lease: string): boolean => uses.every(({ leases }) => leases.includes(lease));
  return new Set(uses.map(({ kind }) => kind)).size > 1 && uses[0]?.leases.some(holdsAll) !== true;
}

export function conflictText({ name, uses }: NameConflict): string {
  return `${JSON.stringify(name)} is held as different kinds of lock: ${usesText(uses)}`;
}

export function usesText(uses: readonly NameUse[]): string {
  const texts = uses.map(({ kind, fullName, holder }) =>
    kind === 'etcd'
      ? `a lock or election of etcd's API under ${formatBytes(fullName)}`
      : `${formatBytes(fullName)}${kind === 'other' ? ' (no kind prefix)' : ''} by ${holder}`,
  );
  return texts.join('; ');
}

function usesOf({ kind, fullName, granted, isAlias }: Queue): readonly NameUse[] {
  const holders = granted.filter(({ isInLockDelay }) => !isInLockDelay);
  if (holders[0] === undefined || isAlias) return [];
  const leases = holders.filter(hasLease).map(({ lease }) => lease);
  return [{ kind, fullName, holder: describeClient(holders[0]), leases }];
}

/** `name` includes the namespace. The user needs read permission for the keys under it. */
export async function readEtcdUses(admin: Admin, name: string): Promise<readonly NameUse[]> {
  const options = { serializable: true, keysOnly: true, limit: ETCD_KEYS_MAX };
  const [first] = await readEtcdQueue(admin, name, options);
  return first === undefined ? [] : [{ kind: 'etcd', fullName: Buffer.from(`${name}/`), leases: [first.lease] }];
}
