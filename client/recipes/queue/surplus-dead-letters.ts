/** Drops the oldest dead letters of a due schedule, so that its failed jobs can fill neither the queue nor its group. */
import { SCHEDULE_DEAD_LETTERS_MAX } from '../../../common/recipes/queue-schedules.ts';
import { decodeJob } from '../../../common/recipes/queue.ts';
import { addition, cmp, del, get } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { isUnchanged } from './queue-jobs.ts';
import type { QueueStore } from './queue-store.ts';
import type { ScheduleState } from './schedule-state.ts';

/** The most dead letters that one call inspects. `trigger` can create any number of them. */
const INSPECTED_MAX = 32;

/** Returns whether it has dropped any, so that `state` is outdated. The call can be repeated. */
export async function dropSurplus(store: QueueStore, state: ScheduleState, options: CallOptions): Promise<boolean> {
  if (state.deadLetters === 0) return false;
  // The due job can become the next dead letter.
  const keep = (await lacksRoom(store, state, options)) ? 0 : SCHEDULE_DEAD_LETTERS_MAX - 1;
  if (state.deadLetters <= keep) return false;
  const { deps, keys, prefix } = store;
  const letters = { prefix: keys.dead + state.jobStart };
  // The keys sort by due time.
  const { entries, count } = await deps.kv.list(letters, { ...options, keysOnly: true, limit: INSPECTED_MAX });
  let dropped = 0;
  for (const { keyBytes } of entries) {
    if (count - dropped <= keep) break;
    const kv = await deps.kv.get(keyBytes, options);
    if (kv === null) return true;
    const { groupId, error } = decodeJob(kv);
    const place = kv.key.slice(prefix.length);
    const blocksGroup = groupId !== undefined && (await deps.kv.get(keys.heads + groupId, options))?.text() === place;
    if (blocksGroup) continue;
    const [, id] = place.split('/');
    const marks = groupId === undefined ? [] : [del(`${keys.aside}${groupId}/${place}`)];
    const txn = deps
      .txn()
      .if(isUnchanged(kv), cmp(letters).count.greaterThan(keep))
      .then(del(keyBytes), del(keys.ids + id), ...marks, addition(keys.depth, -1, { min: 0 }, true));
    const log = (verb: string): void =>
      deps.logger.warn(`${store.label} ${verb} the dead letter ${JSON.stringify(id)} of a due schedule: ${error}`);
    const { ok } = await txn.commit(options).catch((failure: unknown) => {
      if (isQuorateError(failure) && failure.outcome !== 'notApplied') log('may have dropped');
      throw failure;
    });
    if (!ok) return true;
    log('has dropped');
    dropped += 1;
  }
  return dropped > 0;
}

/** Whether the queue is more than half full, or the schedule's group is full. Dead letters count toward both limits. */
async function lacksRoom(
  { deps, keys }: QueueStore,
  { queueDepth, schedule: { groupId, maxDepth, maxGroupDepth } }: ScheduleState,
  options: CallOptions,
): Promise<boolean> {
  if (2 * queueDepth > maxDepth) return true;
  if (groupId === undefined || queueDepth < maxGroupDepth) return false;
  const counts = [keys.waiting, keys.aside].map((part) => get({ prefix: `${part}${groupId}/` }, { countOnly: true }));
  const read = deps.txn().then(get(keys.heads + groupId), ...counts);
  const [head, ...others] = (await read.commit(options)).results;
  return others.reduce((depth, { count }) => depth + count, head ? 1 : 0) >= maxGroupDepth;
}
