/** Checks on a real database that the loss of a lock ends its transaction. */
import type { Pool } from 'pg';
import { expect, it, vi } from 'vitest';
import { defineHolder } from '../../../../client/core/holder.ts';
import { QuorateError } from '../../../../client/index.ts';
import { fenced, type FencedTransactionOptions, type SqlPool } from '../../../../client/integrations/fence/index.ts';
import { systemClock } from '../../../../client/lib/clock.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';

/** Starts a transaction whose callback runs until `finish`, which returns its error, or 'committed'. */
export function startHolder(pool: SqlPool, name: string, token: number, options?: FencedTransactionOptions) {
  const ending = new AbortController();
  const grant = { token, assertHeld: () => ending.signal.throwIfAborted() };
  const warn = vi.fn<(message: string) => void>();
  defineHolder(grant, () => ({
    deps: { clock: systemClock, logger: { ...silentLogger, warn } },
    signals: [ending.signal],
  }));
  const entered = Promise.withResolvers<Pick<Pool, 'query'>>();
  const finished = Promise.withResolvers<string>();
  const body = (tx: Pick<Pool, 'query'>): Promise<string> => {
    entered.resolve(tx);
    return finished.promise;
  };
  const result = fenced(pool as Pool, { name, grant }, body, options).catch((error: unknown) => error);
  return {
    grant,
    entered: entered.promise,
    warns: (text: string) => expect.poll(() => warn.mock.calls.join(), { timeout: 30_000 }).toContain(text),
    lose: () => ending.abort(new QuorateError('GRANT_LOST')),
    finish: (): Promise<unknown> => {
      finished.resolve('committed');
      return result;
    },
  };
}

/** `open` returns a pool with `size` connections to a database with the tables `fences` and `registers`. */
export function testLoss(open: (size: number) => SqlPool, options?: FencedTransactionOptions): void {
  it('rolls back at the loss of the lock, and keeps the running callback from writing', async () => {
    const [pool, name] = [open(1), crypto.randomUUID()];
    const insert = `INSERT INTO registers VALUES ('${name}', 1)`;
    const old = startHolder(pool, name, 1, options);
    const tx = await old.entered;
    const running = tx.query(insert);
    old.lose();
    await running;
    const next = startHolder(pool, name, 2, options);
    const nextTx = await next.entered;
    await expect(tx.query(insert)).rejects.toMatchObject({ code: 'GRANT_LOST' });
    // The primary key would reject this row if either of the others existed.
    await nextTx.query(insert);
    expect(await old.finish()).toMatchObject({ code: 'GRANT_LOST', outcome: 'notApplied' });
    expect(await next.finish()).toBe('committed');
  });

  it('warns of a claim that a holder without evictStale blocks, and ends the claim at its own loss', async () => {
    const [pool, name] = [open(2), crypto.randomUUID()];
    const old = startHolder(pool, name, 1, { evictStale: false });
    await old.entered;
    const blocked = startHolder(pool, name, 3, options);
    await blocked.warns(name);
    blocked.lose();
    expect(await blocked.finish()).toMatchObject({ code: 'GRANT_LOST' });
    expect(await old.finish()).toBe('committed');
    expect(await startHolder(pool, name, 2).finish()).toBe('committed');
  });
}
