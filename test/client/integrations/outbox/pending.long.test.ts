import { describe, expect, it } from 'vitest';
import { bind } from '../../../../client/integrations/outbox/binding.ts';
import { transactOn } from '../../../../client/integrations/outbox/database.ts';
import { rowOf } from '../../../../client/integrations/outbox/row.ts';
import { OutboxTable, PAGE_MAX } from '../../../../client/integrations/outbox/table.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { requireDatabase } from '../fence/databases.ts';
import { type Fixture, openOutbox, range, usePostgres } from './fixture.ts';

const PUT = "SELECT quorate_put('k', '')";
const NUMBERED_PUT = `SET CONSTRAINTS ALL IMMEDIATE; ${PUT}`;

/** Runs the relay's statements one by one, in one session. */
async function openTable({ client, newPool }: Fixture) {
  const pool = newPool({ max: 1 });
  const transact = transactOn(pool, client.clock, new AbortController().signal);
  const table = new OutboxTable(transact, await bind(transact, Buffer.alloc(0)), 'e0');
  await table.takeOver([]);
  return {
    table,
    /** Reads and deletes a page, and returns its numbers. */
    poll: async (): Promise<number[]> => {
      const rows = (await table.readPending()).page.map((fields) => rowOf(fields, '', 0));
      if (rows.length > 0) await table.delete(rows);
      return rows.map(({ seq }) => Number(seq));
    },
    countIndexReads: async (): Promise<number> => {
      await pool.query('SELECT pg_stat_force_next_flush()');
      const reads = "SELECT pg_stat_get_tuples_returned('quorate_outbox_pending'::regclass)::int AS reads";
      return Number((await pool.query<{ reads: number }>(reads)).rows[0]?.reads);
    },
  };
}

describe.skipIf(!requireDatabase('postgres'))('the pending rows of an outbox', () => {
  const port = usePostgres();

  it.for([
    { holder: 'a read-only snapshot', statement: 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1', late: [] },
    { holder: 'an open writer', statement: `BEGIN; ${PUT}`, late: [3_051] },
    { holder: 'an open writer with a number', statement: `BEGIN; ${NUMBERED_PUT}`, late: [1] },
  ])('are found without passing the deleted rows that $holder keeps', async ({ statement, late }) => {
    const fixture = await openOutbox(port());
    const { poll, countIndexReads } = await openTable(fixture);
    const open = await fixture.begin(statement);
    await fixture.addJobs('jobs', 1, 3_000);
    while ((await poll()).length > 0);
    const before = await countIndexReads();
    for (const _ of range(50)) {
      await fixture.pool.query(PUT);
      expect([(await poll()).length, (await poll()).length]).toEqual([1, 0]);
    }
    expect((await countIndexReads()) - before).toBeLessThan(3_000);
    await open.query('COMMIT');
    expect(await poll()).toEqual(late);
  });

  it.for(range(4, 1))('are those of a full scan, however transactions interleave (seed %i)', async (seed) => {
    const fixture = await openOutbox(port());
    const { poll } = await openTable(fixture);
    const random = seededRandom(seed);
    const writers = await Promise.all(range(4).map(() => fixture.begin()));
    const steps = [PUT, NUMBERED_PUT, `SAVEPOINT s; ${NUMBERED_PUT}`, 'COMMIT; BEGIN', 'COMMIT; BEGIN', 'ABORT; BEGIN'];
    const lowest = `SELECT seq::int FROM quorate_outbox ORDER BY seq LIMIT ${PAGE_MAX.rows}`;
    for (const _ of range(300)) {
      for (const _ of range(random.below(5))) {
        const isBulk = random.below(100) === 0;
        const step = isBulk ? `${PUT} FROM generate_series(1, 1500)` : steps[random.below(steps.length)];
        await writers[random.below(writers.length)]?.query(String(step));
      }
      const { rows } = await fixture.pool.query<{ seq: number }>(lowest);
      expect(await poll()).toEqual(rows.map(({ seq }) => seq));
    }
  });

  it('are found at once after a restart of the sequence', async () => {
    const fixture = await openOutbox(port());
    const { poll } = await openTable(fixture);
    await fixture.addJobs('jobs', 1, 3);
    expect([await poll(), await poll(), await poll()]).toEqual([[1, 2, 3], [], []]);
    await fixture.pool.query('TRUNCATE quorate_outbox, quorate_outbox_holds RESTART IDENTITY');
    for (const seq of [1, 2, 3, 4]) {
      await fixture.pool.query(PUT);
      expect([await poll(), await poll()]).toEqual([[seq], []]);
    }
  });

  it('are found after a sweep has reached its deadline', async () => {
    const fixture = await openOutbox(port());
    const { table, poll } = await openTable(fixture);
    const locking = await fixture.begin('BEGIN; LOCK TABLE quorate_outbox');
    await table.sweep();
    await locking.query(`${PUT}; COMMIT`);
    expect(await poll()).toEqual([1]);
  });

  it('are relayed after a script has set the sequence back', async () => {
    const { pool, addJobs, relay, untilCount } = await openOutbox(port());
    relay();
    for (const _ of range(3)) {
      await addJobs('jobs', 1, 10);
      await untilCount(0);
    }
    await pool.query(`SELECT setval('quorate_outbox_seq', 1); ${PUT}`);
    await untilCount(0);
  });
});
