/** A sink for `client.feed` that stores the cursor in the same PostgreSQL transaction as the effects of each batch. */
import { propertyOf, QuorateError } from '../../core/quorate-error.js';
import type { FeedBatch, FeedSink } from '../../recipes/feed/feed.js';
import type { FencingGrant } from './claim.js';
import { createPgTables, type PgConnection, type PgConnectionOf, type PgPool } from './postgres.js';
import { fenced } from './sql.js';

const CREATE = 'CREATE TABLE IF NOT EXISTS feed_cursors (name text PRIMARY KEY, revision bigint NOT NULL)';
const LOAD = 'SELECT revision FROM feed_cursors WHERE name = $1';
const STORE = `
  INSERT INTO feed_cursors (name, revision) VALUES ($1, $2)
  ON CONFLICT (name) DO UPDATE SET revision = excluded.revision`;

/** Creates the tables `feed_cursors` and `fences` that {@link postgresSink} needs, unless they exist. */
export function createFeedCursors(pool: PgPool): Promise<void> {
  return createPgTables(pool, CREATE);
}

/**
 * Returns a sink for `feed.consume` that calls `apply` for each batch inside a {@link fenced} transaction, so that its
 * writes through `tx` happen exactly once. Call {@link createFeedCursors} once beforehand.
 *
 * @example
 * ```ts
 * await feed.consume(postgresSink(pool, async (tx, batch) => {
 *   if (batch.kind === 'events') await tx.query('UPDATE totals SET changes = changes + $1', [batch.events.length]);
 * }));
 * ```
 */
export function postgresSink<Pool extends PgPool>(
  pool: Pool,
  apply: (tx: PgConnectionOf<Pool>, batch: FeedBatch) => unknown,
): FeedSink {
  /** The cursor that each consumer has last read or stored. */
  const known = new WeakMap<FencingGrant, number>();
  const read = async (tx: PgConnection, name: string): Promise<number> =>
    Number(propertyOf((await tx.query(LOAD, [name])).rows[0], 'revision') ?? 0);
  return {
    async load(claim) {
      const cursor = await fenced(pool, claim, (tx) => read(tx, claim.name));
      known.set(claim.grant, cursor);
      return cursor;
    },
    async store(claim, cursor, batch) {
      await fenced(pool, claim, async (tx) => {
        // A restore or failover of the database has lost commits. The consumer starts again at the stored cursor.
        if (batch?.kind !== 'resync' && (await read(tx, claim.name)) !== known.get(claim.grant))
          throw new QuorateError('GRANT_LOST', { detail: `the cursor of ${claim.name} has changed in the database` });
        if (batch !== undefined) await apply(tx, batch);
        await tx.query(STORE, [claim.name, cursor]);
      });
      known.set(claim.grant, cursor);
    },
  };
}
