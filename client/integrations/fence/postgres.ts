/** Fencing for PostgreSQL. The `pg` driver is typed structurally and never imported. */
import { propertyOf, QuorateError } from '../../core/quorate-error.js';
import { type IsolationLevel, type SqlTransaction, endedEarly } from './sql-transaction.js';

/** A client checked out of a `pg` pool. */
export interface PgConnection {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly unknown[]; readonly command: string }>;
  on(event: 'error', listener: (error: Error) => void): unknown;
  removeListener(event: 'error', listener: (error: Error) => void): unknown;
  release(destroy?: boolean): void;
}

/** A `Pool` of `pg`. */
export interface PgPool {
  connect(): Promise<PgConnection>;
}

/** The connection type of a `pg` pool. `ReturnType` alone would pick the last `connect` overload, the callback form. */
export type PgConnectionOf<Pool extends PgPool> = Pool extends {
  connect: { (): Promise<infer Connection extends PgConnection>; (done: never): void };
}
  ? Connection
  : Awaited<ReturnType<Pool['connect']>>;

/** Creates the fence table. The advisory lock is needed because concurrent `CREATE TABLE IF NOT EXISTS` can fail. */
const CREATE = `
  SELECT pg_advisory_xact_lock(hashtext('quorate fences'));
  CREATE TABLE IF NOT EXISTS fences (name text PRIMARY KEY, token bigint NOT NULL)`;

/** Stores the token, or returns no row if the stored one is higher. Waits for a concurrent writer of the row. */
const CLAIM = `
  INSERT INTO fences AS mark (name, token) VALUES ($1, $2)
  ON CONFLICT (name) DO UPDATE SET token = excluded.token WHERE mark.token <= excluded.token
  RETURNING token`;

/** Sets a savepoint in the same round trip as BEGIN. If it is gone later, the callback ended the transaction early. */
const SAVEPOINT = 'SAVEPOINT quorate_fence';

/** SQLSTATE in_failed_sql_transaction: an earlier statement failed, and the callback ignored the error. */
const FAILED = '25P02';
/** SQLSTATEs no_active_sql_transaction and invalid_savepoint_specification: the transaction has already ended. */
const OVER: readonly unknown[] = ['25P01', '3B001'];

/** Creates the fence table, and runs the statements `others` under the same advisory lock. */
export async function createPgTables(pool: PgPool, ...others: readonly string[]): Promise<void> {
  const connection = await pool.connect();
  // If the connection breaks, `pg` rejects the query and also emits 'error', which needs a listener.
  const ignore = (): void => undefined;
  connection.on('error', ignore);
  let isDone = false;
  try {
    await connection.query([CREATE, ...others].join(';'));
    isDone = true;
    connection.removeListener('error', ignore);
  } finally {
    connection.release(!isDone);
  }
}

export class PgTransaction implements SqlTransaction {
  readonly remedy: string = 'Pass { evictStale: true } in all holders, or set idle_in_transaction_session_timeout';
  readonly #connection: PgConnection;
  readonly #level: IsolationLevel | undefined;
  #broken: Error | undefined;

  constructor(connection: PgConnection, level: IsolationLevel | undefined) {
    this.#connection = connection;
    this.#level = level;
    // `pg` emits 'error' when an idle connection breaks. Without a listener, that would crash the process.
    connection.on('error', this.#onError);
  }

  readonly #onError = (error: Error): void => {
    this.#broken ??= error;
  };

  /** Pool wrappers often drop the argument of `release`, and so return a discarded connection to the pool. */
  get canClose(): boolean {
    return this.#connection.release.length > 0;
  }

  protected get isBroken(): boolean {
    return this.#broken !== undefined;
  }

  async begin(): Promise<void> {
    const begin = this.#level === undefined ? 'BEGIN' : `BEGIN ISOLATION LEVEL ${this.#level}`;
    await this.#connection.query(`${begin}; ${SAVEPOINT}`);
  }

  async claim(name: string, token: number): Promise<boolean> {
    const { rows } = await this.#connection.query(CLAIM, [name, token]);
    return rows.length > 0;
  }

  /** Throws if the connection broke. It does not check whether the transaction has ended early; `commit` does that. */
  async assertOpen(): Promise<void> {
    if (this.#broken !== undefined) throw this.#broken;
  }

  async commit(statements = 'COMMIT'): Promise<void> {
    try {
      await this.#connection.query(`RELEASE ${SAVEPOINT}; ${statements}`);
    } catch (error) {
      const code = propertyOf(error, 'code');
      if (code === FAILED) throw new QuorateError('ROLLED_BACK', { cause: error });
      throw OVER.includes(code) ? endedEarly(error) : error;
    }
  }

  async rollback(): Promise<void> {
    await this.#connection.query('ROLLBACK');
  }

  release(): void {
    this.#connection.removeListener('error', this.#onError);
    this.#connection.release();
  }

  discard(): void {
    // Keep the error listener, because the connection may emit an error while it closes.
    this.#connection.release(true);
  }
}
