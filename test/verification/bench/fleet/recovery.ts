/** Measures how a fleet recovers from a fault. */
import { setTimeout as delay } from 'node:timers/promises';
import type { MemberClient } from '../../../harness/cluster-client.ts';
import { type Cluster, settleTimeoutMs, until } from '../../../harness/cluster.ts';
import type { Txn } from '../../checkers/operation.ts';
import { type Fault, FAULTS, type Injected } from './faults.ts';
import type { Fleet } from './fleet.ts';
import { WATCHED_KEY } from './instances.ts';

const RECOVERY_MS_MAX = 40_000;
const POLL_MS = 100;
/** A new leader restarts every TTL and adds an election timeout. The rest is for revoking the expired leases. */
const EXPIRY_MARGIN_MS = 3_000;

export const recoveryMsMax = (outageGraceMs = 0): number => RECOVERY_MS_MAX + outageGraceMs;

export interface Recovery {
  /** The time until the cluster accepted a write. Infinity if it exceeds `recoveryMsMax`. */
  readonly writeMs: number;
  /** The time until every watch had delivered that write. Infinity if it exceeds `recoveryMsMax`. */
  readonly watchesMs: number;
  readonly watches: number;
  /** New connections per client until the watches were back, and until the locks were counted. */
  readonly connections: number;
  readonly allConnections: number;
  readonly lost: number;
  /** Whether a member has returned its leases. Otherwise `lost` has only the clients' reports. */
  readonly isConfirmed: boolean;
  /** The locks that were at risk at the end, and the highest number at one time. */
  readonly atRisk: number;
  readonly atRiskMax: number;
  /** The time after which no lock was at risk any more, or Infinity. */
  readonly heldMs: number;
}

export async function measureRecovery(fleet: Fleet, fault: Fault): Promise<Recovery> {
  const {
    cluster,
    settings: { clients, ttlSeconds, outageGraceMs },
  } = fleet;
  await fleet.logIn();
  const { revision: lastRevision } = await fromAnyMember(cluster, (client) => client.range({ key: WATCHED_KEY }));
  const before = await fleet.count();
  // A restart needs no roles, which overloaded members would not report in time.
  const { atMs, repair }: Injected = await (fault === 'restart'
    ? FAULTS.restart(fleet)
    : FAULTS[fault](fleet, await cluster.untilSettled()));
  const elapsedMs = (): number => performance.now() - atMs;
  const limitMs = recoveryMsMax(outageGraceMs);

  const writeMs = (await writeOnce(cluster, lastRevision, atMs + limitMs)) - atMs;
  const expiredMs = writeMs < Infinity ? writeMs + ttlSeconds * 1_000 + EXPIRY_MARGIN_MS : 0;
  let [back, end] = [before, before];
  let [watchesMs, heldMs, atRiskMax] = [Infinity, 0, 0];
  for (;;) {
    end = await fleet.count(lastRevision + 1);
    const nowMs = elapsedMs();
    if (watchesMs === Infinity) back = end;
    if (end.watches === clients) watchesMs = Math.min(watchesMs, nowMs);
    heldMs = end.atRisk > 0 ? Infinity : Math.min(heldMs, nowMs);
    atRiskMax = Math.max(atRiskMax, end.atRisk);
    if (nowMs >= expiredMs && nowMs >= Math.min(limitMs, Math.max(watchesMs, heldMs))) break;
    await delay(POLL_MS);
  }
  // Each client has one lease.
  const leases = await fromAnyMember(cluster, (client) => client.leaseCount()).catch(() => undefined);
  await repair?.();
  return {
    writeMs,
    watchesMs,
    watches: back.watches,
    connections: (back.connections - before.connections) / clients,
    allConnections: (end.connections - before.connections) / clients,
    lost: Math.max(end.lost, clients - (leases ?? clients)),
    isConfirmed: leases !== undefined,
    atRisk: end.atRisk,
    atRiskMax,
    heldMs,
  };
}

/** Returns the first response of any member, and retries while all of them fail. */
function fromAnyMember<T>(cluster: Cluster, call: (client: MemberClient) => Promise<T>): Promise<T> {
  return until('a response of a member', settleTimeoutMs, () =>
    Promise.any(cluster.running.map(({ client }) => call(client))).catch(() => undefined),
  );
}

/**
 * Changes the watched key once after `revision`, and returns the time of the response. The attempts overlap, because a
 * member may hold a request that it has forwarded to a dead leader.
 */
async function writeOnce(cluster: Cluster, revision: number, deadlineMs: number): Promise<number> {
  const txn: Txn = {
    kind: 'txn',
    compares: [{ key: WATCHED_KEY, target: 'mod', is: 'less', operand: revision + 1 }],
    success: [{ kind: 'put', key: WATCHED_KEY, value: '' }],
    failure: [],
  };
  const responses: number[] = [];
  while (responses.length === 0 && performance.now() < deadlineMs) {
    for (const { client } of cluster.running)
      client.txn(txn).then(
        () => responses.push(performance.now()),
        () => undefined,
      );
    await delay(POLL_MS);
  }
  return responses[0] ?? Infinity;
}
