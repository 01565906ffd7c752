/**
 * The highest feature level that this release supports. It rises with each release that adds a command, a field or a record that
 * older members would misread (adr/0013).
 *
 *   0   commit ab26b6b, which predates feature levels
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
 */
export const FEATURE_LEVEL = 9;

/** The earlier releases, oldest first, with the highest feature level of each. Two releases have the version 0.1.0. */
export const EARLIER_RELEASES: readonly {
  readonly version: string;
  readonly commit: string;
  readonly level: number;
}[] = [
  { version: '0.1', commit: 'ab26b6b', level: 0 },
  { version: '0.1', commit: 'febb792a', level: 4 },
  { version: '0.2', commit: '66fa5c96', level: 5 },
  { version: '0.3', commit: '4933b45a', level: 6 },
  { version: '0.4', commit: 'bbed14d6', level: 7 },
  { version: '0.5', commit: '260883ee', level: 7 },
  { version: '0.6', commit: '1e92becd', level: 7 },
  { version: '0.7', commit: '35c4e74e', level: 8 },
  { version: '0.8', commit: '7f2a11ac', level: 8 },
  { version: '0.9', commit: '285f7154', level: 8 },
];
