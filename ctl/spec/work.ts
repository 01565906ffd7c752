/** The specs of the `services`, `partitions`, `work-sets`, `queues` and `feeds` commands. */
import type { CommandSpec, OptionSpec } from './spec.ts';

const allOption: OptionSpec = { name: 'all', summary: 'select all dead letters instead of one ID' };
const errorOption: OptionSpec = {
  name: 'error',
  value: 'TEXT',
  summary: 'with --all, only those with exactly this error',
};

export const workCommands: readonly CommandSpec[] = [
  {
    name: 'services list',
    aliases: ['services ls'],
    args: '',
    summary: 'list services with the number of instances in each state',
    isRepeatable: true,
    load: async () => (await import('../commands/services.ts')).list,
  },
  {
    name: 'services show',
    args: 'SERVICE',
    summary: 'show the address, state and metadata of each instance',
    isRepeatable: true,
    load: async () => (await import('../commands/services.ts')).show,
  },
  {
    name: 'services drain',
    args: 'SERVICE ID',
    summary: 'take an instance out of rotation',
    details: `Clients stop picking the instance immediately. The instance then stores the state draining and
deletes its DNS record. It stays draining until its program registers it again, as after a restart.`,
    load: async () => (await import('../commands/services.ts')).drain,
  },
  {
    name: 'partitions list',
    aliases: ['partitions ls'],
    args: '',
    summary: 'list partition sets with the number of workers',
    isRepeatable: true,
    load: async () => (await import('../commands/partitions.ts')).list,
  },
  {
    name: 'partitions show',
    args: 'NAME',
    summary: 'show the partitions of each worker, and the unowned ones',
    details: `The JSON output has the fencing token of each partition. A partition is orphaned if its owner key
belongs to no worker. No worker claims it until \`partitions release\` deletes that key. A partition
is failing from a stall until it has recovered. A worker is suspect if the others avoid it.`,
    isRepeatable: true,
    load: async () => (await import('../commands/partitions.ts')).show,
  },
  {
    name: 'partitions release',
    args: 'NAME INDEX',
    summary: 'forcibly release a partition',
    details: `The cluster immediately rejects writes fenced with the owner's token, but the owner may keep running
until it is notified. A worker that is below its share then claims the partition with a new token.
That is usually the former owner.`,
    load: async () => (await import('../commands/partitions.ts')).release,
  },
  {
    name: 'work-sets list',
    aliases: ['work-sets ls'],
    args: '',
    summary: 'list work sets with the number of items and workers',
    details: `A set whose workers have died, or have left failing items, is listed for a day. In the JSON output,
"failing" includes the invalid items.`,
    isRepeatable: true,
    load: async () => (await import('../commands/work-sets.ts')).list,
  },
  {
    name: 'work-sets show',
    args: 'NAME [KEY]',
    completes: 'WORK_SET ITEM',
    summary: 'show the workers, and the state, owner and error of each item or of one',
    details: `The state is running, failing, invalid (the owner's schema rejects the value) or unowned. Items with
a problem come first. A worker is suspect if most of its items have failed while another is healthy.
KEY is relative to the prefix of the items. A key that is long or not UTF-8 is shown as its ID, which
ends in a digest. An ID works as KEY too. The JSON output has whole keys and the fencing tokens.
The command reads up to 200,000 items.`,
    isRepeatable: true,
    load: async () => (await import('../commands/work-sets.ts')).show,
  },
  {
    name: 'work-sets release',
    args: 'NAME KEY',
    completes: 'WORK_SET ITEM',
    summary: 'forcibly release an item',
    details: `The cluster immediately rejects writes fenced with the owner's token, but the owner may keep running
until it is notified. The item then starts again with a new token, usually on the same worker.
This also ends the wait after a RetryAfterError. To stop an item for good, delete its key.`,
    load: async () => (await import('../commands/work-sets.ts')).release,
  },
  {
    name: 'queues list',
    aliases: ['queues ls'],
    args: '',
    summary: 'list queues with the number of jobs in each state',
    isRepeatable: true,
    load: async () => (await import('../commands/queues.ts')).list,
  },
  {
    name: 'queues show',
    args: 'NAME',
    summary: 'show the jobs, groups, errors and consumers of a queue',
    details: `Lists up to 100 active jobs, 10 ready, 10 delayed and 10 waiting jobs with the reason for their wait,
the errors of the first 1,000 dead letters, and pending reruns. Payloads are cut to 1 KiB.
Of the first 20,000 groups, it lists the 20 deepest that are blocked, and the 10 deepest others.
A job behind the head of its group has the state waiting, and counts as ready. Active jobs include
those that a consumer has claimed ahead, so they can exceed its concurrency.`,
    isRepeatable: true,
    load: async () => (await import('../commands/queues.ts')).show,
  },
  {
    name: 'queues group',
    args: 'NAME GROUP',
    summary: 'show the head and the next jobs of one group',
    details: 'Lists 10 jobs behind the head. The search for the head reads at most 20,000 jobs.',
    isRepeatable: true,
    load: async () => (await import('../commands/queues.ts')).group,
  },
  {
    name: 'queues find',
    args: 'NAME ID',
    summary: 'show the state of one job, and why it waits',
    details: 'A completed job is not stored.',
    options: [{ name: 'group', value: 'GROUP', summary: 'search only this group' }],
    isRepeatable: true,
    load: async () => (await import('../commands/queues.ts')).find,
  },
  {
    name: 'queues dead',
    args: 'NAME',
    summary: 'list the dead letters of a queue',
    details: 'The JSON output has the payload of each job.',
    options: [{ name: 'limit', value: 'COUNT', summary: 'maximum number of dead letters; default 100' }],
    isRepeatable: true,
    load: async () => (await import('../commands/queues.ts')).dead,
  },
  {
    name: 'queues retry',
    args: 'NAME [ID]',
    summary: 'run dead letters and jobs that block a group again',
    details: `Each job goes to the end of the queue, and starts again with attempt 1. A job that has blocked its
group stays its first job. --all also selects the blocking jobs that wait for a retry.`,
    options: [allOption, errorOption],
    load: async () => (await import('../commands/queues.ts')).retry,
  },
  {
    name: 'queues discard',
    args: 'NAME [ID]',
    summary: 'delete dead letters, or a job that blocks its group',
    details: 'A group that the job has blocked continues with its next job.',
    options: [allOption, errorOption],
    load: async () => (await import('../commands/queues.ts')).discard,
  },
  {
    name: 'queues release',
    args: 'NAME ID',
    summary: 'return an active job to the front of its queue',
    details: 'The running attempt is fenced, its signal aborts, and it does not count.',
    load: async () => (await import('../commands/queues.ts')).release,
  },
  {
    name: 'queues cancel',
    args: 'NAME ID',
    summary: 'delete one job in any state',
    details: 'A running attempt is fenced, and its signal aborts.',
    load: async () => (await import('../commands/queues.ts')).cancel,
  },
  {
    name: 'queues cancel-group',
    args: 'NAME GROUP',
    summary: 'delete all jobs and dead letters of one group',
    details: `A running attempt is fenced, and its signal aborts. Jobs that are added meanwhile remain. --timeout
limits the whole deletion: after a timeout, run the command again for the rest.`,
    load: async () => (await import('../commands/queues.ts')).emptyGroup,
  },
  {
    name: 'queues schedules',
    args: 'NAME',
    summary: 'list the schedules of a queue, and why one is postponed',
    options: [
      { name: 'limit', value: 'COUNT', summary: 'maximum number of schedules; default 100' },
      { name: 'from', value: 'ID', summary: 'start the list at this schedule' },
    ],
    isRepeatable: true,
    load: async () => (await import('../commands/queue-schedules.ts')).list,
  },
  {
    name: 'queues trigger',
    args: 'NAME ID',
    summary: 'add a job of a schedule now',
    details: 'The due times do not change. The command fails while an earlier job of the schedule waits or runs.',
    load: async () => (await import('../commands/queue-schedules.ts')).trigger,
  },
  {
    name: 'queues unschedule',
    args: 'NAME ID',
    summary: 'delete a schedule of a queue',
    details: 'A job that the schedule has already added stays.',
    load: async () => (await import('../commands/queue-schedules.ts')).remove,
  },
  {
    name: 'queues remove',
    aliases: ['queues rm'],
    args: 'NAME',
    summary: 'delete a queue with all its jobs, dead letters and schedules',
    details: `Active jobs can no longer be acknowledged. Stop the producers and consumers first: any that still
run create the queue again.`,
    load: async () => (await import('../commands/queues.ts')).remove,
  },
  {
    name: 'feeds list',
    aliases: ['feeds ls'],
    args: '',
    summary: 'list change feeds with their cursor and lag',
    details: 'LAG counts the revisions of all keys. A feed whose own changes wait is shown as stalled.',
    isRepeatable: true,
    load: async () => (await import('../commands/feeds.ts')).list,
  },
  {
    name: 'feeds show',
    args: 'NAME',
    summary: 'show the cursor, lag and active consumer of a feed',
    details: `The state is synced, snapshot (the consumer has not finished its snapshot), compacted (the
history after the cursor is gone, so the next consumer starts with a snapshot) or invalid
(another program wrote the cursor key). The lag counts the revisions of all keys, not only of the
feed's prefix. While that prefix is quiet, the consumer advances the cursor every 5 s.
A feed is stalled if its snapshot or a change under its prefix has waited for 20 s.`,
    isRepeatable: true,
    load: async () => (await import('../commands/feeds.ts')).show,
  },
  {
    name: 'feeds reset',
    args: 'NAME',
    summary: 'delete the cursor of a feed',
    details: `The consumer starts again with a snapshot, even if its sink stores a cursor. A running consumer
detects the reset when it next stores the cursor. Reset an abandoned feed so that its cursor no
longer holds back automatic compaction.`,
    load: async () => (await import('../commands/feeds.ts')).reset,
  },
];
