/** The specs of the commands for members, health, backups and schedules. */
import { hangupOption, SIGNAL_DETAILS } from './run-signals.js';
import type { CommandSpec, OptionSpec } from './spec.js';

const peerUrls: OptionSpec = { name: 'peer-urls', value: 'URLS', summary: 'as in etcdctl, instead of URLS' };

export const memberCommands: readonly CommandSpec[] = [
  {
    name: 'members ls',
    aliases: ['members list', 'member list'],
    args: '',
    summary: 'list the members, as one of them knows them',
    options: [],
    isRepeatable: true,
    load: async () => (await import('../commands/members.js')).ls,
  },
  {
    name: 'members add',
    aliases: ['member add'],
    args: '[URLS]',
    summary: 'add a member; URLS is where the others reach it',
    details: 'It is added first and started afterwards. The answer says how.',
    options: [{ name: 'learner', summary: 'it does not vote before `members promote`' }, peerUrls],
    load: async () => (await import('../commands/members.js')).add,
  },
  {
    name: 'members replace',
    args: 'MEMBER [URLS]',
    summary: 'put a new member into the place of one whose machine or disk is gone',
    details: 'MEMBER is a name or an id. Without URLS the new member has those of the former one.',
    options: [],
    load: async () => (await import('../commands/members.js')).replace,
  },
  {
    name: 'members remove',
    aliases: ['member remove'],
    args: 'MEMBER',
    summary: 'remove a member for good',
    options: [],
    load: async () => (await import('../commands/members.js')).remove,
  },
  {
    name: 'members promote',
    aliases: ['member promote'],
    args: 'MEMBER',
    summary: 'let a learner vote',
    options: [],
    load: async () => (await import('../commands/members.js')).promote,
  },
  {
    name: 'members update',
    aliases: ['member update'],
    args: 'MEMBER [URLS]',
    summary: 'change where the others reach a member',
    options: [peerUrls],
    load: async () => (await import('../commands/members.js')).update,
  },
  {
    name: 'members lead',
    aliases: ['move-leader'],
    args: 'MEMBER',
    summary: 'hand the leadership over to a member',
    options: [],
    load: async () => (await import('../commands/members.js')).lead,
  },
];

export const healthCommands: readonly CommandSpec[] = [
  {
    name: 'status',
    aliases: ['endpoint status'],
    args: '',
    summary: 'show all members, and what is wrong; exit code 1 if that is critical',
    details: 'One endpoint is enough: the members say where the others are. It needs no leader.',
    options: [{ name: 'cluster', summary: 'as in etcdctl; all members are always asked' }],
    isRepeatable: true,
    load: async () => (await import('../commands/diagnosis.js')).status,
  },
  {
    name: 'doctor',
    args: '',
    summary: 'say what is wrong, what it does, and what to do about it; exit code 1 if something is critical',
    details:
      'The conclusion comes first, the evidence below it. The whole text can go into a ticket. It needs no leader.',
    options: [],
    isRepeatable: true,
    load: async () => (await import('../commands/diagnosis.js')).doctor,
  },
  {
    name: 'top',
    args: '',
    summary: 'show what is busy right now, again and again',
    details: 'The requests that it makes itself are among those that it shows.',
    options: [
      { name: 'interval', value: 'TIME', summary: 'between two looks; default 2s' },
      { name: 'times', value: 'COUNT', summary: 'end after so many looks' },
    ],
    load: async () => (await import('../commands/top.js')).top,
  },
  {
    name: 'health',
    aliases: ['endpoint health'],
    args: '',
    summary: 'ask each endpoint whether it serves; exit code 1 if one does not',
    options: [{ name: 'cluster', summary: 'ask all members, also those that no endpoint names' }],
    isRepeatable: true,
    load: async () => (await import('../commands/maintenance.js')).health,
  },
  {
    name: 'check load',
    aliases: ['check perf'],
    args: '',
    summary: 'write at a steady pace, and say whether the cluster keeps up; exit code 1 if it does not',
    details: `Loads: s is 150 writes a second, m 1,000, l 8,000 and xl 15,000, of 1 KiB each. The keys are deleted at the end.
What they leave in the history goes with the next compaction.`,
    options: [
      { name: 'load', value: 's|m|l|xl', summary: 'how much; default s' },
      { name: 'time', value: 'TIME', summary: 'for how long; default 1m' },
      { name: 'folder', value: 'FOLDER', summary: 'where the keys are; default /quoratectl-check' },
    ],
    load: async () => (await import('../commands/check.js')).load,
  },
  {
    name: 'check disk',
    args: 'FOLDER',
    summary: 'say whether the disk of a folder is fast enough for a member; exit code 1 if it is not',
    details: 'It writes 1 MiB there again and again, and removes it.',
    options: [{ name: 'time', value: 'TIME', summary: 'for how long; default 10s' }],
    load: async () => (await import('../commands/check.js')).disk,
  },
  {
    name: 'hashes',
    aliases: ['endpoint hashkv'],
    args: '',
    summary: 'compare the history of all members; exit code 1 if they differ',
    details: 'Each member reads all of its history for it.',
    options: [],
    load: async () => (await import('../commands/maintenance.js')).hashes,
  },
  {
    name: 'alarms',
    aliases: ['alarm list'],
    args: '',
    summary: 'list what members raise an alarm about',
    options: [],
    isRepeatable: true,
    load: async () => (await import('../commands/maintenance.js')).alarms,
  },
  {
    name: 'compact',
    aliases: ['compaction'],
    args: 'REVISION',
    summary: 'forget the history before a revision',
    options: [{ name: 'physical', summary: 'wait until it is gone from the disk' }],
    load: async () => (await import('../commands/maintenance.js')).compact,
  },
];

