/** Stores the result of a `once` function whose lease an outage has ended after the function returned. */
import { cmp, type Op, type Ownership } from '../../api/txn.js';
import { isQuorateError } from '../../core/quorate-error.js';
import type { Grant } from '../locks/grant.js';
import { checkedByCluster, recordFinished } from '../runtime/finished-work.js';
import type { RecipeDeps } from '../runtime/range-mirror.js';
import { commitWithRetries, isTransient } from '../runtime/retry.js';

interface FinishedRun {
  readonly key: string;
  readonly grant: Grant;
  readonly write: Op<unknown>;
  /** The ordinary transaction, which fails when the lease ends. */
  readonly storing: Promise<unknown>;
  readonly acquire: () => Promise<Grant>;
}

/**
 * Writes under the old lock if the cluster still has it, and otherwise under a new one. A process that has taken the lock
 * meanwhile therefore finishes first, and its result stays.
 */
export async function storeThroughOutage(deps: RecipeDeps, run: FinishedRun): Promise<void> {
  const { key, grant, write, storing, acquire } = run;
  const storeUnder = (lock: Ownership): Promise<unknown> => {
    const txn = deps.txn().require(checkedByCluster(lock)).if(cmp(key).absent()).then(write);
    return commitWithRetries(deps, { retryIf: isTransient }, txn);
  };
  try {
    await recordFinished(
      grant.heldOn,
      () => storing,
      () => storeUnder(grant),
    );
  } catch (error) {
    if (!grant.heldOn.wasLostInOutage || !isQuorateError(error, 'FENCED')) throw error;
    const next = await acquire();
    try {
      await storeUnder(next);
    } finally {
      await next.leave(deps.timeoutMs);
    }
  }
}
