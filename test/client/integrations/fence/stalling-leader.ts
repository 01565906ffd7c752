/**
 * A candidate that writes to PostgreSQL while it leads. One with `hangs` stops inside its second transaction, between the
 * read and the write, until its parent sends a message.
 */
import { once } from 'node:events';
import type { PoolClient } from 'pg';
import { connect, reportProgress, type Term } from '../../../../client/index.ts';
import { fenced } from '../../../../client/integrations/fence/index.ts';
import { openPool } from './postgres-register.ts';

export interface Order {
  readonly name: string;
  readonly endpoints: readonly string[];
  readonly port: number;
  readonly method: 'quorate_claim' | 'fenced';
  readonly progressTimeout: number;
  readonly idleMs: number;
  readonly hangs: boolean;
}

export interface Report {
  readonly kind: 'committed' | 'hanging' | 'rejected';
  /** Epoch milliseconds. */
  readonly at: number;
  /** The code of the error that has rejected a write. */
  readonly code?: unknown;
}

const { name, endpoints, port, method, progressTimeout, idleMs, hangs } = JSON.parse(process.argv[2] ?? '') as Order;
const client = await connect(endpoints, { name, connectTimeout: 60_000 });
const pool = openPool(port);
// PostgreSQL ends the session of an idle transaction, which would otherwise end the process.
pool.on('connect', (connection) => connection.on('error', () => undefined));
process.on('disconnect', () => process.exit());

function report(kind: Report['kind'], code?: unknown): void {
  process.send?.({ kind, at: Date.now(), code } satisfies Report);
}

async function claimed(term: Term, body: (tx: PoolClient) => Promise<void>): Promise<void> {
  if (method === 'fenced') return fenced(pool, { name: method, grant: term }, body);
  const tx = await pool.connect();
  try {
    await tx.query('BEGIN');
    await tx.query('SELECT quorate_claim($1, $2, $3)', [method, term.token, idleMs]);
    await body(tx);
    await tx.query('COMMIT');
    tx.release();
  } catch (error) {
    tx.release(true);
    throw error;
  }
}

function append(term: Term, beforeWrite?: () => Promise<unknown>): Promise<void> {
  const work = claimed(term, async (tx) => {
    await tx.query('SELECT count(*) FROM entries');
    await beforeWrite?.();
    await tx.query('INSERT INTO entries (method, writer) VALUES ($1, $2)', [method, name]);
  });
  return work.then(
    () => report('committed'),
    (error: { readonly code?: unknown }) => report('rejected', error.code),
  );
}

async function lead(term: Term): Promise<void> {
  await append(term);
  reportProgress(term);
  if (!hangs) {
    setInterval(() => reportProgress(term), 100);
    await once(term.stopSignal, 'abort');
    return;
  }
  await append(term, () => {
    report('hanging');
    return once(process, 'message');
  });
  // The application retries with the token of its old term.
  await append(term);
}

await client.election(method).lead(lead, { restart: true, progressTimeout });
