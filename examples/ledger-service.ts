/**
 * A ledger in PostgreSQL. Every instance books deposits under a lock, and the leader also writes statements. All writes
 * are fenced, so a frozen instance neither overwrites nor blocks the others. ledger-app.ts runs the service, and
 * ledger-failover.ts tests it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Pool } from 'pg';
import { type Client, type Grant, isQuorateError, type Term } from 'quorate';
import { createFences, fenced } from 'quorate/fence';

const TTL_MS = 5_000;
/** Ends the transaction of a frozen former holder, which would otherwise keep the fence's row locked. */
const FENCING = { evictStale: true };

export interface Ledger {
  readonly name: string;
  readonly client: Client;
  readonly pool: Pool;
  readonly log: (line: string) => void;
  /** Receives the error of a failed transaction. The service then continues with the next one. */
  readonly onError: (error: unknown) => void;
}

export async function createTables(pool: Pool): Promise<void> {
  await createFences(pool);
  // Without the advisory lock, CREATE TABLE can fail if several instances start together.
  await pool.query(`
    SELECT pg_advisory_xact_lock(hashtext('ledger tables'));
    CREATE TABLE IF NOT EXISTS ledger AS SELECT 0 AS balance;
    CREATE TABLE IF NOT EXISTS deposits (id serial PRIMARY KEY, instance text NOT NULL, token bigint NOT NULL);
    CREATE TABLE IF NOT EXISTS statements (id serial PRIMARY KEY, balance int NOT NULL, token bigint NOT NULL)`);
}

/** Runs until `signal` aborts, and then finishes its transactions and closes the client. */
export async function runLedger(ledger: Ledger, signal: AbortSignal): Promise<void> {
  const { client, onError } = ledger;
  const options = { ttl: TTL_MS, signal };
  const [mutex, election] = [client.mutex('ledger'), client.election('statements')];

  async function repeat(task: () => Promise<void>): Promise<void> {
    while (!signal.aborted) {
      await task().catch((error: unknown) => {
        // CANCELED means that the stop signal arrived while this instance was waiting for its turn.
        if (!isQuorateError(error, 'CANCELED')) onError(error);
      });
      await pause(signal);
    }
  }

  await Promise.all([
    repeat(() => mutex.run((lock) => deposit(ledger, lock), options)),
    repeat(() => election.lead((term) => writeStatements(ledger, term), options)),
  ]);
  await client.close();
}

/** After OUTCOME_UNKNOWN, the deposit may be booked. A service that retries deposits needs a unique key for each. */
async function deposit({ name, pool, log }: Ledger, lock: Grant): Promise<void> {
  await fenced(
    pool,
    { name: 'ledger', grant: lock },
    async (tx) => {
      const { rows } = await tx.query('SELECT balance FROM ledger');
      await sleep(500); // stands for a call to the bank
      await tx.query('UPDATE ledger SET balance = $1', [rows[0].balance + 1]);
      await tx.query('INSERT INTO deposits (instance, token) VALUES ($1, $2)', [name, lock.token]);
    },
    FENCING,
  );
  log(`${name} has booked a deposit with token ${lock.token}`);
}

/** The election has its own fence, because the lock's newer tokens would fence off a leader that is still valid. */
async function writeStatements({ name, pool, log }: Ledger, term: Term): Promise<void> {
  const insert = 'INSERT INTO statements (balance, token) SELECT balance, $1 FROM ledger';
  while (!term.stopSignal.aborted) {
    await fenced(pool, { name: 'statements', grant: term }, (tx) => tx.query(insert, [term.token]), FENCING);
    log(`${name} has written a statement in term ${term.token}`);
    await pause(term.stopSignal);
  }
}

function pause(signal: AbortSignal): Promise<void> {
  return sleep(2_000, undefined, { signal }).catch(() => undefined);
}
