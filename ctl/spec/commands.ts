/** The command table: all commands, grouped and ordered as in the help. */
import { accessCommands } from './access.ts';
import { backupCommands, healthCommands, memberCommands, scheduleCommands } from './cluster.ts';
import { keyCommands } from './keys.ts';
import { lockCommands } from './locks.ts';
import { metaCommands } from './meta.ts';
import type { CommandSpec } from './spec.ts';
import { workCommands } from './work.ts';

export interface Group {
  readonly title: string;
  readonly commands: readonly CommandSpec[];
}

/** Adds `--namespace` to the commands. Leases belong to the whole cluster, so their commands refuse the option. */
function namespaced(specs: readonly CommandSpec[]): readonly CommandSpec[] {
  return specs.map((spec) => ({ ...spec, isNamespaced: !spec.name.startsWith('leases ') }));
}

export const groups: readonly Group[] = [
  { title: 'Cluster health and maintenance', commands: healthCommands },
  { title: 'Locks, elections, leases', commands: namespaced(lockCommands) },
  { title: 'Keys', commands: namespaced(keyCommands) },
  { title: 'Schedules', commands: namespaced(scheduleCommands) },
  { title: 'Services, partitions, work sets, queues, feeds', commands: namespaced(workCommands) },
  { title: 'Members', commands: memberCommands },
  { title: 'Backups', commands: backupCommands },
  { title: 'Users and roles', commands: accessCommands },
  { title: 'Contexts and shell integration', commands: metaCommands },
];

export const commands: readonly CommandSpec[] = groups.flatMap((group) => group.commands);
