/** The API of the web console. A member loads it on the first request, and passes each request with the user's access. */
import { type ErrorCode, QuorateError } from '../../client/index.ts';
import { type Exit, Failure, toFailure, formatBytes, jsonText } from '../../ctl/inspect/index.ts';
import type { ConsoleAccess, ConsoleApi, ConsoleReply } from '../../server/http/console/console-port.ts';
import type { ActionReply, Session, Text, ViewReply } from '../protocol.ts';
import { code, printable } from './blocks.ts';
import { client, clients } from './clients.ts';
import { events } from './events.ts';
import { prefixOf } from './key-routes.ts';
import { deleteKey, editKey, key, keys, restoreKey } from './keys.ts';
import { lease, leases, revokeLease } from './leases.ts';
import { forceRelease, lock, locks } from './locks.ts';
import { members, removeMember, transferLeadership } from './members.ts';
import { overview } from './overview.ts';
import { type Target, withAllowedActions, withPermissionHint } from './permissions.ts';
import { QUEUE_ACTIONS } from './queue-actions.ts';
import { QUEUE_SCHEDULE_ACTIONS } from './queue-schedules.ts';
import { queue } from './queues.ts';
import { type Act, Conflict, type Params, parseParams, Request, type View } from './request.ts';
import { removeSchedule, runSchedule, schedule, schedules } from './schedules.ts';
import { feed, feeds, partitions, partitionSet, queues, service, services } from './work.ts';
import { workSet, workSets } from './work-sets.ts';

/** The screens that omit what the user may not read. */
const LISTS = { locks, schedules, services, partitions, 'work-sets': workSets, queues, feeds, leases, events };
const VIEWS = new Map<string, View>([
  ...Object.entries(LISTS).map(([name, list]) => [name, withPermissionHint(list)] as const),
  ['keys', withPermissionHint(keys, prefixOf)],
  ...Object.entries({ overview, members, lock, key, schedule, service, queue, feed, lease, clients, client }),
  ['partition-set', partitionSet],
  ['work-set', workSet],
]);
const ACTIONS = new Map<string, readonly [Act, Target]>([
  ['transfer-leadership', [transferLeadership, 'cluster']],
  ['remove-member', [removeMember, 'cluster']],
  ['force-release', [forceRelease, 'cluster']],
  ['edit-key', [editKey, 'key']],
  ['restore-key', [restoreKey, 'key']],
  ['delete-key', [deleteKey, 'key']],
  ['run-schedule', [runSchedule, 'cron/']],
  ['remove-schedule', [removeSchedule, 'cron/']],
  ...[...QUEUE_ACTIONS, ...QUEUE_SCHEDULE_ACTIONS].map(([name, run]) => [name, [run, 'queue/']] as const),
  ['revoke-lease', [revokeLease, 'lease']],
]);
const STATUSES: Readonly<Partial<Record<Exit, number>>> = {
  usage: 400,
  denied: 403,
  notFound: 404,
  conditionFalse: 409,
  unavailable: 503,
  unknownOutcome: 504,
};
/** The status of a request that the cluster rejected for another reason. */
const REJECTED = 422;
/** The parameters that the audit log records. The new value of a key may be a secret, so it is not among them. */
const TARGET_PARAMS = [
  'key',
  'name',
  'namespace',
  'member',
  'lease',
  'job',
  'schedule',
  'group',
  'error',
  'token',
  'revision',
  'source',
];
const NAMESPACED = ['schedules', 'services', 'partitions', 'work-sets', 'queues', 'feeds'];

export const view: ConsoleApi['view'] = async (name, params, access) => {
  const { member, cluster, user, login, hasLeader, readOnlyReason } = access;
  const session = (): Session => ({
    member,
    cluster,
    user,
    login,
    hasLeader,
    readOnlyReason,
    counts: access.counts(),
    now: Date.now(),
  });
  try {
    if (name === '') return jsonReply(200, { session: session() });
    const screen = await perform(VIEWS.get(name), 'view', name, parseParams(params), access);
    return jsonReply(200, {
      session: session(),
      screen: withAllowedActions(screen, access, (one) => ACTIONS.get(one)?.[1]),
    });
  } catch (error) {
    const { exit, message } = consoleFailure(error);
    const suggestions = exit === 'denied' ? suggestionsFor(name, access) : [];
    return jsonReply(STATUSES[exit] ?? REJECTED, { session: session(), error: message, suggestions });
  }
};

export const act: ConsoleApi['act'] = async (name, body, access) => {
  let params: Params = {};
  const audit = (outcome: string): void => {
    const target = Object.fromEntries(
      TARGET_PARAMS.flatMap((param) => (params[param] ? [[param, params[param]]] : [])),
    );
    access.audit(name, jsonText(target), printable(outcome));
  };
  try {
    params = parseParams(body);
    const refusal = access.readOnlyReason ?? (access.hasLeader ? undefined : 'Actions need a leader.');
    if (refusal !== undefined) throw new Failure('denied', refusal);
    const result = await perform(ACTIONS.get(name)?.[0], 'action', name, params, access);
    audit('done');
    return jsonReply(200, result);
  } catch (error) {
    const { exit, message } = consoleFailure(error);
    audit(message);
    return jsonReply(STATUSES[exit] ?? REJECTED, {
      error: message,
      ...(error instanceof Conflict && { retry: error.retry }),
    });
  }
};

async function perform<Result>(
  handler: ((request: Request) => Promise<Result>) | undefined,
  ...[kind, name, params, access]: ConstructorParameters<typeof Request>
): Promise<Result> {
  if (handler === undefined) throw new Failure('notFound', `there is no ${kind} ${JSON.stringify(name)}`);
  const request = new Request(kind, name, params, access);
  try {
    return await handler(request);
  } catch (error) {
    // The error of an action is kept, because it says whether the change may have been applied.
    throw (kind === 'view' && request.overrun) || error;
  } finally {
    await request.close();
  }
}

function jsonReply(status: number, body: ViewReply | ActionReply): ConsoleReply {
  return { status, body: printable(body) };
}

/** The member's own errors have the same codes as the SDK's, but no outcome. */
function consoleFailure(error: unknown): Failure {
  if (!(error instanceof Error) || error.name !== 'QuorateError' || 'outcome' in error) return toFailure(error);
  const { code: errorCode, detail } = error as Error & { readonly code: ErrorCode; readonly detail: string };
  return toFailure(new QuorateError(errorCode, { detail }));
}

/** Links to the prefixes that the user may read, for a screen that was denied because it covers more. */
function suggestionsFor(screen: string, { readable }: ConsoleAccess): readonly Text[] {
  if (screen === 'keys' || screen === 'key') return [{ text: 'All keys that you may read', to: { screen: 'keys' } }];
  return readable.flatMap((first) => {
    const bytes = Buffer.from(first, 'latin1');
    return NAMESPACED.includes(screen) ? [code(bytes, { screen, namespace: formatBytes(bytes) })] : [];
  });
}
