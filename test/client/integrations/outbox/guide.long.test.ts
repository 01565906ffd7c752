/** Runs the SQL of docs/guides/outbox.md on real PostgreSQL. Its program runs in fence/docs.long.test.ts. */
import type { Pool } from 'pg';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, type ConnectOptions } from '../../../../client/index.ts';
import { createOutbox, relayOutbox } from '../../../../client/integrations/outbox/index.ts';
import { startServer } from '../../../../server/index.ts';
import { requireDatabase, useDatabase } from '../fence/databases.ts';
import { openPool } from '../fence/postgres-register.ts';
import { blocksOf } from '../frameworks/programs.ts';

// The second block runs in orms.long.test.ts.
const [calls = '', , trigger = '', publication = '', heldRows = '', rebind = '', ...untested] = blocksOf('outbox', 'sql');
const [table = ''] = /CREATE TABLE [^']+/.exec(blocksOf('outbox', 'databases').join()) ?? [];

describe.runIf(requireDatabase('postgres'))('the guide to the outbox', () => {
  const postgres = useDatabase('postgres');
  let pool: Pool;
  let client: Client;
  let open: (options?: ConnectOptions) => Promise<Client>;

  beforeEach(async () => {
    pool = openPool(postgres());
    await pool.query(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${table}`);
    await createOutbox(pool);
    const member = await startServer({ dataDir: ':memory:' });
    const clients: Client[] = [];
    open = async (options) => {
      const opened = await connect(member, options);
      clients.push(opened);
      return opened;
    };
    client = await open();
    return async () => {
      await Promise.all(clients.map((opened) => opened.close()));
      await Promise.all([member.stop(), pool.end()]);
    };
  });

  const countOf = async (rows: string) => (await pool.query(`SELECT FROM ${rows}`)).rowCount;
  const entriesOf = async (prefix: string) =>
    Object.fromEntries((await client.kv.list({ prefix })).entries.map((kv) => [kv.key, kv.text()]));
  const scheduleIds = async () => (await Array.fromAsync(client.queue('reports').schedules())).map(({ id }) => id);

  /** Runs a relay until only held rows are left. */
  async function drain(relay = client, relayPool = pool): Promise<void> {
    const stopping = new AbortController();
    const relaying = relayOutbox(relay, relayPool, { signal: stopping.signal });
    await Promise.race([relaying, expect.poll(() => countOf('quorate_outbox WHERE held_by IS NULL')).toBe(0)]);
    stopping.abort();
    await relaying;
  }

  it('has no SQL besides that of these tests', () => {
    expect(untested).toEqual([]);
  });

  it('calls every function, with only the privileges and permissions that the manual names', async () => {
    await client.kv.put('plans/bolt', 'free');
    await client.queue('reports').schedule('bolt', { every: 60_000 }, 'hourly');
    await pool.query(`
      CREATE ROLE writer LOGIN;
      CREATE ROLE relay LOGIN;
      GRANT USAGE ON SCHEMA public TO PUBLIC;
      GRANT INSERT ON quorate_outbox TO writer;
      GRANT SELECT, INSERT, UPDATE, DELETE ON quorate_outbox, quorate_outbox_holds, quorate_outbox_binding TO relay`);
    const [writer, relay] = [openPool(postgres(), { user: 'writer' }), openPool(postgres(), { user: 'relay' })];
    onTestFinished(() => writer.end().then(() => relay.end()));
    const { users, roles, auth } = client.admin;
    await roles.add('relay');
    for (const prefix of ['outbox/', 'election/outbox/', 'plans/', 'queue/webhooks/', 'queue/reports/']) {
      await roles.grantPermission('relay', 'readwrite', { prefix });
    }
    for (const name of ['root', 'relay']) {
      await users.add(name, 'secret');
      await users.grantRole(name, name);
    }
    await auth.enable();
    await writer.query(calls);
    await drain(await open({ auth: { user: 'relay', password: 'secret' } }), relay);

    client = await open({ auth: { user: 'root', password: 'secret' } });
    expect([await entriesOf('plans/'), await scheduleIds()]).toEqual([{ 'plans/acme': 'gold' }, ['acme']]);
    const job = await new Promise((resolve) => void client.queue('webhooks').process(resolve));
    expect(job).toMatchObject({ id: 'paid-17', group: 'acme', value: { order: 17 } });
  });

  it('keeps one key for each row', async () => {
    await pool.query("INSERT INTO tenants VALUES ('old', 'a'), ('renamed', 'b'), ('deleted', 'c'), ('changed', 'd')");
    for (const sql of [trigger, publication]) await pool.query(sql);
    await pool.query(`
      INSERT INTO tenants VALUES ('new', 'e');
      UPDATE tenants SET id = 'moved' WHERE id = 'renamed';
      UPDATE tenants SET url = 'f' WHERE id = 'changed';
      DELETE FROM tenants WHERE id = 'deleted'`);
    await drain();
    expect(await entriesOf('tenants/')).toEqual({
      'tenants/changed': '{"id":"changed","url":"f"}',
      'tenants/moved': '{"id":"moved","url":"b"}',
      'tenants/new': '{"id":"new","url":"e"}',
      'tenants/old': '{"id":"old","url":"a"}',
    });
  });

  it.each([
    { lock: 'with', sql: publication, keys: [] },
    { lock: 'without', sql: publication.replace(/^LOCK.*/m, ''), keys: ['tenants/acme'] },
  ])('leaves the keys $keys of a row that is deleted during a publication $lock the lock', async ({ sql, keys }) => {
    await pool.query(`INSERT INTO tenants VALUES ('acme', 'a'); ${trigger}`);
    const publisher = await pool.connect();
    try {
      await publisher.query(sql.replace('COMMIT;', ''));
      const deleting = pool.query('DELETE FROM tenants');
      const isDeletedOrBlocked = async () =>
        (await countOf('tenants')) === 0 || (await countOf('pg_locks WHERE NOT granted')) === 1;
      await expect.poll(isDeletedOrBlocked).toBe(true);
      await Promise.all([publisher.query('COMMIT'), deleting]);
    } finally {
      publisher.release();
    }
    await drain();
    expect(Object.keys(await entriesOf('tenants/'))).toEqual(keys);
  });

  it('lists and deletes held rows', async () => {
    const [list = '', remove = ''] = heldRows.split(';');
    await pool.query(`SELECT quorate_schedule('reports', 'bolt', '{"rule": "0 25 * * *", "timezone": "UTC"}', '1')`);
    await drain();
    const held = { held_by: 'queue/reports/schedule/bolt', count: '1', error: expect.stringContaining('0 25 * * *') };
    expect((await pool.query(list)).rows).toEqual([held]);
    expect((await pool.query(remove)).rowCount).toBe(1);
    void relayOutbox(client, pool);
    await expect.poll(() => countOf('quorate_outbox_holds')).toBe(0);
    expect(await scheduleIds()).toEqual([]);
  });

  it('rebinds an outbox', async () => {
    const shop = await open({ namespace: 'shop/' });
    await pool.query("SELECT quorate_put('plans/acme', 'gold')");
    await drain();
    await expect(relayOutbox(shop, pool)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await pool.query(`${rebind} SELECT quorate_put('plans/bolt', 'free')`);
    await drain(shop);
    expect(await entriesOf('shop/plans/')).toEqual({ 'shop/plans/bolt': 'free' });
  });
});
