/** A copy of a key range in PostgreSQL, with a log of everything that a feed has delivered. */
import type { Pool, PoolClient } from 'pg';
import type { FeedBatch, KeyValue } from '../../../../client/index.ts';

/** A row of the table `deliveries`: an event, or the start or end of a snapshot. */
export interface Delivery {
  readonly kind: 'put' | 'delete' | 'resync' | 'synced';
  readonly revision: number;
  readonly key: string;
  /** The PID of the consumer. */
  readonly consumer: number;
}

/** `deliveries` has no unique constraint, so an event that is applied twice has two rows. */
export const CREATE_COPY = `
  CREATE TABLE entries (key text PRIMARY KEY, value text);
  CREATE TABLE deliveries (position serial, kind text, revision int, key text, consumer int);
  CREATE INDEX ON deliveries (position)`;

const UPSERT = `
  INSERT INTO entries SELECT * FROM unnest($1::text[], $2::text[])
  ON CONFLICT (key) DO UPDATE SET value = excluded.value`;

export async function applyBatch(tx: PoolClient, batch: FeedBatch): Promise<void> {
  const log = (kind: Delivery['kind'], revision: number, key = ''): Promise<unknown> =>
    tx.query('INSERT INTO deliveries VALUES (DEFAULT, $1, $2, $3, $4)', [kind, revision, key, process.pid]);
  const store = (entries: readonly KeyValue[]): Promise<unknown> =>
    tx.query(UPSERT, [entries.map(({ key }) => key), entries.map((kv) => kv.text())]);
  if (batch.kind === 'initial') {
    await store(batch.entries);
  } else if (batch.kind === 'events') {
    for (const event of batch.events) {
      if (event.kind === 'put') {
        await store([event.kv]);
        await log('put', event.kv.modRevision, event.kv.key);
      } else {
        await tx.query('DELETE FROM entries WHERE key = $1', [event.key]);
        await log('delete', event.revision, event.key);
      }
    }
  } else {
    if (batch.kind === 'resync') await tx.query('DELETE FROM entries');
    await log(batch.kind, batch.revision);
  }
}

/** Returns the copy and the sink's cursor from one database snapshot. The cursor is 0 while the copy is incomplete. */
export async function readCopy(pool: Pool): Promise<{ cursor: number; entries: Record<string, string> }> {
  const { rows } = await pool.query<{ cursor: number | null; entries: Record<string, string> | null }>(`
    SELECT (SELECT revision::int FROM feed_cursors) AS cursor,
           (SELECT json_object_agg(key, value) FROM entries) AS entries`);
  return { cursor: rows[0]?.cursor ?? 0, entries: rows[0]?.entries ?? {} };
}

export async function readDeliveries(pool: Pool): Promise<readonly Delivery[]> {
  return (await pool.query<Delivery>('SELECT kind, revision, key, consumer FROM deliveries ORDER BY position')).rows;
}
