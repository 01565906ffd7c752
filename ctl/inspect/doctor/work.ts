/** Turns the stuck work that a member reports into findings. */
import { OUTBOX_DIRECTORY } from '../../../common/recipes/layouts.ts';
import { groupOfId } from '../../../common/recipes/queue-groups.ts';
import { unescapeScheduleName } from '../../../common/recipes/schedule-keys.ts';
import { formatDuration } from '../../core/duration.ts';
import { suggest } from '../../output/suggestion.ts';
import { encodeName, pluralize } from '../../output/text.ts';
import { emptyQueue } from '../grants.ts';
import { failuresText, type StuckItem, type StuckWork } from '../stuck.ts';
import { shownKey } from '../work-sets.ts';
import type { ClusterView } from './cluster-view.ts';
import { type Finding, type FindingItem, shortName, type Subject } from './finding.ts';
import { errorsText, listOf, quoted } from './item-lists.ts';

const DIRECTORIES = {
  schedule: 'cron/',
  queue: 'queue/',
  feed: 'feed/',
  outbox: OUTBOX_DIRECTORY,
  'partition-set': 'partitions/',
  'work-set': 'work-sets/',
} as const;
const SUBJECTS = ['lock', 'schedule', 'queue', 'feed', 'outbox', 'partition-set', 'work-set'] as const;

/** A problem, with its object's name in full and shortened, and with its age as text. */
type Facts = StuckWork & Readonly<Record<'short' | 'age', string>>;

interface Kind {
  /** Default: the member names the kind of object. */
  readonly subject?: (typeof SUBJECTS)[number];
  /** Default: `warning`. */
  readonly level?: Finding['level'];
  readonly describe: (facts: Facts) => Pick<Finding, 'headline' | 'what' | 'effect' | 'advice'>;
}

