/**
 * Searches the locks and leases for the web console, within the permissions of one user. No index serves these searches,
 * so they keep only their result and yield to the event loop after each slice. Permissions can change meanwhile, so
 * the result is authorized again.
 */
import { clientNameIn, shortClientName } from '../../common/client-name.ts';
import { isRestAlias } from '../../common/lock-names.ts';
import type { ClientLock, LeaseSearch, LockSearch } from '../http/console/console-port.ts';
import { countLeading } from '../lib/binary-search.ts';
import { type ByteString, byteStringFrom, bytesFrom } from '../lib/bytes.ts';
import type { Clock } from '../lib/clock.ts';
import { parseRenewerLabel } from '../lib/renewer-label.ts';
import { leaseOwner } from '../member/diagnosis/lease-owners.ts';
import { lockNames, visitInSlices } from '../member/sliced-scan.ts';
import type { RaftNode } from '../node/raft-node.ts';
import type { Caller } from '../state/model/caller.ts';
import { prefixKeyRange } from '../state/model/key-range.ts';
import type { StateMachine } from '../state/state-machine.ts';

export interface SearchDeps {
  readonly node: Pick<RaftNode, 'machine' | 'timedLease'>;
  readonly clock: Pick<Clock, 'defer'>;
}

export function mayReadLock(machine: StateMachine, caller: Caller, key: ByteString): boolean {
  return machine.authorize(caller, { kind: 'readGrants', key, rangeEnd: '' }) === undefined;
}

export function isRootOrOwner(machine: StateMachine, caller: Caller, lease: bigint): boolean {
  if (machine.authorize(caller, { kind: 'administer' }) === undefined) return true;
  return machine.auth.userWithId(machine.leases.get(lease)?.owner ?? 0)?.login === caller;
}

export async function searchLocks(
  { node, clock }: SearchDeps,
  caller: Caller,
  { prefix, part, limit }: LockSearch,
): Promise<readonly ByteString[]> {
  const found: ByteString[] = [];
  const names = lockNames(() => node.machine.grants, prefixKeyRange(prefix));
  await visitInSlices(clock, names, (name) => {
    if (name.includes(part) && mayReadLock(node.machine, caller, name)) found.push(name);
    return found.length < limit;
  });
  return found.filter((name) => mayReadLock(node.machine, caller, name));
}

/** `client` is a result of `shortClientName`. */
export async function locksOfClient(
  { node, clock }: SearchDeps,
  caller: Caller,
  client: string,
  limit: number,
): Promise<readonly ClientLock[]> {
  const start = byteStringFrom(Buffer.from(client));
  const isOwn = (metadata: ByteString): boolean =>
    metadata.startsWith(start) && shortClientName(clientNameIn(bytesFrom(metadata).toString())) === client;
  const found: ClientLock[] = [];
  const names = lockNames(() => node.machine.grants, prefixKeyRange(''));
  await visitInSlices(clock, names, (name) => {
    const { granted = [], waiting = [] } = node.machine.grants.queue(name) ?? {};
    for (const entry of [...granted, ...waiting]) {
      const { metadata, barsUntilMs, token, place, lease, grantedMs, cameMs } = entry;
      if (!isOwn(metadata) || barsUntilMs > 0 || !mayReadLock(node.machine, caller, name)) continue;
      if (isRestAlias(name, entry) && mayReadLock(node.machine, caller, `mutex/${name}`)) continue;
      const ageMs = node.machine.sessions.timeMs - (token > 0 ? grantedMs : cameMs);
      if (found.push({ name, token, place, lease, ageMs }) === limit) return false;
    }
    return true;
  });
  return found.filter(({ name }) => mayReadLock(node.machine, caller, name));
}

/** A lease outside the page costs only a comparison of IDs. A sorted index would cost memory for every lease. */
export async function searchLeases(
  { node, clock }: SearchDeps,
  caller: Caller,
  { from, matches, limit }: LeaseSearch,
): Promise<readonly bigint[]> {
  const found: bigint[] = [];
  const isListed = (id: bigint): boolean => {
    const { machine } = node;
    return isRootOrOwner(machine, caller, id) && machine.authorize(caller, { kind: 'readLease', id }) === undefined;
  };
  let highest: bigint | undefined;
  await visitInSlices(clock, node.machine.leases.all(), (lease) => {
    const { id } = lease;
    if ((highest !== undefined && id >= highest) || (from !== undefined && id < from)) return true;
    if (!matches(id, leaseOwner(node.machine, lease)) || !isListed(id)) return true;
    const place = countLeading(found.length, (at) => (found[at] ?? id) < id);
    // A lease that is revoked and granted again between two slices is visited twice.
    if (found[place] !== id) found.splice(place, 0, id);
    if (found.length > limit) found.pop();
    highest = found[limit - 1];
    return true;
  });
  return found.filter(isListed);
}

/** Only the leader knows which client has renewed a lease. The caller must have the root role. */
export async function leasesRenewedBy(
  { node, clock }: SearchDeps,
  client: string,
  limit: number,
): Promise<readonly bigint[]> {
  const found: bigint[] = [];
  await visitInSlices(clock, node.machine.leases.all(), ({ id }) => {
    if (parseRenewerLabel(node.timedLease(id)?.renewedBy ?? '').client === client) found.push(id);
    return found.length < limit;
  });
  return found;
}
