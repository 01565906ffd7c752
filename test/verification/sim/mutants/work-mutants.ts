/** Mutants of registries, partitions, queues and feeds. */
import { FEED_WITHOUT_SINK, QUEUE_GROUPS, workWith } from './focus.ts';
import type { Mutant } from './mutant.ts';

const FEED = 'client/recipes/feed/feed.ts';
const QUEUE = 'state/txn/queue.ts';
const QUEUE_WRITER = 'state/txn/queue-writer.ts';
const SCHEDULE_STATE = 'client/recipes/queue/schedule-state.ts';
const SCHEDULE_RACES = 'test/client/recipes/queue/schedule-races.slow.test.ts';

export const WORK_MUTANTS: readonly Mutant[] = [
  {
    name: 'partition held without its lease',
    focus: workWith('partitions', 'pause'),
    hazard: 'A paused worker still passes assertHeld when another worker has its partitions.',
    replacements: [{ file: 'client/recipes/workers/assignment.ts', find: 'this.#lease.assertAlive();', replace: '' }],
  },
  {
    name: 'partition claimed without a comparison',
    focus: workWith('partitions', 'messageDelay'),
    hazard: 'A worker with an outdated view takes a partition from its owner.',
    replacements: [
      {
        file: 'client/recipes/sets/engine/set-writer.ts',
        find: 'cmp(this.#ownerKey(id)).absent()',
        replace: 'cmp(this.#ownerKey(id)).version.lessThan(99)',
      },
    ],
  },
  {
    name: 'handover does not wait',
    focus: workWith('partitions'),
    hazard: "A partition moves while the old owner's function is running.",
    replacements: [
      {
        file: 'client/recipes/sets/engine/owned-items.ts',
        find: 'this.#stopTimeout, run.running',
        replace: '1, run.running',
      },
    ],
  },
  {
    name: 'remainder of partitions unassigned',
    focus: workWith('partitions'),
    hazard: 'Some partitions never get an owner.',
    replacements: [
      {
        file: 'client/recipes/sets/engine/shares.ts',
        find: 'base + Number(larger.has(worker))',
        replace: 'base',
      },
    ],
  },
  {
    name: 'failed job acknowledged',
    focus: workWith('queue'),
    hazard: 'A failed job is deleted instead of being retried.',
    replacements: [
      {
        file: 'client/recipes/queue/queue-attempt.ts',
        find: 'worker.deps.txn().then(end, move)',
        replace: 'worker.deps.txn().then(this.#endOp(true))',
      },
    ],
  },
  {
    name: 'acknowledgement without its token',
    focus: workWith('queue', 'pause'),
    hazard: "A stale consumer's transaction commits although the job has gone to another consumer.",
    replacements: [
      { file: QUEUE, find: 'return isCurrent ? undefined', replace: 'return true ? undefined' },
      {
        file: QUEUE,
        find: 'const { key: prefix, lease } = op;',
        replace:
          'const prefix = op.key, lease = op.token > 0 && writer.live(slotKeys(op).active) === undefined ? 0n : op.lease;',
      },
    ],
  },
  {
    name: 'jobs of dead consumers requeued only once',
    focus: workWith('queue'),
    hazard: 'The job of a consumer that dies later never runs again.',
    replacements: [
      {
        file: 'client/recipes/queue/queue-upkeep.ts',
        find: 'revision > this.#recoveredAt',
        replace: 'this.#recoveredAt === 0',
      },
    ],
  },
  {
    name: 'depth of a queue not lowered',
    focus: workWith('queue'),
    hazard: 'An empty queue becomes full.',
    replacements: [{ file: QUEUE, find: 'queue.changeDepth(-1)', replace: 'queue.changeDepth(0)' }],
  },
  {
    name: 'queue group: a retry goes behind the next job',
    focus: QUEUE_GROUPS,
    hazard: 'The later jobs of a group overtake a job that has failed.',
    replacements: [
      {
        file: QUEUE,
        find: 'headOf !== undefined && op.leavesGroup === true',
        replace: "headOf !== undefined && (op.leavesGroup === true || op.place.startsWith('delayed/'))",
      },
    ],
  },
  {
    name: 'queue group: a new slot ignores the limit',
    focus: QUEUE_GROUPS,
    hazard: 'A consumer that opens a slot gets a job beyond `globalConcurrency`.',
    replacements: [{ file: QUEUE_WRITER, find: 'this.#hasRoom(replaces ? 0 : 1)', replace: 'this.#hasRoom(0)' }],
  },
  {
    name: 'queue schedule: its key is not compared',
    test: { file: SCHEDULE_RACES, title: 'adds no second job for a due time' },
    hazard: 'A late transaction of an earlier consumer adds a second job for a due time.',
    replacements: [{ file: SCHEDULE_STATE, find: '[isUnchanged(kv),', replace: '[...[isUnchanged(kv)].slice(1),' }],
  },
  {
    name: 'queue schedule: its jobs are not compared',
    test: { file: SCHEDULE_RACES, title: 'adds no job beside a triggered one' },
    hazard: 'A due time and `trigger` each add a job at the same time.',
    replacements: [{ file: SCHEDULE_STATE, find: '.equals(jobs)', replace: '.lessThan(jobs + 2)' }],
  },
  {
    name: 'queue schedule: an unfinished job is ignored',
    test: {
      file: 'test/client/recipes/queue/schedules.slow.test.ts',
      title: 'waits without writes for the earlier job',
    },
    hazard: 'The jobs of a schedule pile up behind a slow one.',
    replacements: [{ file: SCHEDULE_STATE, find: 'jobs > deadLetters', replace: 'jobs > deadLetters + 1' }],
  },
  {
    name: 'feed committed before its batch',
    focus: FEED_WITHOUT_SINK,
    hazard: 'A consumer that dies during a batch loses its events.',
    replacements: [{ file: FEED, find: 'await this.#run(call,', replace: 'await commit();\nawait this.#run(call,' }],
  },
  {
    name: "feed ignores the sink's cursor",
    test: {
      file: 'test/client/recipes/feed/feed.slow.test.ts',
      title: 'resumes at the cursor saved in its destination',
    },
    hazard: 'A sink gets a batch twice.',
    replacements: [
      {
        file: FEED,
        find: "if (typeof sink === 'function')",
        replace: "if (typeof sink === 'function' || stored.revision >= 0)",
      },
    ],
  },
  {
    name: 'feed continues after a compaction',
    focus: workWith('feed'),
    hazard: 'A feed skips the compacted events without a snapshot.',
    replacements: [
      {
        file: FEED,
        find: 'if (!hasSnapshots) return;',
        replace: 'if (!hasSnapshots) continue;',
      },
    ],
  },
  {
    name: 'instance not registered again',
    focus: workWith('registry', 'pause'),
    hazard: 'An instance stays missing after a lost lease.',
    replacements: [
      {
        file: 'client/recipes/registry/registration.ts',
        find: '    // An operator drains',
        replace: 'if (kv === undefined && this.#hasRegistered) return undefined;\n//',
      },
    ],
  },
];
