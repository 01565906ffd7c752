/** All mutants of the simulator, in the order in which they are reported. */
import { CRON_MUTANTS } from './cron-mutants.js';
import { GRANT_MUTANTS } from './grant-mutants.js';
import { HASH_MUTANTS } from './hash-mutants.js';
import { LEASE_MUTANTS } from './lease-mutants.js';
import { LEVEL_MUTANTS } from './level-mutants.js';
import { MEMBERSHIP_MUTANTS } from './membership-mutants.js';
import type { Mutant } from './mutant.js';
import { NODE_MUTANTS } from './node-mutants.js';
import { RAFT_MUTANTS } from './raft-mutants.js';
import { SDK_GRANT_MUTANTS } from './sdk-grant-mutants.js';
import { SESSION_MUTANTS } from './session-mutants.js';
import { SPACE_MUTANTS } from './space-mutants.js';
import { STATE_MUTANTS } from './state-mutants.js';
import { STORAGE_MUTANTS } from './storage-mutants.js';
import { USER_MUTANTS } from './user-mutants.js';
import { WATCH_MUTANTS } from './watch-mutants.js';

export const MUTANTS: readonly Mutant[] = [
  ...RAFT_MUTANTS,
  ...NODE_MUTANTS,
  ...STORAGE_MUTANTS,
  ...STATE_MUTANTS,
  ...LEASE_MUTANTS,
  ...LEVEL_MUTANTS,
  ...MEMBERSHIP_MUTANTS,
  ...WATCH_MUTANTS,
  ...SESSION_MUTANTS,
  ...GRANT_MUTANTS,
  ...SDK_GRANT_MUTANTS,
  ...CRON_MUTANTS,
  ...USER_MUTANTS,
  ...SPACE_MUTANTS,
  ...HASH_MUTANTS,
];
