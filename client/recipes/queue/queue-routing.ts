/** Passes a job on from a consumer on which it has failed, whose schema rejects it, or that must not run it now. */
import { decodeConsumer, encodeJob, FIRST_AHEAD_SLOT, slotOf, type StoredJob } from '../../../common/recipes/queue.ts';
import { cmp, del, get, put } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Random } from '../../lib/random.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { Worker } from '../workers/worker.ts';
import type { QueueStore } from './queue-store.ts';

/** The consumers that could take a job. */
interface Candidates {
  readonly count: number;
  /** The key under `idle/` of the slot that has been free the longest. */
  readonly freeSlot: KeyValue | undefined;
}

const IDLE_SLOTS_READ_MAX = 256;
const DEFERRAL_STEP_MS = 1_000;
const DEFERRAL_MS_MAX = 15_000;

/** Returns how long a job waits when no suitable consumer has a free slot. Jitter keeps jobs from returning in bursts. */
export function deferralMs({ deferrals = 0 }: StoredJob, random: Random): number {
  return (
    DEFERRAL_STEP_MS + random.below(Math.min((deferrals + 1) * DEFERRAL_STEP_MS, DEFERRAL_MS_MAX - DEFERRAL_STEP_MS))
  );
}

/** Reads the consumers that are not stopping, and whose IDs are not in `excluded`. `only` is the ID of the one that counts. */
export async function findCandidates(
  worker: Worker,
  { keys, deps }: QueueStore,
  excluded: readonly string[],
  only?: string,
): Promise<Candidates> {
  const read = deps
    .txn()
    .then(get({ prefix: keys.consumers }), get({ prefix: keys.idle }, { limit: IDLE_SLOTS_READ_MAX }));
  const [consumers, idle] = (await worker.commit(read, worker.lease.signal)).results;
  const leases = new Set<string | undefined>();
  for (const kv of consumers?.entries ?? []) {
    const record = decodeConsumer(kv.text());
    const lease = kv.key.slice(keys.consumers.length);
    const id = record?.id ?? lease;
    if (record?.stopping === false && !excluded.includes(id) && id === (only ?? id)) leases.add(lease);
  }
  const isCandidate = (kv: KeyValue): boolean => leases.has(kv.lease) && slotOf(kv.text()) < FIRST_AHEAD_SLOT;
  const free = idle?.entries.filter(isCandidate).sort((a, b) => a.modRevision - b.modRevision);
  return { count: leases.size, freeSlot: free?.[0] };
}

/** Moves `job` from the slot `from` into `freeSlot`. Returns false if the job is still in `from`. */
export async function transfer(
  worker: Worker,
  { keys, deps }: QueueStore,
  job: StoredJob,
  from: KeyValue,
  freeSlot: KeyValue,
): Promise<boolean> {
  const target = keys.active + freeSlot.text();
  const txn = deps
    .txn()
    .if(cmp(from.key).modRevision.equals(from.modRevision), cmp(freeSlot.key).exists(), cmp(target).absent())
    .then(del(from.key), del(freeSlot.key), put(target, encodeJob(job)))
    // A request with an unknown outcome may have moved the job already.
    .else(get(from.key));
  const result = await commitUnlessFull(worker, txn);
  return result !== undefined && (result.ok || result.results[0]?.modRevision !== from.modRevision);
}

/** Detects a NOSPACE alarm, which refuses a transaction for a write in either branch. The write itself never runs. */
export async function isStoreFull(worker: Worker, { keys, deps }: QueueStore): Promise<boolean> {
  return (await commitUnlessFull(worker, deps.txn().else(put(`${keys.prefix}probe`, '')))) === undefined;
}

/** Commits an optional write. Returns undefined on a full store, where waiting would keep the queue from draining. */
export function commitUnlessFull<Result>(
  worker: Worker,
  txn: { commit(options: CallOptions): Promise<Result> },
): Promise<Result | undefined> {
  return worker.send(async (options) => {
    try {
      return await txn.commit(options);
    } catch (error) {
      if (isQuorateError(error, 'NO_SPACE')) return undefined;
      throw error;
    }
  }, worker.lease.signal);
}
