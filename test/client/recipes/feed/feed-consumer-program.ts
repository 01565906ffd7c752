/**
 * A process that copies a prefix into PostgreSQL until it is killed. Arguments: `ENDPOINT PREFIX POSTGRES_PORT`. After
 * SIGUSR2, it kills itself between the next commit in PostgreSQL and the commit of the cursor in the cluster.
 */
import { connect, type FeedSink } from '../../../../client/index.ts';
import { postgresSink } from '../../../../client/integrations/fence/index.ts';
import { Pool } from 'pg';
import { applyBatch } from './postgres-copy.ts';

const TTL_MS = 2_000;

const [endpoint = '', prefix = '', port] = process.argv.slice(2);
const pool = new Pool({
  host: '127.0.0.1',
  port: Number(port),
  user: 'postgres',
  // Without this timeout, a consumer that is paused inside a transaction blocks the next consumer.
  idle_in_transaction_session_timeout: 2 * TTL_MS,
});
const sink = postgresSink(pool, applyBatch);
let diesAfterCommit = false;
process.once('SIGUSR2', () => (diesAfterCommit = true));
const store: FeedSink['store'] = async (...args) => {
  await sink.store(...args);
  if (diesAfterCommit) process.kill(process.pid, 'SIGKILL');
};
const client = await connect(endpoint, { connectTimeout: 60_000 });
await client.feed('copy', { prefix }).consume({ ...sink, store }, { ttl: TTL_MS });
