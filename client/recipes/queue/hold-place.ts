/** Starts the holds of common/recipes/queue-holds.ts, for `cancel` and `release`. */
import {
  decodeHold,
  encodeHold,
  heldKeyOf,
  heldTokenOf,
  HOLD_MS_MAX,
  stubOf,
} from '../../../common/recipes/queue-holds.ts';
import { decodeConsumer, encodeJob, type StoredJob } from '../../../common/recipes/queue.ts';
import { cmp, type Condition, del, get, type Op, put } from '../../api/txn.ts';
import type { TimeLeft } from '../../calls/waiting.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { withRetries } from '../runtime/retry.ts';
import type { QueueStore } from './queue-store.ts';

/** The operations that take a job from its slot and keep its place, and the conditions under which they are right. */
export interface Hold {
  readonly ops: readonly Op<unknown>[];
  readonly conditions: readonly Condition[];
}

/** Returns undefined if the job's function cannot be running, no other job waits for its place, or a consumer runs 0.11.0. */
export async function holdPlace(
  store: QueueStore,
  cause: 'canceled' | 'released',
  job: StoredJob,
  { key, value, modRevision }: KeyValue,
  left: TimeLeft,
): Promise<Hold | undefined> {
  const { deps, keys } = store;
  if (!key.startsWith(keys.active) || job.error !== undefined) return undefined;
  if (job.groupId === undefined && (await deps.kv.get(keys.limit, left())) === null) return undefined;
  // A released job that is canceled keeps its hold and its deadline.
  const releasedToken = heldTokenOf(key);
  const heldKey = releasedToken === undefined ? heldKeyOf(key, modRevision) : key;
  const holdKey = keys.holds + heldKey.slice(keys.active.length);
  const read = deps.txn().then(get({ prefix: keys.consumers }), get(holdKey));
  const [{ entries: consumers } = { entries: [] }, earlier = null] = (await read.commit(left())).results;
  const owner = consumers.find((kv) => kv.key === store.consumerOf(key));
  if (owner?.lease === undefined || consumers.some(isOfFormerRelease)) return undefined;
  if (!store.hasFreshTime) await withRetries(deps, left(), store.fetchTime);
  const until = earlier === null ? store.now() + HOLD_MS_MAX : decodeHold(earlier.text()).until;
  const isCanceled = cause === 'canceled';
  const ops = [
    ...(heldKey === key ? [] : [del(key)]),
    isCanceled
      ? put(heldKey, encodeJob(stubOf(job, releasedToken ?? modRevision)), { lease: owner.lease })
      : put(heldKey, value),
    put(holdKey, encodeHold({ until, groupId: isCanceled ? job.groupId : undefined })),
  ];
  return { ops, conditions: [cmp(owner.key).exists()] };
}

/** A consumer of 0.11.0 ends no hold. Its record lacks `globalConcurrency`. */
function isOfFormerRelease(kv: KeyValue): boolean {
  const record = decodeConsumer(kv.text());
  return record !== undefined && record.globalConcurrency === undefined;
}
