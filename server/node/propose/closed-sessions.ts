/**
 * Raises the feature level from which closed sessions are freed at once, before they lock out new clients. It waits until
 * they pile up, because every client closes its session, and the higher level rules out a downgrade.
 */
import { FREED_ON_CLOSE_LEVEL, SESSIONS_MAX } from '../../state/session/session-limits.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { ClusterLevel } from './cluster-level.js';

/** From this many sessions on, any closed session is worth freeing. */
const MANY_SESSIONS = SESSIONS_MAX / 2;
/** From this many sessions on, the leader no longer waits for members that are down. */
const URGENT_SESSIONS = (SESSIONS_MAX * 3) / 4;

/** Call it on the leader. `closedMax` is the number of closed sessions that its heap may hold. */
export function freeClosedSessions(
  { sessions, level }: Pick<StateMachine, 'sessions' | 'level'>,
  clusterLevel: Pick<ClusterLevel, 'reach'>,
  closedMax: number,
): void {
  const { size, closedCount } = sessions;
  if (level >= FREED_ON_CLOSE_LEVEL || closedCount === 0 || (closedCount < closedMax && size < MANY_SESSIONS)) return;
  clusterLevel.reach(FREED_ON_CLOSE_LEVEL, size >= URGENT_SESSIONS || closedCount >= 2 * closedMax);
}
