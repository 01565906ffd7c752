/**
 * Raises the feature level where a higher one has more room: it frees closed sessions at once, or has a reserve of sessions
 * and lock names. The leader waits until the room is needed, because the higher level rules out a downgrade.
 */
import { FREED_ON_CLOSE_LEVEL, SESSIONS_MAX } from '../../state/session/session-limits.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { ClusterLevel } from './cluster-level.js';
import { OWNER_RESERVE_LEVEL } from '../../lib/owners.js';
import { GRANT_NAMES_MAX, NAMES_PER_SMALL_ENTRY_MAX } from '../../state/grant/grant-limits.js';

/** From this many sessions on, any closed session is worth freeing. */
const MANY_SESSIONS = SESSIONS_MAX / 2;
/** From this many sessions on, the leader no longer waits for members that are down. */
const URGENT_SESSIONS = (SESSIONS_MAX * 3) / 4;

/** Call it on the leader. `closedMax` is the number of closed sessions that its heap may hold. */
export function raiseLevelForRoom(
  { sessions, grants, level }: Pick<StateMachine, 'sessions' | 'grants' | 'level'>,
  clusterLevel: Pick<ClusterLevel, 'reach'>,
  closedMax: number,
): void {
  const { size, closedCount } = sessions;
  const isFull = sessions.openCount >= SESSIONS_MAX || grants.nameCount > GRANT_NAMES_MAX - NAMES_PER_SMALL_ENTRY_MAX;
  if (isFull && level < OWNER_RESERVE_LEVEL) clusterLevel.reach(OWNER_RESERVE_LEVEL, false);
  if (level >= FREED_ON_CLOSE_LEVEL || closedCount === 0 || (closedCount < closedMax && size < MANY_SESSIONS)) return;
  clusterLevel.reach(FREED_ON_CLOSE_LEVEL, size >= URGENT_SESSIONS || closedCount >= 2 * closedMax);
}
