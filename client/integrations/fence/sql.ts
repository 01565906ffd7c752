/**
 * SQL transactions guarded by a lock. Each stores its fencing token before it reads, so no earlier lock holder can
 * change what it has read.
 */
import { assertNotLost } from '../../core/outage-options.js';
import { invalidArgument, isQuorateError, messageOf, propertyOf, QuorateError } from '../../core/quorate-error.js';
import { assertClaim, type Claim, fencedOff, outcomeUnknown } from './claim.js';
import { lend } from './lent-connection.js';
import { createMysqlFences, type MysqlConnection, type MysqlPool, MysqlTransaction } from './mysql.js';
import { createPgTables, type PgConnectionOf, type PgPool, PgTransaction } from './postgres.js';
import { type FencedTransactionOptions, isolationLevelOf, type SqlTransaction } from './sql-transaction.js';

/** The maximum number of retries for storing the fencing token after serialization conflicts. */
const CONFLICTS_MAX = 1_000;

/** The timeout of a ROLLBACK, which would wait forever behind a cursor that the callback left open. */
const ROLLBACK_MS = 5_000;

/** ER_CHECKREAD, MariaDB's serialization conflict since 11.6. It has no SQLSTATE of its own. */
const RECORD_CHANGED = 1020;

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
 * neither commit nor roll back. Call {@link createFences} once beforehand.
 *
 * Errors from `body` or from the database before the COMMIT are rethrown after a rollback. The call also rejects with:
 * - INVALID_ARGUMENT for an unknown option or isolation level. Nothing was written.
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
  const level = isolationLevelOf(options);
  assertNotLost(claim.grant);
  // The casts are safe because each overload pairs a driver's pool with a callback for its connection type.
  if ('getConnection' in pool) {
    const connection = await pool.getConnection();
    return run(new MysqlTransaction(connection, level), claim, () => lend(connection, (lent) => body(lent as never)));
  }
  const connection = await pool.connect();
  return run(new PgTransaction(connection, level), claim, () => lend(connection, (lent) => body(lent as never)));
}

/** Rejects a single connection or a callback-style `mysql2` pool, which could fail later as an unhandled error. */
function assertPool(pool: SqlPool): void {
  const isConnection = 'escapeLiteral' in pool || 'beginTransaction' in pool;
  const takesCallbacks = 'getConnection' in pool && 'promise' in pool;
  if (!isConnection && !takesCallbacks) return;
  throw invalidArgument('a fence needs a pool of pg or of mysql2/promise');
}

async function run<Result>(transaction: SqlTransaction, claim: Claim, body: () => Promise<Result>): Promise<Result> {
  let result: Result;
  try {
    await begin(transaction, claim);
    result = await body();
    await transaction.assertOpen();
    assertNotLost(claim.grant);
  } catch (error) {
    await abandon(transaction);
    throw error;
  }
  await commit(transaction);
  return result;
}

/**
 * Begins the transaction and stores the fencing token. At isolation levels above READ COMMITTED, this fails with a
 * serialization conflict if it had to wait for another transaction that updated the token. The user's callback has not
 * run yet, so the conflict is retried.
 */
async function begin(transaction: SqlTransaction, claim: Claim): Promise<void> {
  for (let conflicts = 0; ; conflicts += 1) {
    // Check the lock again, because waiting for the connection or for another transaction may have taken long.
    assertNotLost(claim.grant);
    await transaction.begin();
    try {
      if (!(await transaction.claim(claim.name, claim.grant.token))) throw fencedOff(claim);
      return;
    } catch (error) {
      if (!isConflict(error) || conflicts === CONFLICTS_MAX) throw error;
      await transaction.rollback();
    }
  }
}

/** Rolls back and releases the connection. If the ROLLBACK fails, destroys the connection, which also rolls back. */
async function abandon(transaction: SqlTransaction): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(reject, ROLLBACK_MS);
  });
  try {
    await Promise.race([transaction.rollback(), late]);
  } catch {
    return transaction.discard();
  } finally {
    clearTimeout(timer);
  }
  await transaction.release();
}

async function commit(transaction: SqlTransaction): Promise<void> {
  try {
    await transaction.commit();
  } catch (error) {
    transaction.discard();
    if (isQuorateError(error)) throw error;
    if (provesRollback(error)) throw new QuorateError('ROLLED_BACK', { detail: messageOf(error), cause: error });
    throw outcomeUnknown(`COMMIT: ${messageOf(error)}`, { cause: error });
  }
  await transaction.release();
}

/**
 * Returns whether a COMMIT error proves a rollback: a deferred constraint (SQLSTATE class 23), a conflict (40) or a
 * trigger's exception (P0). 40003 is excluded because it means "statement completion unknown".
 */
function provesRollback(error: unknown): boolean {
  const state = sqlStateOf(error);
  return /^(23|40|P0)[0-9A-Z]{3}$/.test(state) && state !== '40003';
}

/** Returns whether the database aborted the transaction because of a serialization conflict or a deadlock. */
function isConflict(error: unknown): boolean {
  return ['40001', '40P01'].includes(sqlStateOf(error)) || propertyOf(error, 'errno') === RECORD_CHANGED;
}

/** Returns an error's SQLSTATE, or '' if it has no code. `mysql2` stores it in `sqlState`, and `pg` in `code`. */
function sqlStateOf(error: unknown): string {
  const state = propertyOf(error, 'sqlState') ?? propertyOf(error, 'code');
  return typeof state === 'string' ? state : '';
}
