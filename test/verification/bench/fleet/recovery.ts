/** Measures how a fleet recovers from a fault. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from '../../../harness/cluster.js';
import type { Txn } from '../../checkers/operation.js';
import { type Fault, FAULTS, type Injected } from './faults.js';
import type { Fleet } from './fleet.js';
import { WATCHED_KEY } from './instances.js';

export const RECOVERY_MS_MAX = 40_000;
const POLL_MS = 100;
/** A new leader restarts every TTL and adds an election timeout. The rest is for revoking the expired leases. */
const EXPIRY_MARGIN_MS = 3_000;

export interface Recovery {
  /** The time until the cluster accepted a write. Infinity if it exceeds RECOVERY_MS_MAX. */
  readonly writeMs: number;
  /** The time until every watch had delivered that write. Infinity if it exceeds RECOVERY_MS_MAX. */
  readonly watchesMs: number;
  readonly watches: number;
  /** New connections per client until the watches were back, and until the locks were counted. */
  readonly connections: number;
  readonly allConnections: number;
  readonly lost: number;
}

export async function measureRecovery(fleet: Fleet, fault: Fault): Promise<Recovery> {
  const {
    cluster,
    settings: { clients, ttlSeconds },
  } = fleet;
  await fleet.logIn();
  const leadership = await cluster.untilSettled();
  const { revision: lastRevision } = await leadership.leader.client.range({ key: WATCHED_KEY });
  const before = await fleet.count();
  const { atMs, repair }: Injected = await FAULTS[fault](fleet, leadership);
  const elapsedMs = (): number => performance.now() - atMs;

  const writeMs = (await writeOnce(cluster, lastRevision, atMs + RECOVERY_MS_MAX)) - atMs;
  let back = await fleet.count(lastRevision + 1);
  while (back.watches < clients && elapsedMs() < RECOVERY_MS_MAX) {
    await delay(POLL_MS);
    back = await fleet.count(lastRevision + 1);
  }
  const watchesMs = back.watches === clients ? elapsedMs() : Infinity;

  if (writeMs < Infinity) await delay(Math.max(0, writeMs + ttlSeconds * 1_000 + EXPIRY_MARGIN_MS - elapsedMs()));
  // Each client has one lease. If no member responds, only the clients' reports count.
  const leases = await Promise.any(cluster.running.map(({ client }) => client.leaseCount())).catch(() => clients);
  const end = await fleet.count();
  await repair?.();
  return {
    writeMs,
    watchesMs,
    watches: back.watches,
    connections: (back.connections - before.connections) / clients,
    allConnections: (end.connections - before.connections) / clients,
    lost: Math.max(end.lost, clients - leases),
  };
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
