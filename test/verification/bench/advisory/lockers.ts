/** The same work on a table of accounts, protected by advisory locks or by Quorate's locks. */
import { setTimeout as delay } from 'node:timers/promises';
import type * as Quorate from 'quorate';
import { Pool, type PoolClient, type PoolConfig } from 'pg';
import { TTL_SECONDS } from '../contender.ts';

/** `advisory` has a connection for each held lock, and `shared` one connection for all locks of a process. */
export const FORMS = ['advisory', 'shared', 'quorate'] as const;
export type Form = (typeof FORMS)[number];

export const LONG_HOLDS = 500;
/** A statement that waits for a lock would block all other locks of a shared connection, so its waiters poll. */
const SHARED_RETRY_MS = 50;
/** `importSdk` would also load the clients of all other systems, in each of many holder processes. */
const BUILT_SDK = new URL('../../../../dist/client/index.js', import.meta.url);
const ignore = (): void => undefined;

export interface Addresses {
  readonly postgresPort: number;
  /** host:port of Quorate's leader. */
  readonly endpoint: string;
}

export interface HoldOptions {
  /** PostgreSQL's `idle_session_timeout`, or Quorate's `progressTimeout` and `ttl`. Default: each system's defaults. */
  readonly limitMs?: number;
  readonly releaseOnDisconnect?: boolean;
}

/** A lock on one account that outlasts transactions. */
export interface Hold {
  /** Returns the balance, in a transaction of its own. */
  read(): Promise<number>;
  /** Sets the balance in a transaction of its own, and restarts the limit of the hold. */
  write(balance: number): Promise<void>;
  /** Runs a query that is no progress, like a loop that waits for a row that never appears. */
  poll(): Promise<unknown>;
  release(): Promise<unknown>;
}

export interface Locker {
  /** Reads the balance and writes it plus 1, in one transaction under the account's lock. */
  increment(account: number): Promise<void>;
  acquire(account: number): Promise<Hold>;
  /** Returns whether another locker holds the account's lock. */
  isTaken(account: number): Promise<boolean>;
  close(): Promise<unknown>;
}

type Connection = Pool | PoolClient;

export async function openLocker(form: Form, addresses: Addresses, options: HoldOptions = {}): Promise<Locker> {
  return { advisory: openAdvisory, shared: openShared, quorate: openQuorate }[form](addresses, options);
}

/** Returns a pool that keeps its idle connections. Its default size is the driver's, which is ten. */
export function openPool({ postgresPort }: Addresses, config: PoolConfig = {}): Pool {
  const pool = new Pool({ host: '127.0.0.1', port: postgresPort, user: 'postgres', idleTimeoutMillis: 0, ...config });
  // The next query of a session that has ended rejects, so the events add nothing.
  return pool.on('error', ignore).on('connect', (connection) => connection.on('error', ignore));
}

function openAdvisory(addresses: Addresses, options: HoldOptions): Locker {
  const pool = openPool(addresses, { max: LONG_HOLDS, ...idleLimitOf(options) });
  return {
    ...transactionLocksOf(pool),
    async acquire(account) {
      const connection = await pool.connect();
      await execute(connection, 'SELECT pg_advisory_lock($1)', [account]);
      return {
        read: () => readBalance(connection, account),
        write: (balance) => writeBalance(connection, account, balance),
        poll: () => readBalance(connection, account),
        release: () => unlock(connection, account).finally(() => connection.release()),
      };
    },
    close: () => pool.end(),
  };
}

function openShared(addresses: Addresses, options: HoldOptions): Locker {
  const pool = openPool(addresses);
  // A pool of one connection queues the statements of all holds.
  const session = openPool(addresses, { max: 1, ...idleLimitOf(options) });
  return {
    ...transactionLocksOf(pool),
    async acquire(account) {
      while (!(await execute(session, 'SELECT pg_try_advisory_lock($1)', [account]))) await delay(SHARED_RETRY_MS);
      return {
        read: () => readBalance(pool, account),
        async write(balance) {
          await writeBalance(pool, account, balance);
          if (options.limitMs !== undefined) await session.query('SELECT 1');
        },
        poll: () => readBalance(pool, account),
        release: () => unlock(session, account),
      };
    },
    close: () => Promise.all([pool.end(), session.end()]),
  };
}

