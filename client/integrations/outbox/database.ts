/** Sends the statements of a relay to PostgreSQL. */
import { withTimeout } from '../../calls/waiting.ts';
import { messageOf } from '../../core/quorate-error.ts';
import type { Clock } from '../../lib/clock.ts';
import type { PgPool } from '../fence/postgres.ts';

/** The deadline of a query, including its wait for a connection. */
const QUERY_MS = 10_000;

/**
 * Above READ COMMITTED, the relay's reads could make the application's transactions fail. The statistics of a table that
 * is usually empty would mislead the planner about a backlog, so only index scans are allowed.
 */
const SETTINGS = [
  'SET TRANSACTION ISOLATION LEVEL READ COMMITTED',
  `SET LOCAL statement_timeout = ${QUERY_MS}`,
  'SET LOCAL enable_seqscan = off',
  'SET LOCAL enable_bitmapscan = off',
  'SET LOCAL jit = off',
];

/** Statements select only text, which no type parser of the application changes. */
export type Fields = Readonly<Record<string, string | null>>;

/** Runs statements as one transaction, and returns the rows of each. */
export type Transact = (statements: readonly string[]) => Promise<readonly (readonly Fields[])[]>;

const ignore = (): void => undefined;

/**
 * The statements of a transaction travel in one message, so a paused process holds no lock, and a pooler can give each
 * transaction another session. Such a message has no parameters: see `bytesLiteral`.
 */
export function transactOn(pool: PgPool, clock: Clock, signal: AbortSignal): Transact {
  return async (statements) => {
    let isAbandoned = false;
    let discard = ignore;
    const send = async (): Promise<unknown> => {
      const connection = await pool.connect();
      if (isAbandoned) return connection.release();
      discard = () => connection.release(true);
      // If the connection breaks, `pg` rejects the query and also emits 'error', which needs a listener.
      connection.on('error', ignore);
      const results = await connection.query([...SETTINGS, ...statements].join(';\n'));
      if (isAbandoned) return undefined;
      discard = ignore;
      connection.removeListener('error', ignore);
      connection.release();
      return results;
    };
    try {
      const detail = `the pool or PostgreSQL has not responded within ${QUERY_MS} ms`;
      const results = await withTimeout(clock, { timeout: QUERY_MS, signal }, send(), detail);
      return (results as readonly { readonly rows: Fields[] }[]).slice(SETTINGS.length).map(({ rows }) => rows);
    } catch (error) {
      isAbandoned = true;
      discard();
      throw new DatabaseFailure(error);
    }
  };
}

/** Distinguishes a failed query from a failed request to the cluster. Both can end with DEADLINE_EXCEEDED. */
export class DatabaseFailure extends Error {
  constructor(cause: unknown) {
    super(`a query of the outbox has failed: ${messageOf(cause)}`, { cause });
  }
}

/** Hex digits need no escapes, whatever the session's settings. */
export function bytesLiteral(bytes: Buffer): string {
  return `decode('${bytes.toString('hex')}', 'hex')`;
}

export function textLiteral(text: string): string {
  return `convert_from(${bytesLiteral(Buffer.from(text))}, 'UTF8')`;
}