const KINDS: Readonly<Record<string, Kind>> = {
  'schedule-failing': {
    subject: 'schedule',
    describe: ({ name, short, count, client, error }) => ({
      // The count ends at the start of the schedule's history.
      headline: `schedule ${short} failed ${count}+ times in a row`,
      what: `the last ${count} runs of the schedule ${name} failed, most recently${client && ` on ${client}`}: ${error || 'the run was lost'}`,
      effect: 'the job is not being done',
      advice: `${suggest('cron history', [name])} shows the error of each run`,
    }),
  },
  'schedule-overdue': {
    subject: 'schedule',
    describe: ({ name, short, age }) => ({
      headline: `schedule ${short} is overdue`,
      what: `no instance has started the schedule ${name}, whose next run has been due for ${age}`,
      effect: 'the job is not being done',
      advice: `start an instance, or check the log of a running one: an alarm pauses schedules. If the schedule is no longer used: ${suggest('cron rm', [name])}`,
    }),
  },
  'schedule-pinned': {
    subject: 'schedule',
    // The schedule still runs, and an instance of 0.11.0 may have the version.
    level: 'hint',
    describe: ({ name, short, age, error }) => ({
      headline: `schedule ${short} follows an unused version`,
      what: `no instance has confirmed the options of the schedule ${name} for ${age}: ${error}`,
      effect: 'the instances follow the stored timing and options instead of their own',
      advice: `raise the schedule's version to at least the stored one. Or run ${suggest('cron rm', [name])}, which deletes its history and lets the instances register again`,
    }),
  },
  'run-hung': {
    subject: 'schedule',
    describe: ({ name, short, count, client, age }) => ({
      headline: `a run of ${short} seems to hang`,
      what: `a run of the schedule ${name} has been running for ${age}${client && ` on ${client}`}`,
      effect: count === 0 ? 'the run may never end' : 'later runs are skipped or wait until it ends',
      advice: `check that process, and restart it if the job hangs; ${suggest('cron history', [name])} shows the runs. If healthy runs take this long, set the schedule's expectedDuration`,
    }),
  },
  'run-interrupted': {
    subject: 'schedule',
    // A healthy deploy causes it, so it must not fail `doctor --strict`.
    level: 'hint',
    describe: ({ name, short, count, client, error }) => ({
      headline: `a run of ${short} was interrupted`,
      what: `since its last success, the schedule ${name} has had ${pluralize(count, 'interrupted run')} that no instance has repeated, most recently${client && ` on ${client}`}: ${error || 'the run was lost'}`,
      effect:
        'the work may be incomplete until a run succeeds. A run that has used its stopSignal may also have finished',
      advice: `${suggest('cron trigger', [name])} starts a run now. To repeat interrupted runs automatically, set the schedule's retries`,
    }),
  },
  'dead-letters': {
    subject: 'queue',
    describe: ({ name, short, count, error }) => ({
      headline: `queue ${short} has ${pluralize(count, 'dead letter')}`,
      what: `the queue ${name} has ${pluralize(count, 'dead letter')}. The error of the first: ${error}`,
      effect: 'these jobs do not run again by themselves, and count against the maxDepth of the queue',
      advice: `${suggest('queues show', [name])} groups them by error. Fix the cause, then run ${suggest('queues retry', [name], { all: true })}`,
    }),
  },
  'job-hung': {
    subject: 'queue',
    // A long job can be healthy, so it must not fail `doctor --strict`.
    level: 'hint',
    describe: ({ name, short, count, client, age, items }) => ({
      headline: `a job of ${short} seems to hang`,
      what: `the job ${JSON.stringify(items[0]?.name ?? '')} of the queue ${name} has neither ended nor reported progress for ${age}${client && ` on ${client}`}${listOf('. Further such jobs: ', items.slice(1).map(quoted), count - 1)}`,
      effect: 'other jobs wait behind it',
      advice: `check that process. If the job hangs, restart the process or run ${suggest('queues release', [name, items[0]?.name ?? 'ID'])}, and set jobTimeout or progressTimeout. If it is only long, call reportProgress in it. This finding ends within two minutes of the job`,
    }),
  },
  'no-consumer': {
    subject: 'queue',
    describe: ({ name, short, count, age }) => ({
      headline: `queue ${short} has no consumer`,
      what: `the queue ${name} has no consumer for ${pluralize(count, 'job')}, the first of which has waited for ${age}`,
      effect: 'no job runs',
      advice: `start a consumer. If the queue is no longer used: ${suggest('queues remove', [name])}`,
    }),
  },
  'groups-blocked': {
    subject: 'queue',
    describe: ({ name, short, count, age, items }) => ({
      headline: `queue ${short} has ${pluralize(count, 'blocked group')}`,
      what: `failed jobs have blocked ${pluralize(count, 'group')} of the queue ${name} for ${count === 1 ? '' : 'up to '}${age}${errorsText(items.map(quoted).map(withSomeError), count)}`,
      effect:
        'the other jobs of these groups wait. A job is retried while it has attempts left, but a dead letter is not',
      advice: `${suggest('queues show', [name])} lists the blocking jobs. Fix the cause and run ${suggest('queues retry', [name, 'ID'])}, or skip a job with ${suggest('queues discard', [name, 'ID'])}. To delete all jobs of a group: ${suggest('queues cancel-group', [name, 'GROUP'])}`,
    }),
  },
  'group-backlog': {
    subject: 'queue',
    // A bulk import causes it, so it must not fail `doctor --strict`.
    level: 'hint',
    describe: ({ name, short, count, age, items }) => ({
      headline: `queue ${short} has a backlog in a group`,
      what: `${pluralize(count, 'job')} of the queue ${name} have waited in deep groups for up to ${age}${listOf('. The deepest groups: ', items.map(quoted))}`,
      effect: 'new jobs of these groups start late, and are rejected when a group reaches maxGroupDepth',
      advice: `${suggest('queues group', [name, items[0]?.name ?? 'GROUP'])} shows the job that the others wait for. A group runs one job at a time, so more consumers help only if that job waits for a consumer`,
    }),
  },
  'queue-schedules-overdue': {
    subject: 'queue',
    describe: ({ name, short, count, age, items }) => ({
      headline: `queue ${short} has ${pluralize(count, 'overdue schedule')}`,
      what: `${pluralize(count, 'schedule')} of the queue ${name} ${count === 1 ? 'has' : 'have'} been due for ${count === 1 ? '' : 'up to '}${age}${errorsText(items.map(quoted), count)}`,
      effect: 'these schedules add no job until the cause is resolved',
      advice: `${suggest('queues schedules', [name])} lists each schedule with its cause. Start a consumer, unblock the group, or make room in the queue. If a schedule is no longer used: ${suggest('queues unschedule', [name, 'ID'])}`,
    }),
  },
  'feed-stalled': {
    subject: 'feed',
    describe: ({ name, short, client, error, age }) => {
      const headline = `feed ${short} is stalled`;
      const effect =
        'the destination of the feed is out of date. Once the changes are compacted, the consumer needs a new snapshot';
      if (error !== '') {
        const what = `the feed ${name} has not advanced for ${age}, and its consumer ${client} has failed: ${error}`;
        return { headline, what, effect, advice: 'fix the cause of the error. The consumer retries by itself' };
      }
      return {
        headline,
        what: `changes have waited for the feed ${name} for ${age}: ${client ? `its consumer ${client} has not finished a batch` : 'it has no consumer'}`,
        effect,
        advice: client
          ? 'check that process, and restart it if its function hangs. If its batches are only slow, set a lower batchSize'
          : `start a consumer. If the feed is no longer used: ${suggest('feeds reset', [name])}`,
      };
    },
  },
  'outbox-held': {
    subject: 'outbox',
    describe: ({ name, short, count, client, error, age }) => ({
      headline: `outbox ${short} holds ${pluralize(count, 'row')}`,
      what: `the outbox ${name} has held rows for ${age}. Its relay${client && ` on ${client}`} cannot apply ${pluralize(count, 'row')}: ${error}`,
      effect: 'these rows do not take effect, and the later jobs of their groups wait',
      advice:
        "remove the cause, or delete the rows. The outbox's table in PostgreSQL has each row with its error. This finding also ends if no relay runs",
    }),
  },
  'partitions-unowned': {
    subject: 'partition-set',
    describe: ({ name, short, count, client, age }) => ({
      headline: `${short} has ${pluralize(count, 'unowned partition')}`,
      what: `no worker has owned ${pluralize(count, 'partition')} of ${name} for ${age}${client && `: the lease of its last worker, on ${client}, expired`}`,
      effect: 'the work of these partitions is not being done',
      advice: client
        ? 'start a worker. If the set is no longer used, this finding ends after a day'
        : `check the workers, which ${suggest('partitions show', [name])} lists. Free an orphaned partition with ${suggest('partitions release', [name, 'INDEX'])}`,
    }),
  },
  'partitions-failing': {
    subject: 'partition-set',
    describe: ({ name, short, count, client, error, age, items }) => ({
      headline: `${short} has ${pluralize(count, 'failing partition')}`,
      what: `the runs of ${pluralize(count, 'partition')} of ${name} have ended with an error for ${age}, most recently${client && ` on ${client}`} for ${error}${count > 1 ? listOf('. Failing partitions: ', items, count) : ''}`,
      effect: 'the work of these partitions is not being done',
      advice: `check the log of that client. ${suggest('partitions show', [name])} lists the owners. If the set is no longer used, this finding ends after a day`,
    }),
  },
  'items-unowned': {
    subject: 'work-set',
    describe: ({ name, short, count, client, error, age, items }) => ({
      headline: `${short} has ${count === 0 ? 'no worker' : `${pluralize(count, 'item')} without a worker`}`,
      what: `no worker has owned ${count === 0 ? 'the failing items' : pluralize(count, 'item')} of ${name} for ${age}${client && `: the lease of its last worker, on ${client}, expired`}${error && `, because ${error}`}${listOf('. Unowned items: ', items.map(quoted), count)}`,
      effect: 'the work of these items is not being done',
      advice: client
        ? 'start a worker. If the set is no longer used, delete its items, or this finding ends after a day'
        : `${error ? 'raise maxKeys or maxBytes, or delete items' : 'check the logs of the workers'}. ${suggest('work-sets show', [name])} lists the workers and the items`,
    }),
  },
  'items-failing': {
    subject: 'work-set',
    describe: ({ name, short, count, invalid = 0, age, items }) => ({
      headline: `${short} has ${failingText(count - invalid, invalid)}`,
      what: `${pluralize(count, 'item')} of ${name} ${count === 1 ? 'has' : 'have'} been failing for ${count === 1 ? '' : 'up to '}${age}${errorsText(items.map(quoted), count)}`,
      effect: 'the work of these items is not being done',
      advice: `${suggest('work-sets show', [name])} lists each item with its owner and error. Fix the cause or the item's value, or delete the key of an item that is no longer needed`,
    }),
  },
  'worker-suspect': {
    subject: 'work-set',
    describe: ({ name, short, client, age }) => ({
      headline: `a worker of ${short} loses its items`,
      what: `the items of ${name} fail on the worker ${client}, and work on the others. Its trials have failed for ${age}`,
      effect: 'the other workers do its share, and each trial interrupts one item',
      advice: `check the log of that client, and repair or restart it. ${suggest('work-sets show', [name])} lists the workers`,
    }),
  },
  'election-failing': {
    subject: 'lock',
    describe: (facts) => ({
      headline: `the leaders of ${facts.short} keep failing`,
      what: `the leaders of the election ${facts.name} keep failing: ${failuresText(facts)}`,
      effect: 'the work of the leader is not being done',
      advice: 'check the log of that client. If the election is no longer used, this finding ends after a day',
    }),
  },
  'lock-blocked': {
    subject: 'lock',
    describe: ({ name, short, count, client, token, age, owner, remainingMs }) => {
      const force = suggest('locks force', [name], { token: `${token}` });
      const holder = owner === undefined ? `holder ${client}` : `owner ${JSON.stringify(owner)}`;
      return {
        headline: `requests for ${short} keep timing out`,
        what: `${pluralize(count, 'request')} for the lock ${name} timed out within ${age}, all behind its ${holder}`,
        effect: 'the work of these requests is not being done',
        advice:
          remainingMs === undefined
            ? `first check in the log of that process whether its callback still makes progress. If it does, the holder is healthy, and only works for longer than the requests wait. If it hangs, restart it or run ${force}. The option progressTimeout ends such a hold by itself`
            : `the lock expires in ${formatDuration(remainingMs)}, unless its owner extends it. Restarting a process does not end it. If the work of that owner has ended, run ${force}`,
      };
    },
  },
  'work-stalled': {
    describe: ({ name, short, count, client, age, items, subject }) => ({
      headline: `a callback of ${short} has stalled`,
      what: `${pluralize(count, 'callback')} of ${name} stalled in the last ${age}, most recently${client && ` on ${client}`}${subject === 'work-set' ? listOf('. Stalled items: ', items.map(quoted)) : listOf('. Stalled partitions: ', items)}`,
      effect: 'the client has aborted the callback, which may still be running',
      advice: `${
        subject === 'work-set'
          ? 'find out what the callback waited for. The item runs again by itself. If the callback is only slow, raise progressTimeout'
          : 'find out what the callback waited for, and restart that process if it still hangs. If the callback is only slow, raise progressTimeout or jobTimeout'
      }. This finding ends ten minutes after the last stall`,
    }),
  },
};

