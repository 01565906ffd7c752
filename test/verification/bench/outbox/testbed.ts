/** One member, a PostgreSQL server with an outbox, and a process for the relay. */
import { join } from 'node:path';
import { Pool } from 'pg';
import { type Client, connect } from 'quorate';
import { createOutbox } from 'quorate/outbox';
import { RemoteProcess } from '../../../harness/remote-process.ts';
import type { Server } from '../queues/clients.ts';
import { type Cleanups, startPostgres, startServer } from '../queues/run.ts';
import type { RelayRequest } from './relay-process.ts';

/** A relay whose memory grows with the backlog exceeds this limit, which fails the run. */
export const RELAY_HEAP_MB_MAX = 128;

export interface Testbed {
  readonly member: Server;
  readonly database: string;
  readonly client: Client;
  readonly pool: Pool;
  readonly relay: RemoteProcess<RelayRequest>;
}

/** The relay is connected, and starts with the request `relay`. */
export async function startTestbed(nodeArgs: readonly string[], cleanups: Cleanups): Promise<Testbed> {
  const member = await startServer('quorate-1', nodeArgs, cleanups);
  const { endpoint: database } = await startPostgres(cleanups);
  const pool = new Pool({ connectionString: `postgres://postgres@${database}` });
  // The connections close after `end` has resolved, so the server's shutdown can still reach them.
  cleanups.push(() => pool.on('error', () => undefined).end());
  await createOutbox(pool);
  const client = await connect(member.endpoint, { timeout: 60_000 });
  cleanups.push(() => client.close());
  const relayArgs = [`--max-old-space-size=${RELAY_HEAP_MB_MAX}`, ...nodeArgs];
  const relay = new RemoteProcess<RelayRequest>(join(import.meta.dirname, 'relay-process.ts'), relayArgs);
  cleanups.push(() => relay.end());
  const pid = await relay.call<number>({ kind: 'connect', endpoint: member.endpoint, database });
  console.log(`PIDs: member ${member.pids?.[0]}, relay ${pid}`);
  return { member, database, client, pool, relay };
}
