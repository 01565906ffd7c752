/** A sink for `client.feed` that stores the cursor in the same PostgreSQL transaction as the effects of each batch. */
import { hasMethod, wrongType } from '../../core/argument-types.ts';
import { propertyOf, QuorateError } from '../../core/quorate-error.ts';
import type { FeedBatch, FeedSink } from '../../recipes/feed/feed.ts';
import type { Claim, FencingGrant } from './claim.ts';
import { checkPgPool, createPgTables, type PgConnection, type PgConnectionOf, type PgPool } from './postgres.ts';
import { fenced } from './sql.ts';
import { checkTransactionOptions, type FencedTransactionOptions } from './sql-transaction.ts';

const CREATE = 'CREATE TABLE IF NOT EXISTS feed_cursors (name text PRIMARY KEY, revision bigint NOT NULL)';
const LOAD = 'SELECT revision FROM feed_cursors WHERE name = $1';
const STORE = `
  INSERT INTO feed_cursors (name, revision) VALUES ($1, $2)
  ON CONFLICT (name) DO UPDATE SET revision = excluded.revision`;

// The cursor is 0 throughout a snapshot, so each page also stores an ID. The ID is a row of `fences`, because a new
// column would need a migration, and applications read the rows of `feed_cursors`.
const LOAD_PAGE = "SELECT token::text FROM fences WHERE name = $1 || '/snapshot/'";
/** The ID is random, because a page number could equal that of an earlier snapshot on a lagging replica. */
const STORE_PAGE = `
  INSERT INTO fences (name, token) VALUES ($1 || '/snapshot/', (random() * 1e15)::bigint)
  ON CONFLICT (name) DO UPDATE SET token = excluded.token RETURNING token::text`;

interface Position {
  readonly cursor: number;
  /** The ID of the last batch, during a snapshot. */
  readonly page?: unknown;
}

/** Creates the tables `feed_cursors` and `fences` that {@link postgresSink} needs, unless they exist. */
export async function createFeedCursors(pool: PgPool): Promise<void> {
  checkPgPool('createFeedCursors', pool);
  return createPgTables(pool, CREATE);
}

/**
 * Returns a sink for `feed.consume` that calls `apply` for each batch inside a {@link fenced} transaction, so that its
 * writes through `tx` happen exactly once. Call {@link createFeedCursors} once beforehand. The operations of
 * `batch.commit` take effect after PostgreSQL has committed. A database error rejects `consume`: call it again to resume.
 * `options` apply to every transaction.
 *
 * @example
 * ```ts
 * pool.on('error', console.error); // without a listener, a restart of PostgreSQL ends the process
 * await feed.consume(postgresSink(pool, async (tx, batch) => {
 *   if (batch.kind === 'events') await tx.query('UPDATE totals SET changes = changes + $1', [batch.events.length]);
 * }));
 * ```
 */
export function postgresSink<Pool extends PgPool>(
  pool: Pool,
  apply: (tx: PgConnectionOf<Pool>, batch: FeedBatch) => unknown,
  options: FencedTransactionOptions = {},
): FeedSink {
  checkTransactionOptions('postgresSink', options);
  const transact = <Result>(claim: Claim, body: (tx: PgConnectionOf<Pool>) => Promise<Result>): Promise<Result> => {
    if (!hasMethod(pool, 'connect')) throw wrongType('postgresSink needs a pool of pg', pool);
    if (typeof apply !== 'function') throw wrongType('the callback of postgresSink must be a function', apply);
    return fenced(pool, claim, body, options);
  };
  /** The position that each consumer has last read or stored. */
  const known = new WeakMap<FencingGrant, Position>();
  const read = async (tx: PgConnection, name: string): Promise<number> =>
    Number(propertyOf((await tx.query(LOAD, [name])).rows[0], 'revision') ?? 0);
  const pageOf = async (tx: PgConnection, statement: string, name: string): Promise<unknown> =>
    propertyOf((await tx.query(statement, [name])).rows[0], 'token');
  const isAt = async (tx: PgConnection, name: string, position: Position | undefined): Promise<boolean> => {
    if (position === undefined || (await read(tx, name)) !== position.cursor) return false;
    return position.page === undefined || (await pageOf(tx, LOAD_PAGE, name)) === position.page;
  };
  return {
    async load(claim) {
      const cursor = await transact(claim, (tx) => read(tx, claim.name));
      known.set(claim.grant, { cursor });
      return cursor;
    },
    async store(claim, cursor, batch) {
      const page = await transact(claim, async (tx) => {
        // A restore or failover of the database has lost commits. The consumer starts again at the stored cursor.
        if (batch?.kind !== 'resync' && !(await isAt(tx, claim.name, known.get(claim.grant))))
          throw new QuorateError('GRANT_LOST', { detail: `the cursor of ${claim.name} has changed in the database` });
        if (batch !== undefined) await apply(tx, batch);
        await tx.query(STORE, [claim.name, cursor]);
        return cursor === 0 ? pageOf(tx, STORE_PAGE, claim.name) : undefined;
      });
      known.set(claim.grant, { cursor, page });
    },
  };
}
