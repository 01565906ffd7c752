import { setTimeout as sleep } from 'node:timers/promises';
import { eq, sql } from 'drizzle-orm';
import { drizzle, type NodePgDatabase } from 'drizzle-orm/node-postgres';
import type { Pool } from 'pg';
import { type Client, type CronRun, isQuorateError, type Term } from 'quorate';
import { accounts, deposits } from './database.js';

export async function startLedger(client: Client, pool: Pool) {
  const db = drizzle(pool);

  function withClaim(fence: string, token: number, work: (tx: NodePgDatabase) => Promise<unknown>) {
    return db.transaction(async (tx) => {
      await tx.execute(sql`SELECT quorate_claim(${fence}, ${token}, 10000)`);
      await work(tx);
    });
  }

  function deposit(id: string, account: string, amount: number) {
    return client.locks.request(`account/${account}`, { timeout: 3_000 }, (lock) =>
      withClaim(lock.name, lock.token, async (tx) => {
        const added = await tx.insert(deposits).values({ id, amount, state: 'new' }).onConflictDoNothing();
        if (added.rowCount === 0) return; // an earlier attempt has committed
        const [row] = await tx.select().from(accounts).where(eq(accounts.id, account));
        if (row === undefined) return tx.insert(accounts).values({ id: account, balance: amount });
        const balance = row.balance + amount;
        return tx.update(accounts).set({ balance }).where(eq(accounts.id, account));
      }),
    );
  }

  async function settle(term: Term) {
    while (!term.stopSignal.aborted) {
      await withClaim('settle', term.token, (tx) =>
        tx.update(deposits).set({ state: 'settled' }).where(eq(deposits.state, 'new')),
      );
      await sleep(5_000, undefined, { signal: term.stopSignal }).catch(() => {});
    }
  }

  function report(run: CronRun) {
    return withClaim('report', run.token, (tx) =>
      tx.execute(sql`INSERT INTO reports SELECT ${run.scheduledAt}, sum(balance) FROM accounts ON CONFLICT DO NOTHING`),
    );
  }

  await client.cron('report', { rule: '0 3 * * *', timezone: 'UTC', retries: 5, jobTimeout: 600_000 }, report);
  const election = client.election('settle');
  election.lead(settle, { restart: true }).catch((error) => {
    if (!isQuorateError(error, 'CLOSED')) throw error;
  });
  return { deposit };
}
