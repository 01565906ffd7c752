import { setTimeout as sleep } from 'node:timers/promises';
import type { Pool, PoolClient } from 'pg';
import { type Client, isQuorateError, reportProgress, type Term } from 'quorate';
import { withClaim } from './database.ts';

export type Payout = { id: string; seller: string; amount: number };
export type Transfer = (payout: Payout, signal: AbortSignal) => Promise<void>;

const LOCK = { releaseOnDisconnect: true, progressTimeout: 15_000, timeout: 3_000 };
const TERM = { releaseOnDisconnect: true, progressTimeout: 60_000, restart: true }; // outlasts a hung payout
const DUE = 'SELECT seller FROM accounts WHERE balance >= 100 UNION SELECT seller FROM payouts WHERE NOT paid';

/** Returns the payout that an earlier holder has left open, or else opens one for the whole balance. */
async function openPayout(tx: PoolClient, seller: string): Promise<Payout | undefined> {
  await tx.query(
    `INSERT INTO payouts (seller, amount) SELECT seller, balance FROM accounts
     WHERE seller = $1 AND balance > 0 ON CONFLICT DO NOTHING`,
    [seller],
  );
  const open = await tx.query('SELECT id, seller, amount FROM payouts WHERE seller = $1 AND NOT paid', [seller]);
  return open.rows[0];
}

async function bookPayout(tx: PoolClient, { id, seller, amount }: Payout): Promise<void> {
  await tx.query('UPDATE payouts SET paid = true WHERE id = $1', [id]);
  await tx.query('UPDATE accounts SET balance = balance - $2 WHERE seller = $1', [seller, amount]);
}

export function startPayouts(client: Client, pool: Pool, transfer: Transfer) {
  function payOut(seller: string): Promise<void> {
    return client.locks.request(`seller/${seller}`, LOCK, async (lock) => {
      const payout = await withClaim(pool, lock, (tx) => openPayout(tx, seller));
      if (payout === undefined) return;
      await transfer(payout, lock.signal); // slow, but holds no database connection
      await withClaim(pool, lock, (tx) => bookPayout(tx, payout));
    });
  }

  async function payDueSellers(term: Term): Promise<void> {
    while (!term.stopSignal.aborted) {
      const due = await pool.query(DUE);
      for (const { seller } of due.rows) {
        if (term.stopSignal.aborted) return;
        await payOut(seller).catch((error) => console.error(`the payout to ${seller} failed: ${error}`));
        reportProgress(term);
      }
      reportProgress(term); // an idle leader is healthy too
      await sleep(1_000);
    }
  }

  const election = client.election('payouts');
  election.lead(payDueSellers, TERM).catch((error) => {
    const isShutdown = isQuorateError(error, 'CLOSED') || isQuorateError(error, 'TERM_OVERRUN');
    if (!isShutdown) throw error;
  });
  return { payOut };
}
