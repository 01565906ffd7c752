/** Runs the SQL of docs/guides/outbox.md on real PostgreSQL. Its program runs in fence/docs.long.test.ts. */
import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { requireDatabase } from '../fence/databases.ts';
import { openPool } from '../fence/postgres-register.ts';
import { blocksOf } from '../frameworks/programs.ts';
import { openOutbox, usePostgres } from './fixture.ts';

// The second block runs in orms.long.test.ts.
const [calls = '', , trigger = '', publication = '', heldRows = '', rebind = '', ...others] = blocksOf('outbox', 'sql');
const [table = ''] = /CREATE TABLE [^']+/.exec(blocksOf('outbox', 'databases').join()) ?? [];

const entriesOf = async (client: Client, prefix: string) =>
  Object.fromEntries((await client.kv.list({ prefix })).entries.map((kv) => [kv.key, kv.text()]));

it('the guide to the outbox has no SQL besides that of the tests', () => {
  expect(others).toEqual([]);
});

describe.runIf(requireDatabase('postgres'))('the guide to the outbox', () => {
  const postgres = usePostgres();

  it('calls every function, with only the privileges and permissions that the manual names', async () => {
    const { client, schema, newClient, newPool, relay, untilCount } = await openOutbox(postgres());
    await client.kv.put('plans/bolt', 'free');
    await client.queue('reports').schedule('bolt', { every: 60_000 }, 'hourly');
    const superuser = openPool(postgres(), { options: `-c search_path=${schema}` });
    await superuser.query(`
      CREATE ROLE writer LOGIN;
      CREATE ROLE relay LOGIN;
      GRANT USAGE ON SCHEMA ${schema} TO PUBLIC;
      GRANT INSERT ON quorate_outbox TO writer;
      GRANT SELECT, INSERT, UPDATE, DELETE ON quorate_outbox, quorate_outbox_holds, quorate_outbox_binding TO relay`);
    await superuser.end();
    const { users, roles, auth } = client.admin;
    await roles.add('relay');
    for (const prefix of [
      'quorate-outbox/',
      'election/quorate-outbox/',
      'plans/',
      'queue/webhooks/',
      'queue/reports/',
    ]) {
      await roles.grantPermission('relay', 'readwrite', { prefix: `app/${prefix}` });
    }
    for (const name of ['root', 'relay']) {
      await users.add(name, 'secret');
      await users.grantRole(name, name);
    }
    await auth.enable();

    await newPool({ user: 'writer' }).query(calls);
    const limited = await newClient({ auth: { user: 'relay', password: 'secret' } });
    relay(limited, newPool({ user: 'relay' }));
    await untilCount(0);
    expect(await entriesOf(limited, 'plans/')).toEqual({ 'plans/acme': 'gold' });
    expect(await Array.fromAsync(limited.queue('reports').schedules())).toMatchObject([{ id: 'acme', value: 'daily' }]);
    const job = await new Promise((resolve) => void limited.queue('webhooks').process(resolve));
    expect(job).toMatchObject({ id: 'paid-17', group: 'acme', value: { order: 17 } });
  });

  it('keeps one key for each row', async () => {
    const { client, pool, relay, untilCount } = await openOutbox(postgres());
    const rows = "INSERT INTO tenants VALUES ('old', 'a'), ('renamed', 'b'), ('deleted', 'c'), ('changed', 'd')";
    for (const sql of [table, rows, trigger, publication]) await pool.query(sql);
    await pool.query(`
      INSERT INTO tenants VALUES ('new', 'e');
      UPDATE tenants SET id = 'moved' WHERE id = 'renamed';
      UPDATE tenants SET url = 'f' WHERE id = 'changed';
      DELETE FROM tenants WHERE id = 'deleted'`);
    relay();
    await untilCount(0);
    expect(await entriesOf(client, 'tenants/')).toEqual({
      'tenants/changed': '{"id":"changed","url":"f"}',
      'tenants/moved': '{"id":"moved","url":"b"}',
      'tenants/new': '{"id":"new","url":"e"}',
      'tenants/old': '{"id":"old","url":"a"}',
    });
  });

  it.each([
    ['deletes the key of a row that is deleted during a publication', publication, []],
    ['would bring that key back without the lock', publication.replace(/^LOCK.*/m, ''), ['tenants/acme']],
  ])('%s', async (_title, sql, keys) => {
    const fixture = await openOutbox(postgres());
    const { client, pool, relay, untilCount } = fixture;
    await pool.query(`${table}; INSERT INTO tenants VALUES ('acme', 'a'); ${trigger}`);
    const publisher = await fixture.begin(sql.replace('COMMIT;', ''));
    const deleting = pool.query('DELETE FROM tenants');
    const hasRows = async (source: string) => (await pool.query(`SELECT FROM ${source}`)).rows.length > 0;
    const isDeletedOrBlocked = async () => !(await hasRows('tenants')) || hasRows('pg_locks WHERE NOT granted');
    await expect.poll(isDeletedOrBlocked).toBe(true);
    await Promise.all([publisher.query('COMMIT'), deleting]);
    relay();
    await untilCount(0);
    expect(Object.keys(await entriesOf(client, 'tenants/'))).toEqual(keys);
  });

  it('lists and deletes held rows', async () => {
    const { pool, relay, untilCount } = await openOutbox(postgres());
    const [list = '', remove = ''] = heldRows.split(';');
    await pool.query(`SELECT quorate_schedule('reports', 'bolt', '{"rule": "0 25 * * *", "timezone": "UTC"}', '1')`);
    relay();
    await untilCount(1, 'held_by IS NOT NULL');
    const held = { held_by: 'queue/reports/schedule/bolt', count: '1', error: expect.stringContaining('0 25 * * *') };
    expect((await pool.query(list)).rows).toEqual([held]);
    expect((await pool.query(remove)).rowCount).toBe(1);
    await expect.poll(async () => (await pool.query('TABLE quorate_outbox_holds')).rows).toEqual([]);
  });

  it('rebinds an outbox', async () => {
    const { pool, newClient, relay, untilCount } = await openOutbox(postgres());
    const shop = await newClient({ namespace: 'shop/' });
    await pool.query("SELECT quorate_put('plans/acme', 'gold')");
    const first = relay();
    await untilCount(0);
    await first.stop();
    await expect(relay(shop).ended).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await pool.query(`${rebind} SELECT quorate_put('plans/bolt', 'free')`);
    relay(shop);
    await untilCount(0);
    expect(await entriesOf(shop, 'plans/')).toEqual({ 'plans/bolt': 'free' });
  });
});
