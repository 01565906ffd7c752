/** The specs of the commands for members, health, backups and schedules. */
import { hangupOption, SIGNAL_DETAILS } from './shared-options.ts';
import type { CommandSpec, OptionSpec } from './spec.ts';

const peerUrls: OptionSpec = {
  name: 'peer-urls',
  value: 'URLS',
  summary: 'the peer URLs, as in etcdctl; replaces the URLS argument',
};

export const memberCommands: readonly CommandSpec[] = [
  {
    name: 'members ls',
    aliases: ['members list', 'member list'],
    args: '',
    summary: 'list the members; works without a leader',
    isRepeatable: true,
    load: async () => (await import('../commands/members.ts')).ls,
  },
  {
    name: 'members add',
    aliases: ['member add'],
    args: '[URLS]',
    summary: 'add a member with the peer URLs URLS',
    details: 'Add the member before you start it. The output shows the flags to start it with.',
    options: [{ name: 'learner', summary: 'add a learner, which does not vote until `members promote`' }, peerUrls],
    load: async () => (await import('../commands/members.ts')).add,
  },
  {
    name: 'members replace',
    args: 'MEMBER [URLS]',
    summary: 'replace a member whose machine or disk is lost',
    details: 'MEMBER is a name or an ID. URLS defaults to the peer URLs of the old member.',
    load: async () => (await import('../commands/members.ts')).replace,
  },
  {
    name: 'members remove',
    aliases: ['member remove'],
    args: 'MEMBER',
    summary: 'remove a member permanently',
    load: async () => (await import('../commands/members.ts')).remove,
  },
  {
    name: 'members promote',
    aliases: ['member promote'],
    args: 'MEMBER',
    summary: 'promote a learner to a voter',
    load: async () => (await import('../commands/members.ts')).promote,
  },
  {
    name: 'members update',
    aliases: ['member update'],
    args: 'MEMBER [URLS]',
    summary: 'change the peer URLs of a member',
    options: [peerUrls],
    load: async () => (await import('../commands/members.ts')).update,
  },
  {
    name: 'members lead',
    aliases: ['move-leader'],
    args: 'MEMBER',
    summary: 'transfer the leadership to a member',
    load: async () => (await import('../commands/members.ts')).lead,
  },
];

export const healthCommands: readonly CommandSpec[] = [
  {
    name: 'status',
    aliases: ['endpoint status'],
    args: '',
    summary: 'show all members and their problems; exit code 1 if one is critical',
    details: 'One endpoint is enough to discover all members. The command works without a leader.',
    options: [{ name: 'cluster', summary: 'accepted for etcdctl compatibility; all members are always queried' }],
    isRepeatable: true,
    load: async () => (await import('../commands/diagnosis.ts')).status,
  },
  {
    name: 'doctor',
    args: '',
    summary: 'diagnose problems and suggest fixes; exit code 1 if one is critical',
    details: 'Prints a conclusion, the findings and the evidence, ready for a ticket. Works without a leader.',
    options: [
      { name: 'strict', summary: 'exit with code 1 also for a warning, such as stuck work, but not for an advisory' },
    ],
    isRepeatable: true,
    load: async () => (await import('../commands/diagnosis.ts')).doctor,
  },
  {
    name: 'events',
    args: '',
    summary: 'list elections, alarms, lost locks and other events of the cluster',
    details: 'Merges the events that the members keep in memory, oldest first. Works without a leader.',
    options: [{ name: 'since', value: 'TIME', summary: 'only events of this last period, such as 1h' }],
    isRepeatable: true,
    load: async () => (await import('../commands/events.ts')).events,
  },
  {
    name: 'top',
    args: '',
    summary: 'show live request rates and latencies',
    details: 'The figures include the requests of this command.',
    options: [
      { name: 'interval', value: 'TIME', summary: 'time between refreshes; default 2s' },
      { name: 'times', value: 'COUNT', summary: 'exit after this many refreshes' },
    ],
    load: async () => (await import('../commands/top.ts')).top,
  },
  {
    name: 'health',
    aliases: ['endpoint health'],
    args: '',
    summary: 'check that each endpoint serves a linearizable read; exit code 1 if not',
    options: [{ name: 'cluster', summary: 'check all members, not only the given endpoints' }],
    isRepeatable: true,
    load: async () => (await import('../commands/maintenance.ts')).health,
  },
  {
    name: 'check load',
    aliases: ['check perf'],
    args: '',
    summary: 'write at a fixed rate; exit code 1 if the cluster does not keep up',
    details: `Loads: s is 150 writes per second, m 1,000, l 8,000 and xl 15,000, of 1 KiB each. The keys are deleted at the end.
Their history is removed by the next compaction.`,
    options: [
      { name: 'load', value: 's|m|l|xl', summary: 'size of the load; default s' },
      { name: 'time', value: 'TIME', summary: 'duration of the test; default 1m' },
      {
        name: 'key-prefix',
        value: 'PREFIX',
        summary: 'prefix of the test keys; default /quoratectl-check',
        aliases: ['folder'],
      },
    ],
    load: async () => (await import('../commands/check.ts')).load,
  },
  {
    name: 'check disk',
    args: 'DIRECTORY',
    summary: 'measure disk sync latency; exit code 1 if it is too high for a member',
    details: 'The test repeatedly overwrites a temporary file of 1 MiB in DIRECTORY.',
    options: [{ name: 'time', value: 'TIME', summary: 'duration of the test; default 10s' }],
    load: async () => (await import('../commands/check.ts')).disk,
  },
  {
    name: 'hashes',
    aliases: ['endpoint hashkv'],
    args: '',
    summary: 'compare the history hashes of all members; exit code 1 if they differ',
    details: 'Each member reads its entire history to compute the hash.',
    load: async () => (await import('../commands/maintenance.ts')).hashes,
  },
  {
    name: 'alarms',
    aliases: ['alarm list'],
    args: '',
    summary: 'list the active alarms',
    isRepeatable: true,
    load: async () => (await import('../commands/maintenance.ts')).alarms,
  },
  {
    name: 'compact',
    aliases: ['compaction'],
    args: 'REVISION',
    summary: 'discard the history before a revision',
    options: [{ name: 'physical', summary: 'wait until the history is removed from storage' }],
    load: async () => (await import('../commands/maintenance.ts')).compact,
  },
];

