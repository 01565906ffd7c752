/**
 * A service with three tasks, each of which can be switched to a typical mistake. All mistakes pass tests without faults.
 * shop-failover.ts finds them. The service uses ordinary timers, which the test makes virtual.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { add, type Client, cmp, isLockLost, isQuorateError, put } from 'quorate';

export const BUGS = ['unfenced-write', 'blind-retry', 'stale-leader'] as const;
export type Bug = (typeof BUGS)[number];

/** A database that can check fencing tokens. It ignores a write whose token is below the highest that it has seen. */
export interface StockDatabase {
  read(token?: number): number;
  write(stock: number, token?: number): void;
}

export interface Shop {
  readonly client: Client;
  readonly newOrderId: () => string;
  readonly stock: StockDatabase;
  /** Sends a reminder. The mail server cannot check tokens; `term` only labels the mail. */
  readonly sendReminder: (term: number) => void;
  readonly bug?: Bug | undefined;
}

export async function runShop(shop: Shop): Promise<void> {
  await Promise.all([restock(shop), takeOrders(shop), remind(shop)]);
}

/** Adds to the stock in another database, under a lock. */
async function restock({ client, stock, bug }: Shop): Promise<void> {
  for (;;) {
    try {
      await client.mutex('stock').run(async (lock) => {
        // BUG: without the token, a process that was paused overwrites the work of the next holders.
        const token = bug === 'unfenced-write' ? undefined : lock.token;
        const before = stock.read(token);
        await sleep(3_000); // stands for a call to the supplier
        stock.write(before + 1, token);
      });
    } catch (error) {
      if (!isLockLost(error)) throw error;
    }
    await sleep(2_000);
  }
}

/** Stores orders, and counts them. */
async function takeOrders({ client, newOrderId, bug }: Shop): Promise<void> {
  for (let key = `orders/${newOrderId()}`; ; await sleep(2_000)) {
    // BUG: a call that timed out may have been applied, so without the condition a retry counts the order twice.
    const conditions = bug === 'blind-retry' ? [] : [cmp(key).absent()];
    const order = client.txn().if(...conditions);
    try {
      await order.then(put(key, 'placed'), add('order-count', 1)).commit();
      key = `orders/${newOrderId()}`;
    } catch (error) {
      if (!isQuorateError(error, 'DEADLINE_EXCEEDED') && !isQuorateError(error, 'SESSION_EXPIRED')) throw error;
    }
  }
}

/** Sends reminders in batches, on the leader only. */
function remind({ client, sendReminder, bug }: Shop): Promise<void> {
  return client.election('reminders').lead(async (term) => {
    while (!term.stopSignal.aborted) {
      for (let sent = 0; sent < 4; sent += 1) {
        // BUG: with one check per batch, a former leader finishes its batch while the next leader is already sending.
        if (bug !== 'stale-leader') term.assertHeld();
        sendReminder(term.token);
        await sleep(1_000);
      }
    }
  });
}
