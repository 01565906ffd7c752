/** All mutants of the simulator, in the order in which they are reported. */
import { CRON_MUTANTS } from './cron-mutants.ts';
import { EARLY_ELECTION_MUTANTS } from './early-election-mutants.ts';
import { DISCONNECT_MUTANTS } from './disconnect-mutants.ts';
import { EXPIRING_LOCK_MUTANTS } from './expiring-lock-mutants.ts';
import { FAIL_CLOSED_MUTANTS } from './fail-closed-mutants.ts';
import { FAILOVER_MUTANTS } from './failover-mutants.ts';
import { FENCE_CLIENT_MUTANTS } from './fence-client-mutants.ts';
import { FENCE_MUTANTS } from './fence-mutants.ts';
import { OUTBOX_MUTANTS } from './outbox-mutants.ts';
import * as FOCUS from './focus.ts';
import { FULL_STORE_MUTANTS } from './full-store-mutants.ts';
import { GRANT_MUTANTS } from './grant-mutants.ts';
import { HASH_MUTANTS } from './hash-mutants.ts';
import { HEALTH_MUTANTS } from './health-mutants.ts';
import { LASTING_WORK_MUTANTS } from './lasting-work-mutants.ts';
import { LEASE_MUTANTS } from './lease-mutants.ts';
import { LEVEL_MUTANTS } from './level-mutants.ts';
import { LOCK_MUTANTS } from './lock-mutants.ts';
import { MEMBERSHIP_MUTANTS } from './membership-mutants.ts';
import type { FocusedMutant, Mutant } from './mutant.ts';
import { NODE_MUTANTS } from './node-mutants.ts';
import { OUTAGE_MUTANTS } from './outage-mutants.ts';
import { RESTORE_MUTANTS } from './restore-mutants.ts';
import { OVERLOAD_MUTANTS } from './overload-mutants.ts';
import { PROGRESS_MUTANTS } from './progress-mutants.ts';
import { RAFT_MUTANTS } from './raft-mutants.ts';
import { RECIPE_MUTANTS } from './recipe-mutants.ts';
import { GRANT_VALUE_MUTANTS } from './grant-value-mutants.ts';
import { RELEASE_OP_MUTANTS } from './release-op-mutants.ts';
import { SDK_GRANT_MUTANTS } from './sdk-grant-mutants.ts';
import { SESSION_MUTANTS } from './session-mutants.ts';
import { SPACE_MUTANTS } from './space-mutants.ts';
import { STATE_MUTANTS } from './state-mutants.ts';
import { STORAGE_MUTANTS } from './storage-mutants.ts';
import { USER_MUTANTS } from './user-mutants.ts';
import { WATCH_MUTANTS } from './watch-mutants.ts';
import { WORK_MUTANTS } from './work-mutants.ts';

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
  ...focused(OUTBOX_MUTANTS, FOCUS.RECIPES),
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
