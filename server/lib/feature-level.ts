/** Feature levels, which version the commands and records of a cluster (adr/0013). */

/**
 * The highest feature level that this release supports. It rises with each release that adds a command, a field or a record that
 * older members would misread (adr/0013).
 *
 *   0   keys, leases, sessions and locks
 *   1   the level itself: RaiseLevelCommand
 *   2   membership changes: ChangeMemberCommand, also inside Raft configuration entries
 *   3   users and roles: ChangeAuthCommand, and the caller of every command; members with https peer URLs
 *   4   alarms: ChangeAlarmCommand
 *   5   the transaction operations `add`, `append`, `enqueue` and `claim`, and the comparison `count`
 *   6   writes that use the reserve during a NOSPACE alarm; a closed session is freed at once; the operations `release`
 *       and `rerun`
 *   7   lock requests with more than 16 names, requests that steal a lock, and revocations that apply the lock-delay;
 *       the reserve of sessions and lock names for owners that use little
 *   8   leases with an outage grace
 *   9   expiring locks: a duration in a lock request, GrantExtendCommand and GrantReleaseOwnedCommand
 *  10   releases that spare an extended lock, and the record of whether an expiring lock has been extended;
 *       the groups and the limit of a queue, with the operation `dispatch`
 */
export const FEATURE_LEVEL = 10;

/** Every member must support this level, and a leader raises the cluster to it. It is at most the previous release's. */
export const FLOOR_LEVEL = 10;

/** The only release that can run beside this one, with the highest feature level that it supports. */
export const PREVIOUS_RELEASE = { version: '0.11', commit: 'e4738db3', level: 10 } as const;

/** The instruction for the operator of a cluster with a member below the floor. */
const UPGRADE_TOGETHER = 'stop all members, upgrade them together, and start them again';

/** Returns why `peer` is refused, or undefined if it supports the floor. A peer that states no `level` is below the floor. */
export function floorRefusal(peer: string, level: number | undefined): string | undefined {
  if (level !== undefined && level >= FLOOR_LEVEL) return undefined;
  const found = `${peer} runs a release before ${PREVIOUS_RELEASE.version}.0 (feature level ${FLOOR_LEVEL} is required)`;
  return `${found}, which allows no rolling upgrade to this release: ${UPGRADE_TOGETHER}`;
}

/** Whether one of the reasons why a start waits is a result of `floorRefusal`. */
export function hasFloorRefusal(reasons: readonly string[]): boolean {
  return reasons.some((reason) => reason.endsWith(UPGRADE_TOGETHER));
}
