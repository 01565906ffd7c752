/** Collects the data for a diagnosis. It works without a leader. */
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { toFailure } from '../../core/failure.ts';
import { findDeadlocks } from '../deadlocks.ts';
import { type Queue, readContendedQueues, describeClient, hasLease } from '../grants.ts';
import type { ClusterAccess } from '../cluster.ts';
import { parseLeaseId, readRenewals } from '../leases.ts';
import { readNameConflicts } from '../name-conflicts.ts';
import { readStuckWork, type StuckReport } from '../stuck.ts';
import { queryMembers } from './query-members.ts';
import { appliedOf, isReachable, type HeldLease, leaderOf, type MemberView, type ClusterView } from './cluster-view.ts';

/** Maximum number of contended locks whose lease is checked, starting with the longest queues. */
const LEASES_MAX = 50;

/** A check that needs reads of its own. */
export type ExtraCheck = 'work' | 'names';

/** `query` returns the state of the members. Default: each member is queried at its client URL. */
export async function collectClusterView(
  cluster: ClusterAccess,
  query = queryMembers,
  checks: readonly ExtraCheck[] = ['work'],
): Promise<ClusterView> {
  const collectedAt = Date.now();
  const { members, endpoints } = await query(cluster);
  const isQuorate = members.some(({ report }) => report !== undefined);
  // If the read fails, for example for lack of permissions, the lock checks are skipped.
  const queues = isQuorate ? await readContendedQueues(cluster.admin).catch(() => []) : [];
  const [leases, stuck, conflicts] = await Promise.all([
    heldLeases(cluster, members, queues),
    checks.includes('work') ? stuckWork(cluster, members) : undefined,
    isQuorate && checks.includes('names') ? readNameConflicts(cluster.admin).catch(() => []) : [],
  ]);
  return { collectedAt, members, endpoints, queues, deadlocks: findDeadlocks(queues), leases, stuck, conflicts };
}

/**
 * Queries the leader, whose report the alerts use, or else the member with the newest state. If the check fails there,
 * it tries the other members.
 */
async function stuckWork(
  { admin, target }: ClusterAccess,
  members: readonly MemberView[],
): Promise<StuckReport | undefined> {
  const direct = members.filter(({ report, relay }) => report !== undefined && relay === undefined);
  const leader = leaderOf(members);
  const ranked = direct.toSorted((a, b) => Number(b === leader) - Number(a === leader) || appliedOf(b) - appliedOf(a));
  const addresses = new Set(ranked.map(({ address }) => address));
  let report: StuckReport | undefined;
  for (const endpoint of addresses) {
    report = await readStuckWork(admin, '', { endpoint, timeout: target.memberTimeoutMs }).catch((error: unknown) => ({
      work: [],
      gap: toFailure(error).message,
    }));
    if (report.gap === undefined || report.work.length > 0) break;
  }
  return report;
}

/** Returns the leases of contended locks. It queries the leader, because only the leader knows the remaining TTLs. */
async function heldLeases(
  { admin, target }: ClusterAccess,
  members: readonly MemberView[],
  queues: readonly Queue[],
): Promise<readonly HeldLease[]> {
  const leader = leaderOf(members);
  const waitedFor = queues
    .filter(({ waitingCount, granted }) => waitingCount > 0 && granted.some(hasLease))
    .toSorted((a, b) => b.waitingCount - a.waitingCount)
    .slice(0, LEASES_MAX);
  if (leader === undefined || !isReachable(leader) || waitedFor.length === 0) return [];
  const addresses = members
    .filter((member) => isReachable(member) && member.relay === undefined)
    .map(({ address }) => address);
  const ids = waitedFor.flatMap(({ granted }) => granted.map(({ lease }) => lease));
  const renewals = await readRenewals(admin, ids, addresses);
  const found = waitedFor.map(async (queue): Promise<readonly HeldLease[]> => {
    const [holder] = queue.granted;
    if (holder === undefined || holder.isInLockDelay) return [];
    const request = { ID: parseLeaseId('a lease', holder.lease), keys: false };
    // If the leader cannot be dialed, another member forwards the query to it.
    const options = {
      endpoint: leader.relay === undefined ? leader.address : addresses[0],
      timeout: target.memberTimeoutMs,
    };
    const { response: answer } = await admin.rpc.read(LeaseDefinition, 'leaseTimeToLive', request, options);
    if (answer.TTL < 0n) return [];
    const remainingMs = Number(answer.TTL) * 1_000;
    const grantedMs = Number(answer.grantedTTL) * 1_000;
    return [
      { queue, who: describeClient(holder), remainingMs, grantedMs, caller: renewals.get(holder.lease)?.caller ?? '' },
    ];
  });
  const settled = await Promise.allSettled(found);
  return settled.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
}