export const backupCommands: readonly CommandSpec[] = [
  {
    name: 'backup save',
    aliases: ['snapshot save'],
    args: 'FILE',
    summary: 'save the whole cluster to a file, which etcd restores too',
    details: `FILE \`-\` writes the backup to stdout and the summary to stderr. Pipes work too. A FILE that ends in
.gz is compressed with gzip.`,
    options: [],
    load: async () => (await import('../commands/backup.js')).save,
  },
  {
    name: 'backup check',
    aliases: ['snapshot status'],
    args: 'FILE',
    summary: 'check that a backup is whole',
    details: 'FILE `-` reads the backup from stdin. Pipes and backups compressed with gzip work too.',
    options: [],
    load: async () => (await import('../commands/backup.js')).check,
  },
  {
    name: 'backup restore',
    aliases: ['snapshot restore'],
    args: 'FILE [FLAGS...]',
    summary: 'make the data directory of a new cluster from a backup',
    details:
      'This is `quorate restore`, with all its flags: --data-dir, --name and so on. `quoratectl backup restore --help` lists them.\nFILE `-` reads the backup from stdin.',
    options: [],
    passesOn: true,
    takesSignals: true,
    load: async () => (await import('../commands/backup.js')).restore,
  },
];

export const scheduleCommands: readonly CommandSpec[] = [
  {
    name: 'cron ls',
    aliases: ['cron list'],
    args: '',
    summary: 'list schedules, when they run next, and how the last run ended',
    options: [],
    isRepeatable: true,
    load: async () => (await import('../commands/schedules.js')).ls,
  },
  {
    name: 'cron history',
    args: 'SCHEDULE',
    summary: 'list the runs of a schedule, the newest first',
    options: [],
    isRepeatable: true,
    load: async () => (await import('../commands/schedules.js')).history,
  },
  {
    name: 'cron trigger',
    args: 'SCHEDULE',
    summary: 'have one of the instances run the job of a schedule now',
    details: 'The rule stays as it is. Asked again before the run has begun, it runs once.',
    options: [],
    load: async () => (await import('../commands/schedules.js')).trigger,
  },
  {
    name: 'cron rm',
    aliases: ['cron remove'],
    args: 'SCHEDULE',
    summary: 'delete a schedule and its history',
    details: 'Stop its instances first: an instance that still runs the schedule registers it again.',
    options: [],
    load: async () => (await import('../commands/schedules-remove.js')).remove,
  },
  {
    name: 'cron run',
    args: 'SCHEDULE -- COMMAND [ARGUMENT...]',
    summary: 'run a command at the times of a rule, each time on one machine',
    details: `Start it on several machines: each time of the rule, one of them runs the command, under a lock as
\`locks run\` does. The command gets QUORATE_LOCK, QUORATE_TOKEN and QUORATE_SCHEDULED_AT in its
environment. This needs the package node-cron.

If the rule restricts both the day of the month and the weekday, a day must match both fields. With
--day-fields crontab it must match either, as in a crontab.

${SIGNAL_DETAILS}`,
    options: [
      { name: 'rule', value: 'RULE', summary: "when to run, as a cron expression: '0 3 * * *'" },
      { name: 'timezone', value: 'ZONE', summary: 'whose clock the rule means: Europe/Berlin' },
      { name: 'day-fields', value: 'both|crontab', summary: 'how the two day fields combine; default: both' },
      hangupOption,
    ],
    takesSignals: true,
    load: async () => (await import('../commands/schedules-run.js')).run,
  },
];