export function workFindings({ stuck }: ClusterView): readonly Finding[] {
  if (stuck === undefined) return [];
  return [...stuck.work.flatMap(findingOf), ...(stuck.gap === undefined ? [] : [incomplete(stuck.gap)])];
}

/** Returns nothing for a code of a later release. */
function findingOf(work: StuckWork): readonly Finding[] {
  const { code, ageMs } = work;
  const kind = KINDS[code];
  const subjectKind = kind?.subject ?? SUBJECTS.find((known) => known === work.subject);
  if (kind === undefined || subjectKind === undefined) return [];
  const name = nameOf(subjectKind, work);
  const subject: Subject = { kind: subjectKind, name: subjectKind === 'lock' ? encodeName(work.fullName) : name };
  const items = work.items.map((item) => ({ ...item, name: itemNameOf(subjectKind, item) }));
  const facts = { ...work, items, name, short: shortName(name), age: formatDuration(ageMs) };
  return [
    {
      level: kind.level ?? 'warning',
      code,
      ...kind.describe(facts),
      subjects: [subject],
      ...(items.length > 0 && { items }),
    },
  ];
}

/** Returns the name that the commands of quoratectl take. */
function nameOf(kind: (typeof SUBJECTS)[number], { namespace, name, fullName }: StuckWork): string {
  if (kind === 'lock') return emptyQueue(fullName).name;
  const own = kind === 'schedule' ? unescapeScheduleName(name) : name;
  return namespace === '' ? own : namespace + DIRECTORIES[kind] + own;
}

function itemNameOf(kind: (typeof SUBJECTS)[number], { name }: StuckItem): string {
  if (kind === 'work-set') return shownKey({ id: name });
  return kind === 'queue' ? groupOfId(name) : name;
}

/** A consumer of 0.11.0 drops the error of a job that it requeues. */
function withSomeError(item: FindingItem): FindingItem {
  return { ...item, error: item.error || 'see the logs of the consumers' };
}

function failingText(failing: number, invalid: number): string {
  if (invalid === 0) return pluralize(failing, 'failing item');
  return `${failing === 0 ? '' : `${failing} failing and `}${pluralize(invalid, 'invalid item')}`;
}

function incomplete(gap: string): Finding {
  return {
    level: 'hint',
    code: 'work-unchecked',
    headline: 'stuck work may be missing from the findings',
    what: `not all stuck schedules, queues, feeds and partitions may be listed: ${gap}`,
    effect: '',
    advice: 'use `quoratectl cron ls`, `queues list`, `feeds list` and `partitions list`',
  };
}
