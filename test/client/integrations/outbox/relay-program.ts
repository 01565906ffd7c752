/** Relays an outbox until SIGTERM. Its arguments are the cluster's endpoint, PostgreSQL's port, and the schema. */
import pg from 'pg';
import { connect } from '../../../../client/index.ts';
import { relayOutbox } from '../../../../client/integrations/outbox/index.ts';

const [endpoint, port, schema] = process.argv.slice(2);
const database = { host: '127.0.0.1', port: Number(port), user: 'app', database: 'postgres' };
const pool = new pg.Pool({ ...database, options: `-c search_path=${schema}` });
const client = await connect(endpoint, { namespace: 'app/' });
process.once('SIGTERM', () => void client.close());
await relayOutbox(client, pool);
await client.close();
await pool.end();
