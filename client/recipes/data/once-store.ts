/** Stores the result of a `once` function whose lease an outage has ended after the function returned. */
import { Event_EventType } from '../../../proto/gen/etcd/mvcc.ts';
import { KeyspaceDefinition } from '../../../proto/gen/quorate/v1/keyspace.ts';
import type { AdminRpc } from '../../admin/rpc.ts';
import { cmp, type Ownership, put } from '../../api/txn.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Grant } from '../locks/grant.ts';
import { checkedByCluster, recordFinished } from '../supervision/finished-work.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { innerTimeoutMs, isTransient, withRetries } from '../runtime/retry.ts';

/** What a request for the history of the result's key needs. `storedKey` includes the client's namespace. */
export interface KeyHistory {
  readonly rpc: AdminRpc;
  readonly storedKey: Buffer;
}

interface FinishedRun {
  readonly key: string;
  readonly grant: Grant;
  readonly result: Buffer;
  /** Counts from the return of the function, because the result may be valid only that long. */
  readonly ttl: number | undefined;
  /** The ordinary transaction, which fails when the lease ends. */
  readonly storing: Promise<unknown>;
  readonly acquire: (timeout: number) => Promise<Grant>;
  readonly history: KeyHistory;
}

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
async function isUnwritten(deps: RecipeDeps, { grant, history }: FinishedRun, signal: AbortSignal): Promise<boolean> {
  // Two changes contain the newest put, because a key cannot be deleted twice in a row.
  const request = { key: history.storedKey, limit: 2 };
  const { response } = await withRetries(deps, { signal, retryIf: isTransient }, (attempt) =>
    history.rpc.read(KeyspaceDefinition, 'history', request, attempt),
  );
  const newestPut = response.events.find(({ type }) => type === Event_EventType.PUT);
  return Number(newestPut?.kv?.modRevision ?? 0) <= grant.heldOn.revision;
}
