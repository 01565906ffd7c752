/** The progress that a fleet drill requires. */
import type { FleetScenario } from '../plan/draw-fleet.ts';

/** The time for a client's backoff and its first requests. */
const RESUME_MS = 2_000;
/** The rounds in which all watches must be back. Three rounds suffice even if every client picks the same member. */
const WATCH_ROUNDS = 3;
const LOCK_ROUNDS = 2;
/** A lease with the default TTL has at least this long left when its connection breaks. */
const LEASE_LEFT_MS = 6_000;
const CONNECTIONS = { untilRecovery: 4, afterward: 2, perFurtherRestart: 2, forLease: 1 } as const;

export interface Limits {
  /** The time from the cluster's first write until every watch has delivered it. */
  readonly recoveryMs: number;
  /** The mean number of connections per client until then, and in the whole drill. */
  readonly connections: number;
  readonly allConnections: number;
  readonly keepsLocks: boolean;
}

/** `outageMs` is the time from the fault until the cluster's first write. */
export function limitsOf({ fault, clients, rate }: FleetScenario, outageMs: number): Limits {
  const members = fault === 'leader kill' || fault === 'rolling restart' ? 2 : 3;
  // A round is the time in which the running members complete one handshake for every client.
  const roundMs = (1_000 * clients) / (rate * members);
  // A client dials once more before its lease ends, because a proxy may have lost the earlier handshakes.
  const forLease = roundMs >= LEASE_LEFT_MS ? CONNECTIONS.forLease : 0;
  const connections =
    CONNECTIONS.untilRecovery + forLease + (fault === 'rolling restart' ? 2 * CONNECTIONS.perFurtherRestart : 0);
  return {
    recoveryMs: RESUME_MS + WATCH_ROUNDS * roundMs,
    connections,
    allConnections: connections + CONNECTIONS.afterward,
    keepsLocks: outageMs + LOCK_ROUNDS * roundMs < LEASE_LEFT_MS,
  };
}
