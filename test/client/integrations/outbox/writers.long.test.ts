import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { createClient } from '../../../../client/index.ts';
import { createOutbox, outbox, postgresOutboxSql } from '../../../../client/integrations/outbox/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { freePort } from '../../../harness/ports.ts';
import { requireDatabase } from '../fence/databases.ts';
import { openOutbox, range, usePostgres } from './fixture.ts';

describe.skipIf(!requireDatabase('postgres'))('writing to an outbox', () => {
  const port = usePostgres();

  it('rejects in SQL what the cluster would refuse', async () => {
    const { pool, count, relay, untilCount } = await openOutbox(port());
    const jobOf = (bytes: number): string => `to_json(repeat('x', ${bytes - 2}))::text`;
    const cases = {
      "quorate_add_job('', '1')": 'queue must be a text of 1 to 128 bytes without "/", not \'\'',
      "quorate_add_job('a/b', '1')": "not 'a/b'",
      "quorate_add_job(NULL, '1')": 'not NULL',
      "quorate_add_job(repeat('é', 65), '1')": '1 to 128 bytes',
      "quorate_add_job('q', NULL)": 'value must be a text, not NULL',
      "quorate_add_job('q', '{')": 'invalid input syntax for type json',
      "quorate_add_job('q', '1', job_group => '')": 'job_group must be a text of 1 to 256 bytes',
      "quorate_add_job('q', '1', job_id => '')": 'job_id must be',
      "quorate_add_job('q', '1', delay_ms => -1)": 'delay_ms must be from 0 to 315000000000, not -1',
      [`quorate_add_job('q', ${jobOf(262_138)}, 'aé')`]: 'the job has 262145 bytes, and the limit is 262144',
      "quorate_put('', '1')": 'key must be a non-empty text',
      "quorate_put('k', NULL)": 'value must be a text',
      "quorate_put('k', repeat('x', 1568768))": 'has 1568769 bytes, and the limit is 1568768',
      'quorate_delete(NULL)': 'key must be a non-empty text',
      "quorate_schedule('q', '', '{}', '1')": 'id must be',
      "quorate_schedule('q', 'id', '60000', '1')": 'timing must be a JSON object',
      "quorate_unschedule('q', NULL)": 'id must be',
    };
    for (const [call, message] of Object.entries(cases))
      await expect(pool.query(`SELECT ${call}`), call).rejects.toThrow(message);
    expect(await count()).toBe(0);
    // The cluster accepts the largest rows.
    await pool.query(`
      SELECT quorate_add_job('q', ${jobOf(262_137)}, 'aé'), quorate_put('k' || n, repeat('x', 1568766))
      FROM generate_series(0, 9) AS n`);
    relay();
    await untilCount(0);
  });

  it('checks its arguments without the cluster, and leaves the transaction usable', async () => {
    const { pool, resources, begin, count } = await openOutbox(port());
    const offline = resources.use(createClient({ endpoints: `127.0.0.1:${await freePort()}`, logger: silentLogger }));
    const queue = offline.queue('jobs', { value: z.string() });
    const tx = await begin();
    const box = outbox(tx);
    const refusals = [
      [box.add(queue, 1 as never), 'INVALID_VALUE'],
      [box.add(queue, 'x'.repeat(300_000)), 'REQUEST_TOO_LARGE'],
      [box.add(queue, '', { group: 'a\0' }), 'INVALID_ARGUMENT'],
      [box.add(queue, '', { delay: -1 }), 'INVALID_ARGUMENT'],
      [box.add(queue, '', { id: 'a', rerun: true } as never), 'INVALID_ARGUMENT'],
      [box.put('', ''), 'EMPTY_KEY'],
      [box.put('k', 'x'.repeat(2_000_000)), 'REQUEST_TOO_LARGE'],
      [box.schedule(queue, 'id', { every: 1 }, ''), 'INVALID_ARGUMENT'],
      [box.schedule(queue, 'id', { rule: '0 0 30 2 *', timezone: 'UTC' }, ''), 'INVALID_ARGUMENT'],
      [box.unschedule(queue, 'a/b'), 'INVALID_ARGUMENT'],
    ] as const;
    await Promise.all(refusals.map(([call, code]) => expect(call).rejects.toMatchObject({ code })));
    await box.add(queue, '', { delay: 1_000 });
    await box.schedule(queue, 'id', { every: 1_000 }, '');
    await tx.query('COMMIT');
    expect(await count()).toBe(2);
    expect(() => outbox(pool as never)).toThrow('no pool');
  });

  it("stores the codec's bytes, in the order of concurrent calls", async () => {
    const { client, begin, relay, untilCount, consume, untilIdle } = await openOutbox(port());
    const codec = { encode: (n: unknown) => Uint8Array.of(0, 255, Number(n)), decode: (bytes: Uint8Array) => bytes[2] };
    const slowForZero = z.number().refine(async (n) => n > 0 || (await client.kv.get('absent')) === null);
    const queue = client.queue('jobs', { value: slowForZero, codec });
    const tx = await begin();
    await Promise.all(range(3).map((n) => outbox(tx).add(queue, n, { group: 'g' })));
    await tx.query('COMMIT');
    relay();
    await untilCount(0);
    const runs = consume(queue);
    await untilIdle(queue);
    expect(runs).toEqual({ g: range(3) });
  });

  it('counts a delay from the commit', async () => {
    const { client, pool, begin, relay, untilCount } = await openOutbox(port());
    const tx = await begin();
    await tx.query(
      "SELECT quorate_add_job('jobs', '1', delay_ms => 7200000), quorate_add_job('jobs', '2', delay_ms => 9)",
    );
    const { rows } = await tx.query<{ at: string }>('SELECT clock_timestamp()::text AS at');
    await tx.query('COMMIT');
    const aged = "UPDATE quorate_outbox SET committed_at = committed_at - interval '1 hour' WHERE committed_at > $1";
    expect((await pool.query(aged, [rows[0]?.at])).rowCount).toBe(2);
    relay();
    await untilCount(0);
    expect(await client.queue('jobs').stats()).toMatchObject({ ready: 1, delayed: 1 });
    const [delayed] = (await client.kv.list({ prefix: 'queue/jobs/delayed/' })).entries;
    expect((Number(delayed?.key.split('/')[3]) - Date.now()) / 3_600_000).toBeCloseTo(1, 1);
  });

  it('never makes SERIALIZABLE transactions conflict, also beside the relay', async () => {
    const { client, newPool, begin, relay, schema, untilCount } = await openOutbox(port());
    const pool = newPool({ options: `-c search_path=${schema} -c default_transaction_isolation=serializable` });
    await pool.query('ANALYZE quorate_outbox');
    relay(client, pool);
    const write = async (writer: number): Promise<void> => {
      const tx = await begin('SELECT 1', pool);
      for (const n of range(100)) {
        await tx.query(`BEGIN; SELECT quorate_put('${writer}/${n}', ''), quorate_add_job('jobs', '1')`);
        await tx.query('COMMIT');
      }
    };
    await Promise.all(range(8).map(write));
    await untilCount(0);
    expect(await client.queue('jobs').stats()).toMatchObject({ ready: 800 });
    // Without predicate locks on the outbox, no order of these transactions can conflict.
    const tx = await begin('BEGIN', pool);
    await tx.query("SET CONSTRAINTS ALL IMMEDIATE; SELECT quorate_put('a', ''), quorate_put('b', '')");
    const locks = "SELECT relation::regclass FROM pg_locks WHERE mode = 'SIReadLock' AND pid = pg_backend_pid()";
    expect((await tx.query(locks)).rows).toEqual([]);
  });

  it('numbers the rows of a role with only INSERT, of a replication session, and beside a temporary table', async () => {
    const { pool, newPool, schema, begin, count } = await openOutbox(port());
    const admin = newPool({ user: 'postgres', options: '' });
    await admin.query(`CREATE ROLE writer; GRANT USAGE ON SCHEMA ${schema} TO writer`);
    await pool.query('GRANT INSERT ON quorate_outbox TO writer');
    const tx = await begin('BEGIN; CREATE TEMP TABLE quorate_outbox (other int)', admin);
    await tx.query(
      `SET session_replication_role = replica; SET ROLE writer; SELECT ${schema}.quorate_put('k', ''); COMMIT`,
    );
    expect(await count('seq IS NOT NULL')).toBe(1);
  });

  it('lends the privileges of its owner to no other trigger or function', async () => {
    const { pool, newPool, schema, count } = await openOutbox(port());
    await pool.query('CREATE FUNCTION nextval(text) RETURNS bigint RETURN -1');
    await pool.query("SELECT quorate_put('k', '')");
    expect.soft(await count('seq = 1')).toBe(1);
    await pool.query(`DROP FUNCTION nextval(text); GRANT USAGE ON SCHEMA ${schema} TO PUBLIC`);
    const before = (await pool.query('SELECT seq FROM quorate_outbox')).rows;
    await newPool({ user: 'postgres' }).query(`
      CREATE ROLE guest; SET ROLE guest; CREATE TEMP TABLE own (n int);
      CREATE TRIGGER number AFTER INSERT ON own FOR EACH ROW EXECUTE FUNCTION quorate_outbox_number();
      INSERT INTO own SELECT generate_series(1, 2)`);
    expect((await pool.query('SELECT seq FROM quorate_outbox')).rows).toEqual(before);
  });

  it('keeps its sequence from a migration tool that drops unknown ones', async () => {
    const { pool } = await openOutbox(port());
    await expect(pool.query('DROP SEQUENCE quorate_outbox_seq CASCADE')).rejects.toThrow('cannot drop sequence');
  });

  it('repeats its migration concurrently, without waiting for writers, and keeps that of a later release', async () => {
    const { pool, newPool, begin, count } = await openOutbox(port());
    await pool.query('CREATE SCHEMA "New; Schema"');
    const fresh = newPool({ options: '-c search_path="New;\\ Schema" -c default_transaction_isolation=serializable' });
    await Promise.all(range(4).map(() => createOutbox(fresh)));
    await fresh.query("SELECT quorate_put('k', '')");
    expect([await count('seq = 1', fresh), await count()]).toEqual([1, 0]);

    const tx = await begin("BEGIN; SELECT quorate_put('k', '')");
    await pool.query(`SET LOCAL lock_timeout = 5000; ${postgresOutboxSql}`);
    await tx.query('COMMIT');
    await pool.query(`
      COMMENT ON TABLE quorate_outbox IS 'quorate outbox 1000';
      CREATE OR REPLACE FUNCTION quorate_delete(key text) RETURNS boolean RETURN false`);
    await createOutbox(pool);
    expect((await pool.query("SELECT quorate_delete('k') AS result")).rows).toEqual([{ result: false }]);
    expect(await count()).toBe(1);
  });
});
