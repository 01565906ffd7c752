/** Gives attempts back: while somebody waits for that, and once nobody does. */
import type { Caller, CallOptions } from '../calls/caller.js';
import { QuorateError } from '../core/quorate-error.js';
import { grantRelease } from '../wire/grant-wire.js';
import type { LeaseUse } from './lease-pool.js';
import { underLease } from './under-lease.js';
import { type AskPorts, untilAnswered } from './retry.js';

export interface GiveBackPorts extends AskPorts {
  readonly caller: Caller;
}

/**
 * Asks until the cluster has said so, for as long as the lease lives; then rejects with LEASE_LOST. True: the attempt was there.
 * `to`: the attempt that is next.
 */
export function release(
  ports: GiveBackPorts,
  attempt: string,
  { lease }: LeaseUse,
  options: CallOptions = {},
  to = '',
): Promise<boolean> {
  return underLease(lease, options.signal, (signal) =>
    untilAnswered(ports, { ...options, signal, isDuty: true }, async (asking, isInDoubt) => {
      if (lease.state === 'lost') throw new QuorateError('LEASE_LOST', { detail: `lease ${lease.id} is over` });
      // What was there when it was asked for first is gone because of that.
      return (await ports.caller.call(grantRelease(attempt, to), asking)) || isInDoubt;
    }),
  );
}

/**
 * Sees to it that nothing is left of an attempt in the cluster, once nobody here wants it any more: others of this client may
 * keep its lease alive for ever, and may wait for this very attempt to go. In the order of the session a request comes after
 * the acquire, which by then was applied or never will be. Never rejects.
 */
export async function giveBack(ports: GiveBackPorts, attempt: string, use: LeaseUse): Promise<void> {
  const isGone = await release(ports, attempt, use).then(
    () => true,
    () => false,
  );
  use.end(isGone);
}
