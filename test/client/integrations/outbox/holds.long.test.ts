import { describe, expect, it } from 'vitest';
import { outbox } from '../../../../client/integrations/outbox/index.ts';
import { runCtl } from '../../../ctl/fake-host.ts';
import { requireDatabase } from '../fence/databases.ts';
import { depthOf, type Fixture, openOutbox, range, usePostgres } from './fixture.ts';

/** Waits until no row is pending, and returns the hold and the error code of each row. */
async function heldRows({ pool, untilCount }: Fixture): Promise<readonly string[]> {
  await untilCount(0, 'held_by IS NULL');
  const held = "SELECT concat_ws(' ', held_by, split_part(error, ':', 1)) AS row FROM quorate_outbox ORDER BY seq";
  return (await pool.query<{ row: string }>(held)).rows.map(({ row }) => row);
}

describe.skipIf(!requireDatabase('postgres'))('the held rows of an outbox', () => {
  const port = usePostgres();

  it('are all jobs of a full queue, which keep the order of their groups', async () => {
    const fixture = await openOutbox(port());
    const { client, pool, begin, relay, count, untilCount, consume, untilIdle } = fixture;
    const queue = client.queue('jobs', { maxDepth: 20, maxGroupDepth: 5 });
    const tx = await begin();
    const add = async (group: string, values: readonly number[]): Promise<void> => {
      for (const n of values) await outbox(tx).add(queue, n, { group });
    };
    await add('a', range(10));
    for (const n of range(30)) await outbox(tx).add(queue, n);
    await add('a', range(20, 10));
    await add('b', range(20));
    await tx.query("SELECT quorate_add_job('other', '1'), quorate_put('k', ''); COMMIT");
    relay();
    await untilCount(0, 'held_by IS NULL');
    await add('a', range(5, 30));
    await untilCount(0, 'held_by IS NULL');
    expect((await pool.query('SELECT name FROM quorate_outbox_holds ORDER BY 1')).rows).toEqual([
      { name: 'queue/jobs' },
      { name: 'queue/jobs/group/a' },
    ]);
    expect([await depthOf(client, queue), await count(), await count("queue <> 'jobs' OR queue IS NULL")]).toEqual([
      20, 65, 0,
    ]);
    const runs = consume(queue);
    await untilCount(0);
    await untilIdle(queue);
    expect(runs).toEqual({ a: range(35), b: range(20), '': range(30) });
    await expect.poll(async () => (await pool.query('TABLE quorate_outbox_holds')).rows).toEqual([]);
  });

  it('are replaced by a later row for their schedule, and are reported to doctor until then', async () => {
    const fixture = await openOutbox(port(), {});
    const { client, member, pool, schema, relay } = fixture;
    const schedule = (id: string, timing: string): string =>
      `SELECT quorate_schedule('jobs', '${id}', '${timing}', '1');`;
    const findings = async (): Promise<unknown> => {
      const { output } = await runCtl(['doctor', '-o', 'json', `--endpoints=${member.clientUrls[0]}`]);
      return (JSON.parse(output) as { findings: { code: string }[] }).findings.filter(
        ({ code }) => code === 'outbox-held',
      );
    };
    const never = '{"rule": "0 0 30 2 *", "timezone": "UTC"}';
    await pool.query(
      schedule('a', '{"evry": 1}') + schedule('a', never) + schedule('é', '{}') + schedule('c', '{"every": 1000}'),
    );
    relay();
    expect(await heldRows(fixture)).toEqual([
      'queue/jobs/schedule/a INVALID_ARGUMENT',
      'queue/jobs/schedule/%C3%A9 INVALID_ARGUMENT',
    ]);
    await expect
      .poll(findings, { interval: 500 })
      .toMatchObject([{ subjects: [{ name: `app/quorate-outbox/postgres.${schema}` }] }]);
    await pool.query(`${schedule('a', '{"every": 2000}')} SELECT quorate_unschedule('jobs', 'é')`);
    expect(await heldRows(fixture)).toEqual([]);
    expect(await Array.fromAsync(client.queue('jobs').schedules())).toMatchObject([{ every: 2_000 }, { every: 1_000 }]);
    await expect.poll(findings, { interval: 500 }).toEqual([]);
  });

  it('wait for a missing permission', async () => {
    const fixture = await openOutbox(port());
    const { client, pool, newClient, relay, untilCount } = fixture;
    const { roles, users, auth } = client.admin;
    for (const name of ['root', 'relay']) {
      await roles.add(name);
      await users.add(name, name);
      await users.grantRole(name, name);
    }
    await auth.enable();
    const root = await newClient({ auth: { user: 'root', password: 'root' } });
    const limited = await newClient({ auth: { user: 'relay', password: 'relay' } });
    const grant = (prefix: string) =>
      root.admin.roles.grantPermission('relay', 'readwrite', { prefix: `app/${prefix}` });
    await expect(relay(limited).ended).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    for (const prefix of ['quorate-outbox/', 'election/quorate-outbox/', 'open']) await grant(prefix);
    await pool.query(`
      SELECT quorate_put('secret', '1'), quorate_put('secret', '2'), quorate_put(repeat('long', 2000), '');
      SELECT quorate_add_job('jobs', '1', 'a'), quorate_add_job('jobs', '2', 'b'), quorate_put('open', '')`);
    relay(limited);
    expect(await heldRows(fixture)).toEqual([
      'key/secret PERMISSION_DENIED',
      expect.stringMatching(/^key\/(long){64}#\w{64} PERMISSION_DENIED$/),
      'queue/jobs PERMISSION_DENIED',
      'queue/jobs',
    ]);
    await grant('');
    await untilCount(0);
    expect([(await root.kv.get('secret'))?.text(), await depthOf(root, root.queue('jobs'))]).toEqual(['2', 2]);
  });

  it('continue when the refused row is deleted, under low limits of the cluster', async () => {
    const fixture = await openOutbox(port(), { 'max-txn-ops': 8, 'max-request-bytes': 8_192 });
    const { client, pool, addJobs, relay, untilCount } = fixture;
    const large = "to_json(repeat('x', 9000))::text";
    await pool.query(`SELECT quorate_add_job('jobs', ${large}, 'g'), quorate_add_job('jobs', ${large})`);
    await pool.query("INSERT INTO quorate_outbox (kind, key) VALUES ('of a later release', 'k')");
    await addJobs('jobs', 0, 1, "'g'");
    await addJobs('jobs', 0, 49);
    relay();
    expect(await heldRows(fixture)).toEqual([
      'queue/jobs/group/g REQUEST_TOO_LARGE',
      expect.stringMatching(/^row\/\w{32} REQUEST_TOO_LARGE$/),
      'key/k INVALID_ARGUMENT',
      'queue/jobs/group/g',
      'queue/jobs/group/g',
    ]);
    await pool.query('DELETE FROM quorate_outbox WHERE error IS NOT NULL');
    await untilCount(0);
    expect(await depthOf(client, client.queue('jobs'))).toBe(52);
  });

  it('include the rows for another namespace, which keep their order through a rebind', async () => {
    const fixture = await openOutbox(port());
    const { client, pool, newClient, begin, addJobs, relay, untilCount, consume } = fixture;
    const other = await newClient({ namespace: 'other/' });
    const queue = other.queue('jobs', { maxGroupDepth: 2 });
    const tx = await begin();
    for (const n of range(4)) await outbox(tx).add(queue, n, { group: 'g' });
    for (const value of [1, 2]) await outbox(tx).schedule(other.queue('reports'), 'a', { every: 60_000 }, value);
    await outbox(tx).add(client.queue('jobs'), 1, { group: 'g' });
    await tx.query('COMMIT');
    const first = relay();
    await untilCount(0, 'held_by IS NULL');
    expect(await depthOf(client, queue)).toBe(1);
    await first.stop();
    const held = await heldRows(fixture);

    await pool.query("UPDATE quorate_outbox_binding SET namespace = 'other/'");
    await addJobs('jobs', 4, 5, "'g'");
    await pool.query(`SELECT quorate_schedule('reports', 'a', '{"every": 60000}', '3')`);
    relay(other);
    await expect.poll(() => depthOf(other, queue)).toBeGreaterThan(1);
    const runs = consume(queue);
    await untilCount(0);
    await expect.poll(() => depthOf(other, queue)).toBe(0);
    expect(runs).toEqual({ g: range(6) });
    expect(await Array.fromAsync(other.queue('reports').schedules())).toMatchObject([{ value: 3 }]);
    expect(held).toEqual(['namespace/other/ INVALID_ARGUMENT', ...range(5).map(() => 'namespace/other/')]);
  });

  it('are retried although many other holds keep making progress', async () => {
    const { client, pool, relay, untilCount } = await openOutbox(port());
    await pool.query(`
      INSERT INTO quorate_outbox_holds SELECT 'key/' || n, 0, 0, now(), '' FROM generate_series(1, 40) AS n;
      INSERT INTO quorate_outbox_holds VALUES ('key/overdue', 0, 7, now() - interval '1 minute', '');
      INSERT INTO quorate_outbox (kind, key, held_by) SELECT 'put', name::bytea, name FROM quorate_outbox_holds`);
    relay();
    await untilCount(0);
    const { entries } = await client.kv.list({ prefix: 'key/' });
    expect(entries.toSorted((a, b) => a.modRevision - b.modRevision)[0]?.key).toBe('key/overdue');
  });

  it('include a schedule with any malformed timing', async () => {
    const fixture = await openOutbox(port());
    const timings = [null, true, -1, 1e300, '', 'é\0', [], {}].flatMap((bad) => [
      { every: bad },
      { rule: bad, timezone: 'UTC' },
      { rule: '* * * * *', timezone: bad },
      { rule: '* * 1 * 1', timezone: 'UTC', dayFields: bad },
    ]);
    const schedules = "SELECT quorate_schedule('jobs', n::text, timing, '1') FROM unnest($1::text[]) WITH ORDINALITY";
    await fixture.pool.query(`${schedules} AS given (timing, n)`, [timings.map((timing) => JSON.stringify(timing))]);
    fixture.relay();
    expect(await heldRows(fixture)).toEqual(timings.map((_, at) => `queue/jobs/schedule/${at + 1} INVALID_ARGUMENT`));
  });

  it('do not make the work for a backlog grow with their number, also while an old snapshot blocks VACUUM', async () => {
    const { client, pool, newPool, schema, begin, addJobs, relay, untilCount } = await openOutbox(port());
    await pool.query('ALTER TABLE quorate_outbox SET (autovacuum_enabled = off); ANALYZE quorate_outbox');
    await begin('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    await addJobs('jobs', 1, 30_000, "'full'");
    await addJobs('jobs', 1, 30_000, "'g' || n % 100");
    const own = newPool({ max: 1, application_name: schema });
    const running = relay(client, own);
    await expect.poll(() => depthOf(client, client.queue('jobs'))).toBe(40_000);
    await running.stop();
    await own.query('SELECT pg_stat_force_next_flush()');
    const { rows } = await own.query<{ entries: string }>(`
      SELECT sum(idx_tup_read) AS entries FROM pg_stat_user_indexes
      WHERE schemaname = current_schema() AND indexrelname IN ('quorate_outbox_pending', 'quorate_outbox_pkey')`);
    // A scan from the start for each page would read 1,800,000 entries.
    expect(Number(rows[0]?.entries)).toBeLessThan(10 * 60_000);
    await untilCount(20_000);
  });
});
