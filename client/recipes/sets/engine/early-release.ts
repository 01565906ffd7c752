/** Releases the items of a stopping worker as their callbacks return, so that a slow callback holds up only its own item. */
import { del } from '../../../api/txn.ts';
import { ChangeSignal } from '../../../calls/change-signal.ts';
import { pause } from '../../../calls/waiting.ts';
import { BATCH_OPS, type Worker } from '../../workers/worker.ts';
import type { ItemRun } from './item-run.ts';
import { ownerKey, workerKey } from './set-keys.ts';
import { isStillOwned } from './set-writer.ts';

/** If all callbacks return within this time, the revocation of the lease releases their items in one write. */
const TOGETHER_MS = 250;

/** Runs until `signal` aborts or a write fails, and then rejects. The revocation of the lease releases the remaining items. */
export async function releaseEarly(
  worker: Worker,
  prefix: string,
  runs: readonly ItemRun[],
  signal: AbortSignal,
): Promise<never> {
  const { deps, lease } = worker;
  const changes = new ChangeSignal(deps.clock);
  const returned: ItemRun[] = [];
  for (const run of runs) {
    const add = (): void => {
      returned.push(run);
      changes.notify();
    };
    run.running.then(add, add);
  }
  // Each item has its own transaction, because an operator may have released one.
  const release = (run: ItemRun): Promise<unknown> => {
    run.end('the worker has stopped');
    const txn = deps.txn().if(isStillOwned(prefix, run));
    return worker.commit(txn.then(del(ownerKey(prefix, run.id))), signal);
  };

  await pause(deps.clock, TOGETHER_MS, signal);
  // The other workers must not count on this one for the free items.
  await worker.commit(deps.txn().then(del(workerKey(prefix, lease.id))), signal);
  for (;;) {
    signal.throwIfAborted();
    if (returned.length === 0) await changes.after(changes.count, Infinity, signal);
    else await Promise.all(returned.splice(0, BATCH_OPS).map(release));
  }
}
