/** Stores the result of a `once` function whose lease an outage has ended after the function returned. */
import { cmp, get, type Ownership, put } from '../../api/txn.ts';
import type { Revision } from '../../core/ids.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Grant } from '../locks/grant.ts';
import { checkedByCluster, recordFinished } from '../supervision/finished-work.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { commitWithRetries, innerTimeoutMs, isTransient, withRetries } from '../runtime/retry.ts';

interface FinishedRun {
  readonly key: string;
  readonly grant: Grant;
  readonly result: Buffer;
  /** Counts from the return of the function, because the result may be valid only that long. */
  readonly ttl: number | undefined;
  /** The ordinary transaction, which fails when the lease ends. */
  readonly storing: Promise<unknown>;
  readonly acquire: (timeout: number) => Promise<Grant>;
}

const PROGRESS_MS = 100;

/** Writes under the old lock if the cluster still has it, and otherwise under a new one, unless another run has followed. */
export async function storeThroughOutage(deps: RecipeDeps, run: FinishedRun): Promise<void> {
  const { key, grant, result, ttl, storing, acquire } = run;
  const expiresAt = deps.clock.now() + (ttl ?? Infinity);
  const storeUnder = (lock: Ownership): Promise<void> =>
    withRetries(deps, { retryIf: isTransient }, async ({ timeout = Infinity }) => {
      const leftMs = Math.floor(expiresAt - deps.clock.now());
      if (leftMs <= 0) return;
      const write = put(key, result, { ttl: ttl && leftMs });
      const txn = deps.txn().require(checkedByCluster(lock)).if(cmp(key).absent()).then(write);
      await txn.commit({ timeout: Math.min(timeout, leftMs) });
    });
  try {
    await recordFinished(
      grant.heldOn,
      () => storing,
      () => storeUnder(grant),
    );
  } catch (error) {
    if (!grant.heldOn.wasLostInOutage || !isQuorateError(error, 'FENCED')) throw error;
    // A waiting call of this client passes the lock on at once. Any other holder has taken the work.
    const next = await acquire(innerTimeoutMs(deps));
    try {
      if (await isUnwritten(deps, run, next.signal)) await storeUnder(next);
    } finally {
      await next.leave(deps.timeoutMs);
    }
  }
}

/** Returns whether the uncompacted history has no result since the run's lease began, not even a deleted one. */
async function isUnwritten(deps: RecipeDeps, { key, grant }: FinishedRun, signal: AbortSignal): Promise<boolean> {
  const { revision } = await commitWithRetries(deps, { signal }, deps.txn().then(get(key)));
  if (revision <= grant.heldOn.revision) return true;
  const watch = deps.watch(key, { from: (grant.heldOn.revision + 1) as Revision, signal });
  const poll = (): void => {
    watch.requestProgress();
    timer = deps.clock.setTimer(poll, PROGRESS_MS);
  };
  let timer = deps.clock.setTimer(poll, PROGRESS_MS);
  try {
    for await (const batch of watch) {
      if (batch.kind === 'events' && batch.events.some(({ kind }) => kind === 'put')) return false;
      if (batch.revision >= revision) return true;
    }
    return false;
  } finally {
    timer.cancel();
  }
}
