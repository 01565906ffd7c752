/** The actions on the jobs of a work queue. An action on several jobs affects only those of its screen's revision. */
import { isQuorateError } from '../../client/index.ts';
import {
  cancelGroup,
  countJobs,
  type DeadLetterRepair,
  Failure,
  type JobInfo,
  oneLine,
  pluralize,
  queueOf,
  queues,
  REPAIRABLE,
  repairDeadLetters,
  toFailure,
  withRecipe,
} from '../../ctl/inspect/index.ts';
import type { Action } from '../protocol.ts';
import { type Act, type Request, TIMEOUT_MS } from './request.ts';
import { formatSearch } from './search.ts';

/** The most dead letters that one action retries or discards, so that it ends within the time limit of a request. */
const REPAIRS_MAX = 500;

/** The jobs that had failed at `revision`, optionally only those with one `error`. */
interface Selection {
  readonly revision: number;
  /** Undefined if it is unknown. */
  readonly count: number | undefined;
  readonly error?: string;
}

function argsOf(request: Request, more: Action['args']): Action['args'] {
  return { name: request.text('name'), namespace: request.cluster.namespace, ...more };
}

export function jobActions(
  request: Request,
  job: Pick<JobInfo, 'id' | 'state'> & Partial<Pick<JobInfo, 'blocksGroup' | 'group'>>,
): readonly Action[] {
  if (job.id === undefined) return [];
  const action = (name: string, label: string, consequence: string): Action => ({
    name,
    label,
    consequence,
    question: `${label} the job ${job.id}?`,
    args: argsOf(request, { job: job.id ?? '' }),
  });
  const ifBlocking = (effect: string): string => (job.group === undefined ? '' : ` If it blocks its group, ${effect}.`);
  const released = 'The attempt is fenced and does not count. The job returns to the front of the queue.';
  const retried = `The job goes to the end of the queue, with all its attempts restored.${ifBlocking("it runs before the group's other jobs")}`;
  const discarded = `The job and its payload are deleted.${ifBlocking('the group continues without it')}`;
  const hasFailed = job.state === 'dead' || job.blocksGroup === true;
  const isResting = job.state === 'dead' || job.state === 'delayed';
  return [
    ...(job.state === 'active' ? [action('release-job', 'Release', released)] : []),
    ...(hasFailed && isResting ? [action('retry-dead-letter', 'Retry', retried)] : []),
    ...(hasFailed ? [action('discard-dead-letter', 'Discard', discarded)] : []),
  ];
}

export function cancelGroupAction(request: Request, revision: number, group: string): Action {
  return {
    name: 'cancel-group',
    label: 'Empty group',
    args: argsOf(request, { group, revision: `${revision}` }),
    question: `Delete all jobs of the group ${oneLine(JSON.stringify(group))}?`,
    consequence:
      'The jobs and dead letters of the group are deleted, and a running attempt is fenced. Jobs that are added from now on stay.',
    typed: formatSearch(group),
  };
}

export function queueActions(
  request: Request,
  revision: number,
  dead: number,
  blockedGroups: number,
): readonly Action[] {
  if (dead > 0) return bulkActions(request, { revision, count: dead });
  return blockedGroups > 0
    ? [retryAllAction(request, 'the jobs that block a group', { revision, count: blockedGroups })]
    : [];
}

export function bulkActions(request: Request, selection: Selection): readonly Action[] {
  const { count, error } = selection;
  const letters = count === undefined ? 'the dead letters' : pluralize(count, 'dead letter');
  const which = error === undefined ? letters : `${letters} with this error`;
  return [
    retryAllAction(request, which, selection),
    {
      name: 'discard-dead-letters',
      label: 'Discard all',
      args: selectionArgs(request, selection),
      question: `Discard ${which}?`,
      consequence: `The jobs and their payloads are deleted.${limitNote(count)}`,
      typed: request.text('name'),
    },
  ];
}

function retryAllAction(request: Request, which: string, selection: Selection): Action {
  return {
    name: 'retry-dead-letters',
    label: 'Retry all',
    args: selectionArgs(request, selection),
    question: `Retry ${which}?`,
    consequence: `The jobs go to the end of the queue, with all their attempts restored. This includes failing jobs that block a group.${limitNote(selection.count)}`,
  };
}

function selectionArgs(request: Request, { revision, error }: Selection): Action['args'] {
  return argsOf(request, { revision: `${revision}`, ...(error !== undefined && { error }) });
}

function limitNote(count = Infinity): string {
  return count > REPAIRS_MAX ? ` One action handles at most ${REPAIRS_MAX}.` : '';
}

function repairOne(repair: DeadLetterRepair, outcome: string): Act {
  return (request) =>
    withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
      const id = request.required('job');
      const { count } = await repairDeadLetters(scope, name, repair, { id });
      if (count === 0) throw new Failure('notFound', `the queue has no ${REPAIRABLE[repair]} ${JSON.stringify(id)}`);
      return { done: `The job ${id} ${outcome}.` };
    });
}

function repairAll(repair: DeadLetterRepair, verb: string): Act {
  return (request) =>
    withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
      const selection = { error: request.params['error'], revision: request.number('revision'), limit: REPAIRS_MAX };
      const { count, hasMore } = await repairDeadLetters(scope, name, repair, selection);
      const rest = hasMore ? ' That is the limit of one action: repeat it for the rest.' : '';
      return { done: `${verb} ${pluralize(count, 'job')}.${rest}` };
    });
}

const releaseJob: Act = (request) =>
  withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
    const id = request.required('job');
    if (!(await (await queueOf(scope, name)).release(id)))
      throw new Failure('notFound', `the queue has no active job ${JSON.stringify(id)}`);
    return { done: `The job ${id} was released.` };
  });

const emptyGroup: Act = (request) =>
  withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
    const group = request.required('group');
    const count = await cancelGroup(scope, name, group, request.number('revision')).catch((error: unknown) => {
      throw explainLimit(request, error);
    });
    const left = countJobs(await (await queueOf(scope, name)).stats({ group }));
    const rest = left === 0 ? '' : `, and left ${pluralize(left, 'job')} in the group`;
    return {
      done: `Deleted ${pluralize(count, 'job')}${rest}.`,
      to: request.to('queue', { name: request.text('name') }),
    };
  });

/** The dialog stays open after an error, so the user can continue with the same jobs. */
function explainLimit({ overrun }: Request, error: unknown): unknown {
  if (overrun === undefined && !isQuorateError(error, 'DEADLINE_EXCEEDED')) return error;
  const limit =
    overrun === undefined ? `its limit of ${TIMEOUT_MS / 1_000} s` : 'the limit of the data that it may read';
  const message = `the action has stopped at ${limit}, and may have deleted only some jobs. Repeat it for the rest`;
  return new Failure(toFailure(error).exit, message);
}

export const QUEUE_ACTIONS: readonly (readonly [name: string, act: Act])[] = [
  ['retry-dead-letter', repairOne('retryDeadLetter', 'was returned to the queue')],
  ['discard-dead-letter', repairOne('deleteDeadLetter', 'was discarded')],
  ['retry-dead-letters', repairAll('retryDeadLetter', 'Retried')],
  ['discard-dead-letters', repairAll('deleteDeadLetter', 'Discarded')],
  ['release-job', releaseJob],
  ['cancel-group', emptyGroup],
];
