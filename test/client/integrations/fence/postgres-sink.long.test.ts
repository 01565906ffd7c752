import type { Client } from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect, del, type FeedSink, put } from '../../../../client/index.ts';
import { createFeedCursors, postgresSink } from '../../../../client/integrations/fence/index.ts';
import { startServer } from '../../../../server/index.ts';
import { applyBatch, CREATE_COPY, readCopy } from '../../recipes/feed/postgres-copy.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { openPool } from './postgres-register.ts';

const ENTRIES = { 'd/a': '1', 'd/b': '1', 'd/c': '1' };
const TABLES = ['fences', 'feed_cursors', 'entries'];
const BACK_UP = TABLES.map((table) => `CREATE TABLE old_${table} AS TABLE ${table}`).join(';');
const RESTORE = TABLES.map((table) => `DELETE FROM ${table}; INSERT INTO ${table} TABLE old_${table}`).join(';');

describe.skipIf(!requireDatabase('postgres'))('postgresSink', () => {
  const port = useDatabase('postgres');

  async function open() {
    const member = await startServer({ dataDir: ':memory:' });
    const client = await connect(member, { timeout: 60_000 });
    const pool = openPool(port());
    onTestFinished(async () => {
      await client.close();
      await Promise.all([member.stop(), pool.end()]);
    });
    // Users' databases have these tables, which must work without a migration.
    await pool.query(`
      DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${CREATE_COPY};
      CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL);
      CREATE TABLE feed_cursors (name text PRIMARY KEY, revision bigint NOT NULL)`);
    await client
      .txn()
      .then(...Object.keys(ENTRIES).map((key) => put(key, '1')))
      .commit();
    /** Consumes pages of one key until the feed is synced. */
    const sync = (sink: FeedSink, afterStore?: () => Promise<void>): Promise<void> => {
      const stopping = new AbortController();
      const store: FeedSink['store'] = async (claim, cursor, batch) => {
        await sink.store(claim, cursor, batch);
        if (cursor > 0) stopping.abort();
        await afterStore?.();
      };
      return client.feed('f', { prefix: 'd/' }).consume({ ...sink, store }, { batchSize: 1, signal: stopping.signal });
    };
    return { client, pool, sync };
  }

  it('deletes outbox messages only after PostgreSQL has committed them', async () => {
    const { client, pool, sync } = await open();
    const left = async () => (await client.kv.list({ prefix: 'd/' })).entries.length;
    let pages = 0;
    const sink = postgresSink(pool, async (tx, batch) => {
      if (batch.kind !== 'initial') return;
      await applyBatch(tx, batch);
      await batch.commit(...batch.entries.map(({ key }) => del(key)));
      if (++pages === 2) await tx.query('SELECT pg_terminate_backend(pg_backend_pid())');
    });
    await expect(sync(sink)).rejects.toThrow('terminat');
    expect(await left()).toBe(2);
    await sync(sink);
    expect([await left(), (await readCopy(pool)).entries]).toEqual([0, ENTRIES]);
  });

  it.each([1, 2, 3])('repeats a snapshot whose page %d is lost in a failover', async (page) => {
    const { pool, sync } = await open();
    let stores = 0;
    await sync(postgresSink(pool, applyBatch), async () => {
      stores += 1;
      if (stores === page) await pool.query(BACK_UP);
      if (stores === page + 1) await pool.query(RESTORE);
    });
    expect((await readCopy(pool)).entries).toEqual(ENTRIES);
  });

  it('causes no uncaught exception if the connection breaks during createFeedCursors', async () => {
    const { pool } = await open();
    pool.once('acquire', (connection) => (connection as unknown as Client).connection.stream.destroy());
    await expect(createFeedCursors(pool)).rejects.toThrow('terminated');
    await createFeedCursors(pool);
  });
});
