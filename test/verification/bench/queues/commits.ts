/** The application of the `outbox` benchmark. Each transaction inserts an order and adds its job. */
import { Client } from 'pg';
import { type DrivenQueue, jobAt } from './driver.ts';

export const CONNECTIONS = 16;
const INSERT_ORDER = { name: 'order', text: 'INSERT INTO orders (tenant, total) VALUES ($1, $2)' };

export async function openConnections(database: string): Promise<readonly Client[]> {
  const open = async (): Promise<Client> => {
    const connection = new Client({ connectionString: `postgres://postgres@${database}` });
    await connection.connect();
    return connection;
  };
  const connections = await Promise.all(Array.from({ length: CONNECTIONS }, open));
  await connections[0]?.query('CREATE TABLE orders (id bigserial PRIMARY KEY, tenant text, total integer)');
  return connections;
}

/** All jobs of a group use one connection, so they commit in the order of their indexes. */
export async function commitJobs(
  connections: readonly Client[],
  queue: DrivenQueue,
  jobs: number,
  groups: number,
): Promise<void> {
  const { addIn } = queue;
  if (addIn === undefined) throw new Error('this queue cannot add a job in a transaction');
  const commitShare = async (connection: Client, share: number): Promise<void> => {
    for (let index = 0; index < jobs; index += 1) {
      if ((index % groups) % connections.length !== share) continue;
      const job = jobAt(index, groups);
      await connection.query('BEGIN');
      await connection.query({ ...INSERT_ORDER, values: [job.group, index] });
      await addIn(connection, job);
      await connection.query('COMMIT');
    }
  };
  await Promise.all(connections.map(commitShare));
}
