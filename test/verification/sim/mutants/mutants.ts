/** All mutants of the simulator, in the order in which they are reported. */
import { CRON_MUTANTS } from './cron-mutants.js';
import { EARLY_ELECTION_MUTANTS } from './early-election-mutants.js';
import { DISCONNECT_MUTANTS } from './disconnect-mutants.js';
import { EXPIRING_LOCK_MUTANTS } from './expiring-lock-mutants.js';
import { FAIL_CLOSED_MUTANTS } from './fail-closed-mutants.js';
import { FAILOVER_MUTANTS } from './failover-mutants.js';
import { FENCE_CLIENT_MUTANTS } from './fence-client-mutants.js';
import { FENCE_MUTANTS } from './fence-mutants.js';
import * as FOCUS from './focus.js';
import { FULL_STORE_MUTANTS } from './full-store-mutants.js';
import { GRANT_MUTANTS } from './grant-mutants.js';
import { HASH_MUTANTS } from './hash-mutants.js';
import { HEALTH_MUTANTS } from './health-mutants.js';
import { LASTING_WORK_MUTANTS } from './lasting-work-mutants.js';
import { LEASE_MUTANTS } from './lease-mutants.js';
import { LEVEL_MUTANTS } from './level-mutants.js';
import { LOCK_MUTANTS } from './lock-mutants.js';
import { MEMBERSHIP_MUTANTS } from './membership-mutants.js';
import type { FocusedMutant, Mutant } from './mutant.js';
import { NODE_MUTANTS } from './node-mutants.js';
import { OUTAGE_MUTANTS } from './outage-mutants.js';
import { RESTORE_MUTANTS } from './restore-mutants.js';
import { OVERLOAD_MUTANTS } from './overload-mutants.js';
import { PROGRESS_MUTANTS } from './progress-mutants.js';
import { RAFT_MUTANTS } from './raft-mutants.js';
import { RECIPE_MUTANTS } from './recipe-mutants.js';
import { GRANT_VALUE_MUTANTS } from './grant-value-mutants.js';
import { RELEASE_OP_MUTANTS } from './release-op-mutants.js';
import { SDK_GRANT_MUTANTS } from './sdk-grant-mutants.js';
import { SESSION_MUTANTS } from './session-mutants.js';
import { SPACE_MUTANTS } from './space-mutants.js';
import { STATE_MUTANTS } from './state-mutants.js';
import { STORAGE_MUTANTS } from './storage-mutants.js';
import { USER_MUTANTS } from './user-mutants.js';
import { WATCH_MUTANTS } from './watch-mutants.js';
import { WORK_MUTANTS } from './work-mutants.js';

export const MUTANTS: readonly FocusedMutant[] = [
  ...focused(RAFT_MUTANTS, FOCUS.REPLICATION),
  ...EARLY_ELECTION_MUTANTS,
  ...focused(NODE_MUTANTS, FOCUS.REPLICATION),
  ...focused(STORAGE_MUTANTS, FOCUS.REPLICATION),
  ...focused(STATE_MUTANTS, FOCUS.REPLICATION),
  ...focused(LEASE_MUTANTS, FOCUS.LEASES),
  ...focused(DISCONNECT_MUTANTS, FOCUS.disconnectsWith()),
  ...FAILOVER_MUTANTS,
  ...HEALTH_MUTANTS,
  ...OVERLOAD_MUTANTS,
  ...RESTORE_MUTANTS,
  ...OUTAGE_MUTANTS,
  ...focused(LEVEL_MUTANTS, FOCUS.RELEASES),
  ...focused(MEMBERSHIP_MUTANTS, FOCUS.DISK_LOSS),
  ...focused(WATCH_MUTANTS, FOCUS.WATCHES),
  ...focused(SESSION_MUTANTS, FOCUS.SESSIONS),
  ...focused(GRANT_MUTANTS, FOCUS.GRANTS),
  ...focused(SDK_GRANT_MUTANTS, FOCUS.SDK_GRANTS),
  ...LOCK_MUTANTS,
  ...focused(EXPIRING_LOCK_MUTANTS, FOCUS.EXPIRING_LOCKS),
  ...focused(RELEASE_OP_MUTANTS, FOCUS.RELEASE_OPS),
  ...focused(GRANT_VALUE_MUTANTS, FOCUS.GRANT_READS),
  ...focused(CRON_MUTANTS, FOCUS.CRON),
  ...focused(RECIPE_MUTANTS, FOCUS.RECIPES),
  ...focused(WORK_MUTANTS, FOCUS.RECIPES),
  ...focused(FENCE_MUTANTS, FOCUS.RECIPES),
  ...focused(FENCE_CLIENT_MUTANTS, FOCUS.RECIPES),
  ...PROGRESS_MUTANTS,
  ...focused(LASTING_WORK_MUTANTS, FOCUS.RECIPES),
  ...focused(USER_MUTANTS, FOCUS.USERS),
  ...focused(SPACE_MUTANTS, FOCUS.QUOTA),
  ...focused(FULL_STORE_MUTANTS, FOCUS.FULL_QUOTA),
  ...focused(HASH_MUTANTS, FOCUS.REPLICATION),
  ...focused(FAIL_CLOSED_MUTANTS, FOCUS.REPLICATION),
];

function focused(mutants: readonly Mutant[], focus: FOCUS.Focus): readonly FocusedMutant[] {
  return mutants.map((mutant) => ({ focus, ...mutant }));
}