function transactionLocksOf(pool: Pool): Pick<Locker, 'increment' | 'isTaken'> {
  return {
    increment: (account) =>
      transaction(pool, async (connection) => {
        await execute(connection, 'SELECT pg_advisory_xact_lock($1)', [account]);
        await incrementBalance(connection, account);
      }),
    isTaken: async (account) => !(await execute(pool, 'SELECT pg_try_advisory_xact_lock($1)', [account])),
  };
}

function idleLimitOf({ limitMs }: HoldOptions): PoolConfig {
  return limitMs === undefined ? {} : { options: `-c idle_session_timeout=${limitMs}` };
}

async function unlock(connection: Connection, account: number): Promise<void> {
  const wasHeld = await execute(connection, 'SELECT pg_advisory_unlock($1)', [account]);
  if (!wasHeld) throw new Error(`the advisory lock of account ${account} was lost`);
}

async function openQuorate(addresses: Addresses, options: HoldOptions): Promise<Locker> {
  const { connect, reportProgress }: typeof Quorate = await import(BUILT_SDK.href);
  // The benchmark provokes the losses that the client would log as warnings.
  const logger = { debug: ignore, info: ignore, warn: ignore, error: console.error };
  const client = await connect(addresses.endpoint, { logger });
  const pool = openPool(addresses);
  const nameOf = (account: number): string => `account/${account}`;
  const { limitMs, releaseOnDisconnect = false } = options;
  const ttl = limitMs ?? TTL_SECONDS * 1_000;
  const holdOptions = { ttl, progressTimeout: limitMs, releaseOnDisconnect };

  function claimed<T>(lock: { name: string; token: number }, body: (connection: PoolClient) => Promise<T>): Promise<T> {
    return transaction(pool, async (connection) => {
      await execute(connection, 'SELECT quorate_claim($1, $2, $3)', [lock.name, lock.token, ttl]);
      return body(connection);
    });
  }

  return {
    increment: (account) =>
      client.locks.request(nameOf(account), { waitForRelease: false }, (lock) =>
        claimed(lock, (connection) => incrementBalance(connection, account)),
      ),
    // `progressTimeout` applies only to a callback, so the callback waits until the hold is released.
    acquire: (account) =>
      new Promise((resolve, reject) => {
        const request: Promise<void> = client.locks.request(nameOf(account), holdOptions, (lock) => {
          return new Promise<void>((endCallback) => {
            resolve({
              read: () => claimed(lock, (connection) => readBalance(connection, account)),
              async write(balance) {
                await claimed(lock, (connection) => writeBalance(connection, account, balance));
                reportProgress(lock);
              },
              poll: () => readBalance(pool, account),
              release() {
                endCallback();
                return request;
              },
            });
          });
        });
        request.catch(reject);
      }),
    isTaken: (account) => client.locks.request(nameOf(account), { ifAvailable: true }, (lock) => lock === null),
    close: () => Promise.all([client.close(), pool.end()]),
  };
}

async function transaction<T>(pool: Pool, body: (connection: PoolClient) => Promise<T>): Promise<T> {
  const connection = await pool.connect();
  try {
    await connection.query('BEGIN');
    const result = await body(connection);
    await connection.query('COMMIT');
    connection.release();
    return result;
  } catch (error) {
    connection.release(true);
    throw error;
  }
}

/** Reads and writes in two statements, so that two holders would lose an update. */
async function incrementBalance(connection: Connection, account: number): Promise<void> {
  const balance = await readBalance(connection, account);
  await writeBalance(connection, account, balance + 1);
}

export async function readBalance(connection: Connection, account: number): Promise<number> {
  return Number(await execute(connection, 'SELECT balance FROM accounts WHERE id = $1', [account]));
}

async function writeBalance(connection: Connection, account: number, balance: number): Promise<void> {
  await execute(connection, 'UPDATE accounts SET balance = $2 WHERE id = $1', [account, balance]);
}

/** Runs a prepared statement, and returns the first column of its first row. */
async function execute(connection: Connection, text: string, values: unknown[]): Promise<unknown> {
  const { rows } = await connection.query<unknown[]>({ name: text, text, values, rowMode: 'array' });
  return rows[0]?.[0];
}
