/** Mutants of expiring locks. Those of the leader's clock leave the state machine intact, so only true time exposes them. */
import { BACKUP_SEEDS } from '../plan/draw-restore.ts';
import { faultsUpTo } from './conditions.ts';
import { EXPIRING_LOCKS } from './focus.ts';
import type { Mutant } from './mutant.ts';

const CLUSTER_TIME = 'node/propose/cluster-time.ts';

export const EXPIRING_LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'expiring lock: a new leader adds the time that its predecessor may have lost',
    hazard: 'A lock ends up to a second early after a leader change.',
    replacements: [
      {
        file: CLUSTER_TIME,
        find: '{ term: raft.term, advancedTo: now, index: 0 }',
        replace: '{ term: raft.term, advancedTo: now - EXPIRING_PERIOD_MS, index: 0 }',
      },
    ],
  },
  {
    name: 'expiring lock: the leader ignores durations',
    hazard: 'A lock starts and ends only with the periodic advance of cluster time, up to 30 s late.',
    replacements: [
      { file: CLUSTER_TIME, find: 'grants.hasExpiringHolders ? EXPIRING_PERIOD_MS : ', replace: '' },
      {
        file: 'state/grant/grant-table.ts',
        find: '    if (this.#expiring.needsClusterTime(timeMs)) return true;\n',
        replace: '',
      },
    ],
  },
  {
    name: 'expiring lock: the handle ignores a shorter extension in flight',
    focus: { ...EXPIRING_LOCKS, clients: 'sdkGrantClients' },
    hazard: 'A holder passes assertHeld after its own extension has ended the lock.',
    replacements: [
      {
        file: 'client/recipes/locks/expiring/expiring-locks.ts',
        find: 'handle?.duration.extending(requested.validity);',
        replace: '',
      },
    ],
  },
  {
    name: 'expiring lock: a withdrawal ignores an extension',
    focus: { ...EXPIRING_LOCKS, clients: 'grantClients', needs: faultsUpTo(2) },
    hazard: 'The withdrawal of a timed-out request ends a lock that another process of its owner relies on.',
    replacements: [
      {
        file: 'state/grant/grant-table.ts',
        find: '{ ...extended, isExtended: true }',
        replace: '{ ...extended, isExtended: false }',
      },
      {
        file: 'state/grant/grant-table.ts',
        find: '    this.#neverExtended.delete(holder.place);\n',
        replace: '',
      },
    ],
  },
  {
    name: 'expiring lock: a restore keeps the deadline',
    focus: { from: BACKUP_SEEDS.from, isNarrow: true },
    hazard: 'A lock that was extended after the backup ends early.',
    replacements: [
      {
        file: 'backup/restored-locks.ts',
        find: 'isHeld(holder) ? withLostExtensions(holder) : holder',
        replace: 'isHeld(holder) && false ? withLostExtensions(holder) : holder',
      },
    ],
  },
];
