/**
 * One instance of ledger-service.ts. Start three, and then freeze, kill or stop any of them.
 *
 *   PGUSER=postgres npx tsx ledger-app.ts NAME
 */
import { Pool } from 'pg';
import { connect } from 'quorate';
import { createTables, runLedger } from './ledger-service.js';

const name = process.argv[2] ?? `instance ${process.pid}`;
const pool = new Pool({ application_name: name });
pool.on('error', console.error); // without a listener, a restart of PostgreSQL ends the process
await createTables(pool);

const client = await connect(process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379');
const onError = (error: unknown): void => console.error(`${name} continues after ${String(error)}`);
const stopping = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => stopping.abort());
await runLedger({ name, client, pool, log: console.log, onError }, stopping.signal);
await pool.end();
