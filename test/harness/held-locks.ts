/** Checks whether live clients have kept their locks through a fault. */
import type { Client, Grant } from '../../client/index.ts';

/** The keepalive interval of a lock with the default TTL, rounded up. */
export const KEEPALIVE_MS = 3_400;

export interface Holder {
  readonly client: Client;
  readonly lock: Grant;
}

/** Counts the locks that their holder reports as lost, or that the cluster no longer accepts in a transaction. */
export async function countLost(holders: readonly Holder[]): Promise<number> {
  const areLost = await Promise.all(
    holders.map(async ({ client, lock }) => {
      try {
        await client.txn().require(lock).commit({ timeout: 30_000 });
        return false;
      } catch (error) {
        // The client may come from another checkout, which has its own error class.
        if (lock.state === 'lost' || (error as { readonly code?: string }).code === 'FENCED') return true;
        throw error;
      }
    }),
  );
  return areLost.filter(Boolean).length;
}
