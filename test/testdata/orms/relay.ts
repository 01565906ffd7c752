/** `relay.ts URL ENDPOINT NAMESPACE` relays an outbox until SIGTERM. */
import { Pool } from 'pg';
import { connect } from 'quorate';
import { relayOutbox } from 'quorate/outbox';

const [connectionString, endpoint = '', namespace = ''] = process.argv.slice(2);
const pool = new Pool({ connectionString });
const client = await connect(endpoint, { namespace });
process.once('SIGTERM', () => void client.close());
await relayOutbox(client, pool);
await pool.end();
