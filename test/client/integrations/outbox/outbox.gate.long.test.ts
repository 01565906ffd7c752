import { describe, expect, it } from 'vitest';
import { outbox } from '../../../../client/integrations/outbox/index.ts';
import { requireDatabase } from '../fence/databases.ts';
import { expectExactlyOnce } from './faults.ts';
import { openOutbox, range, usePostgres } from './fixture.ts';

describe.skipIf(!requireDatabase('postgres'))('an outbox', () => {
  const port = usePostgres();

  it('applies each kind of row, from SQL and from the SDK, unless it is rolled back', async () => {
    const { client, pool, begin, relay, untilCount, consume, untilIdle } = await openOutbox(port());
    const queue = client.queue('jobs');
    const text = '{"b": 1.50,  "a": "é\\u0000"}';
    await pool.query('SELECT quorate_put($1, $2)', ['téxt', text]);
    await pool.query(`
      SELECT quorate_add_job('jobs', '1', job_group => 'g'), quorate_put('a', ''), quorate_delete('a');
      SELECT quorate_add_job('jobs', '2', job_id => 'same'), quorate_add_job('jobs', '3', job_id => 'same');
      SELECT quorate_schedule('jobs', id, '{"rule": "0 0 1 1 *", "timezone": "UTC"}', '4', job_group => 'g')
      FROM unnest('{sql,gone}'::text[]) AS id;
      SELECT quorate_unschedule('jobs', 'gone')`);
    const tx = await begin();
    await outbox(tx).add(queue, 'undone');
    await tx.query('ROLLBACK; BEGIN; SAVEPOINT undone');
    await outbox(tx).put('undone', '');
    await tx.query('ROLLBACK TO undone');
    await outbox(tx).add(queue, 5, { group: 'g' });
    await outbox(tx).put(Uint8Array.of(0, 255), Uint8Array.of(255, 0));
    await outbox(tx).put('b', '');
    await outbox(tx).delete('b');
    for (const id of ['sdk', 'gone']) await outbox(tx).schedule(queue, id, { rule: '0 0 1 1 *', timezone: 'UTC' }, 6);
    await outbox(tx).unschedule(queue, 'gone');
    await tx.query('COMMIT');

    relay();
    await untilCount(0);
    const runs = consume(queue);
    await untilIdle(queue);
    expect(runs).toEqual({ g: [1, 5], '': [2] });
    const values = await Promise.all(
      ['téxt', 'a', 'b', 'undone'].map(async (key) => (await client.kv.get(key))?.text()),
    );
    expect(values).toEqual([text, undefined, undefined, undefined]);
    expect([...((await client.kv.get(Uint8Array.of(0, 255)))?.value ?? [])]).toEqual([255, 0]);
    expect(await Array.fromAsync(queue.schedules())).toMatchObject([
      { id: 'sdk', value: 6 },
      { id: 'sql', value: 4, group: 'g' },
    ]);
  });

  it('applies rows in the order of the commits, and does not wait for an open transaction', async () => {
    const { client, begin, relay, untilCount, consume, untilIdle } = await openOutbox(port());
    const queue = client.queue('jobs');
    const [open, second, first] = [await begin(), await begin(), await begin()];
    // This transaction draws the lowest number, and commits last.
    await open.query("SET CONSTRAINTS ALL IMMEDIATE; SELECT quorate_add_job('jobs', '4', 'g')");
    await second.query("SELECT quorate_add_job('jobs', '2', 'g')");
    await first.query("SELECT quorate_add_job('jobs', '1', 'g')");
    await second.query("SELECT quorate_add_job('jobs', '3', 'g')");
    await first.query('COMMIT');
    await second.query('COMMIT');
    relay();
    await untilCount(0);
    await open.query('COMMIT');
    await untilCount(0);
    const runs = consume(queue);
    await untilIdle(queue);
    expect(runs).toEqual({ g: [1, 2, 3, 4] });
  });

  it('holds only the full group, and keeps its order', async () => {
    const { client, pool, logs, begin, addJobs, relay, untilCount, consume, untilIdle } = await openOutbox(port());
    const queue = client.queue('jobs', { maxGroupDepth: 2 });
    const tx = await begin();
    for (const n of range(4)) await outbox(tx).add(queue, n, { group: 'full' });
    await tx.query('COMMIT');
    relay();
    await untilCount(2, 'held_by IS NOT NULL');
    // These jobs have the default limits, so the cluster would accept them.
    await addJobs('jobs', 4, 5, "CASE n WHEN 4 THEN 'full' ELSE 'free' END");
    await untilCount(0, 'held_by IS NULL');
    const held = 'queue/jobs/group/full';
    const error = 'QUEUE_FULL: the group "full" has 2 jobs, and the limit is 2';
    expect((await pool.query('SELECT held_by, error FROM quorate_outbox ORDER BY seq')).rows).toEqual(
      [error, null, null].map((text) => ({ held_by: held, error: text })),
    );
    expect(logs).toEqual([expect.stringContaining(`holds the rows of ${held}: ${error}`)]);
    const runs = consume(queue);
    await untilCount(0);
    await untilIdle(queue);
    expect(runs).toEqual({ full: range(5), free: [5] });
  });

  it('applies each row once with a lost response after commit', async () => {
    await expectExactlyOnce(await openOutbox(port()), { fault: 'lost response', when: 'after', step: 'commit' });
  });

  it('applies each row once with a rival before commit', async () => {
    await expectExactlyOnce(await openOutbox(port()), { fault: 'rival', when: 'before', step: 'commit' });
  });
});
