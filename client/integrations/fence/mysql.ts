/** Fencing for MySQL and MariaDB. The `mysql2/promise` driver is typed structurally and never imported. */
import { type IsolationLevel, type SqlTransaction, endedEarly } from './sql-transaction.ts';
import { propertyOf } from '../../core/quorate-error.ts';

/** A connection checked out of a `mysql2/promise` pool. */
export interface MysqlConnection {
  query(options: MysqlStatement): Promise<readonly [unknown, unknown]>;
  release(): void;
  destroy(): void;
}

/** The query options of `mysql2` that fencing uses. */
export interface MysqlStatement {
  readonly sql: string;
  readonly values?: unknown[];
  readonly rowsAsArray?: boolean;
}

/** A pool from `createPool` of `mysql2/promise`. */
export interface MysqlPool {
  getConnection(): Promise<MysqlConnection>;
}

/** Creates the fence table. Names are binary because text compares case-insensitively, and row locks need InnoDB. */
const CREATE =
  'CREATE TABLE IF NOT EXISTS fences (name VARBINARY(255) PRIMARY KEY, token BIGINT NOT NULL) ENGINE = InnoDB';

/**
 * Locks the resource's row in `fences`, and sets its token to 0 unless the stored token is higher. The `RAISE`
 * statement then stores the new token. This must precede any plain SELECT, which fixes the transaction's snapshot.
 *
 * Going through 0 changes the row even if the token stays the same. Galera Cluster and Group Replication lock rows on
 * one node only, and reject one of two concurrent commits only if both changed the row.
 */
const TAKE = 'INSERT INTO fences (name, token) VALUES (?, 0) ON DUPLICATE KEY UPDATE token = IF(token <= ?, 0, token)';
const RAISE = 'UPDATE fences SET token = ? WHERE name = ? AND token = 0';
const READ_MARK = 'SELECT token FROM fences WHERE name = ?';

/** MySQL's ER_SP_DOES_NOT_EXIST, returned for an unknown savepoint. */
const SAVEPOINT_NOT_FOUND = 1305;

export async function createMysqlFences(pool: MysqlPool): Promise<void> {
  const connection = await pool.getConnection();
  try {
    await connection.query({ sql: CREATE });
  } finally {
    connection.release();
  }
}

export class MysqlTransaction implements SqlTransaction {
  readonly remedy: string =
    'Find it in information_schema.innodb_trx and KILL it, or set idle_transaction_timeout (MariaDB) or wait_timeout';
  readonly canClose: boolean = true;
  readonly #connection: MysqlConnection;
  readonly #level: IsolationLevel | undefined;
  #hasAutocommit = true;

  constructor(connection: MysqlConnection, level: IsolationLevel | undefined) {
    this.#connection = connection;
    this.#level = level;
  }

  /**
   * Starts the transaction with autocommit off. If a deadlock rolls the transaction back, the user's callback may keep
   * writing without the lock on the fencing token's row. With autocommit off, those writes are never committed.
   */
  async begin(): Promise<void> {
    if (this.#hasAutocommit) {
      await this.#connection.query({ sql: 'SET @quorate_autocommit = @@autocommit, autocommit = 0' });
      this.#hasAutocommit = false;
    }
    if (this.#level !== undefined)
      await this.#connection.query({ sql: `SET TRANSACTION ISOLATION LEVEL ${this.#level}` });
    await this.#connection.query({ sql: 'START TRANSACTION' });
  }

  async claim(name: string, token: number): Promise<boolean> {
    const bytes = Buffer.from(name);
    await this.#connection.query({ sql: TAKE, values: [bytes, token] });
    const [result] = await this.#connection.query({ sql: RAISE, values: [token, bytes] });
    if ((result as { readonly affectedRows: number }).affectedRows !== 1) return false;
    await this.#connection.query({ sql: 'SAVEPOINT quorate_fence' });
    return true;
  }

  async readMark(name: string): Promise<unknown> {
    const [rows] = await this.#connection.query({ sql: READ_MARK, values: [Buffer.from(name)], rowsAsArray: true });
    return (rows as readonly (readonly unknown[])[])[0]?.[0];
  }

  /** Throws if the savepoint set by `claim` is gone: DDL committed the transaction, or a deadlock rolled it back. */
  async assertOpen(): Promise<void> {
    try {
      await this.#connection.query({ sql: 'RELEASE SAVEPOINT quorate_fence' });
    } catch (error) {
      // Pass other errors through unchanged, such as a broken connection.
      throw propertyOf(error, 'errno') === SAVEPOINT_NOT_FOUND ? endedEarly(error) : error;
    }
  }

  async commit(): Promise<void> {
    await this.#connection.query({ sql: 'COMMIT' });
  }

  /** Autocommit stays off, so a later statement only begins another transaction. */
  unclaim(): Promise<void> {
    return this.rollback();
  }

  async rollback(): Promise<void> {
    await this.#connection.query({ sql: 'ROLLBACK' });
  }

  async release(): Promise<void> {
    try {
      if (!this.#hasAutocommit) await this.#connection.query({ sql: 'SET autocommit = @quorate_autocommit' });
    } catch {
      return this.discard();
    }
    this.#connection.release();
  }

  discard(): void {
    this.#connection.destroy();
  }
}
