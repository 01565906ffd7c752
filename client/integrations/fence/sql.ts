/**
 * SQL transactions guarded by a lock. Each stores its fencing token before it reads, so no earlier lock holder can
 * change what it has read.
 */
import { hasMethod, wrongType } from '../../core/argument-types.ts';
import { holderOf } from '../../core/holder.ts';
import { assertNotLost } from '../../core/outage-options.ts';
import { invalidArgument } from '../../core/quorate-error.ts';
import { assertClaim, type Claim } from './claim.ts';
import { LossWatch } from './loss-watch.ts';
import { createMysqlFences, type MysqlConnection, type MysqlPool, MysqlTransaction } from './mysql.ts';
import { createPgTables, type PgConnectionOf, type PgPool, PgTransaction } from './postgres.ts';
import { EvictingTransaction } from './postgres-eviction.ts';
import { SqlRun } from './sql-run.ts';
import { checkTransactionOptions, type FencedTransactionOptions, type SqlTransaction } from './sql-transaction.ts';

/** A connection pool of `pg` or `mysql2/promise`. */
export type SqlPool = PgPool | MysqlPool;

/** Creates the table `fences (name, token)` that {@link fenced} needs, unless it exists. Safe to call concurrently. */
export async function createFences(pool: SqlPool): Promise<void> {
  assertPool(pool);
  return 'getConnection' in pool ? createMysqlFences(pool) : createPgTables(pool);
}

/**
 * Runs `body` in a SQL transaction that commits only if the database has seen no higher token for `claim.name`. A newer
 * holder's transaction waits until this one ends. `body` must send all reads and writes through `tx`, await them, and
 * neither commit nor roll back. Call {@link createFences} once beforehand. An ORM would use another connection, so run
 * `quorate_claim` of `postgresFenceSql` in its transaction instead.
 *
 * If the grant is lost, the claim and all writes roll back without waiting for `body`, and `tx` rejects further statements. The call
 * still settles only after `body`. On PostgreSQL, the next holder ends the transaction of a paused process: see `evictStale`.
 *
 * Errors from `body` or from the database before the COMMIT are rethrown after a rollback. The call also rejects with:
 * - INVALID_ARGUMENT for a wrong argument or option. Nothing was written.
 * - FENCED if the stored token is higher. Nothing was written.
 * - GRANT_LOST or LEASE_AT_RISK if the grant was not certainly held before the COMMIT. Nothing was written.
 * - ROLLED_BACK if the database refused the COMMIT. Nothing was written.
 * - OUTCOME_UNKNOWN if the result of the COMMIT is unknown, or the transaction ended inside `body`.
 *
 * @example
 * ```ts
 * await fenced(pool, { name: 'report', grant: lock }, (tx) => tx.query("UPDATE reports SET state = 'done'"));
 * ```
 */
export function fenced<Pool extends PgPool, Result>(
  pool: Pool,
  claim: Claim,
  body: (tx: PgConnectionOf<Pool>) => Promise<Result>,
  options?: FencedTransactionOptions,
): Promise<Result>;
/** Runs `body` in a fenced transaction on a `mysql2/promise` pool, with the same rules and errors as for `pg`. */
export function fenced<Tx extends MysqlConnection, Result>(
  pool: { getConnection(): Promise<Tx> },
  claim: Claim,
  body: (tx: Tx) => Promise<Result>,
  options?: FencedTransactionOptions,
): Promise<Result>;
export async function fenced<Result>(
  pool: SqlPool,
  claim: Claim,
  body: (tx: never) => Promise<Result>,
  options: FencedTransactionOptions = {},
): Promise<Result> {
  assertPool(pool);
  assertClaim(claim);
  if (typeof body !== 'function') throw wrongType('the callback of fenced must be a function', body);
  checkTransactionOptions('fenced', options);
  const { isolationLevel: level, evictStale } = options;
  if (evictStale && 'getConnection' in pool)
    throw invalidArgument('evictStale needs PostgreSQL: MySQL cannot check and end a transaction in one step');
  assertNotLost(claim.grant);
  const { deps, signals } = holderOf(claim.grant);
  const loss = new LossWatch(claim.grant, signals);
  // The cast is safe because each overload pairs a driver's pool with a callback for its connection type.
  const run = (transaction: SqlTransaction, connection: object): Promise<Result> =>
    new SqlRun(transaction, claim, loss, deps).run(connection, (tx) => body(tx as never));
  try {
    if ('getConnection' in pool) {
      const connection = await checkOut(pool.getConnection(), loss);
      return await run(new MysqlTransaction(connection, level), connection);
    }
    const connection = await checkOut(pool.connect(), loss);
    if (evictStale === false) return await run(new PgTransaction(pool, connection, level), connection);
    return await run(new EvictingTransaction(pool, connection, options, deps.logger), connection);
  } finally {
    loss.close();
  }
}

/** Waits for a connection of the pool. One that arrives after the loss of the grant goes back unused. */
function checkOut<Connection extends { release(): void }>(
  request: Promise<Connection>,
  loss: LossWatch,
): Promise<Connection> {
  const arriving = Promise.resolve(request);
  return loss.race(arriving, () => void arriving.then((late) => late.release()).catch(() => undefined));
}

/** Also rejects a single connection or a callback-style `mysql2` pool, which could fail later as an unhandled error. */
function assertPool(pool: SqlPool): void {
  const rule = 'a fence needs a pool of pg or of mysql2/promise';
  const canConnect = hasMethod(pool, 'connect') || hasMethod(pool, 'getConnection');
  // TypeORM's DataSource has `entityMetadatas`, and its `connect` returns no connection.
  if (!canConnect || 'entityMetadatas' in pool)
    throw invalidArgument(`${wrongType(rule, pool).detail}. With an ORM, call quorate_claim: see docs/guides/orms.md`);
  const isConnection = 'escapeLiteral' in pool || 'beginTransaction' in pool;
  const takesCallbacks = 'getConnection' in pool && 'promise' in pool;
  if (isConnection || takesCallbacks) throw invalidArgument(rule);
}