export const backupCommands: readonly CommandSpec[] = [
  {
    name: 'backup save',
    aliases: ['snapshot save'],
    args: 'FILE',
    summary: 'save a backup in the snapshot format of etcd',
    details: `FILE \`-\` writes the backup to stdout and the summary to stderr. Pipes work too. A FILE that ends in
.gz is compressed with gzip.

Without a quorum, the command exits with code 4 and leaves FILE unchanged.`,
    options: [{ name: 'allow-stale', summary: 'without a quorum, save the state of a member, which may lack writes' }],
    load: async () => (await import('../commands/backup.ts')).save,
  },
  {
    name: 'backup check',
    aliases: ['snapshot status'],
    args: 'FILE',
    summary: 'verify the checksum of a backup',
    details: 'FILE `-` reads the backup from stdin. Pipes and backups compressed with gzip work too.',
    load: async () => (await import('../commands/backup.ts')).check,
  },
  {
    name: 'backup restore',
    aliases: ['snapshot restore'],
    args: 'FILE [FLAGS...]',
    summary: 'create the data directory of a new cluster from a backup',
    details:
      'Runs `quorate restore` with the given flags, such as --data-dir and --name. `quoratectl backup restore --help` lists them.\nFILE `-` reads the backup from stdin.',
    passesOn: true,
    takesSignals: true,
    load: async () => (await import('../commands/backup.ts')).restore,
  },
];

export const scheduleCommands: readonly CommandSpec[] = [
  {
    name: 'cron ls',
    aliases: ['cron list'],
    args: '',
    summary: 'list schedules with their next and last run',
    details: 'FAILURES counts the failed and lost runs in the history that the schedule keeps.',
    isRepeatable: true,
    load: async () => (await import('../commands/schedules.ts')).ls,
  },
  {
    name: 'cron history',
    args: 'SCHEDULE',
    summary: 'list the runs of a schedule, newest first',
    isRepeatable: true,
    load: async () => (await import('../commands/schedules.ts')).history,
  },
  {
    name: 'cron trigger',
    args: 'SCHEDULE',
    summary: 'run the job of a schedule now, on one of its instances',
    details: 'The rule is not changed. Several triggers before the run starts result in one run.',
    load: async () => (await import('../commands/schedules.ts')).trigger,
  },
  {
    name: 'cron rm',
    aliases: ['cron remove'],
    args: 'SCHEDULE',
    summary: 'delete a schedule and its history',
    details: 'Stop its instances first: an instance that still runs the schedule registers it again.',
    load: async () => (await import('../commands/schedules.ts')).remove,
  },
  {
    name: 'cron run',
    args: 'SCHEDULE -- COMMAND [ARGUMENT...]',
    summary: 'run a command on a cron schedule, each time on one machine',
    details: `Start it on several machines: at each scheduled time, one of them runs the command under a lock, as
\`locks run\` does. The command gets QUORATE_LOCK, QUORATE_TOKEN and QUORATE_SCHEDULED_AT in its
environment.

A rule that restricts both the day of the month and the weekday needs --day-fields. With crontab, a day
must match either field, as in a crontab. With both, it must match both.

${SIGNAL_DETAILS}`,
    options: [
      { name: 'rule', value: 'RULE', summary: "when to run, as a cron expression: '0 3 * * *'" },
      { name: 'timezone', value: 'ZONE', summary: 'time zone of the rule, such as Europe/Berlin' },
      { name: 'day-fields', value: 'both|crontab', summary: 'how the two day fields combine' },
      { name: 'every', value: 'DURATION', summary: 'a fixed interval instead of a rule, such as 90m' },
      hangupOption,
    ],
    takesSignals: true,
    load: async () => (await import('../commands/schedules-run.ts')).run,
  },
];
