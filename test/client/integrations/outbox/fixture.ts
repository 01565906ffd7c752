/** An outbox in its own schema, owned by a role that is no superuser, and a member in memory. */
import type { Pool, PoolClient, PoolConfig } from 'pg';
import { beforeAll, expect, onTestFinished } from 'vitest';
import { type Client, connect, type ConnectOptions, type Queue } from '../../../../client/index.ts';
import type { PgPool } from '../../../../client/integrations/fence/index.ts';
import { createOutbox, relayOutbox } from '../../../../client/integrations/outbox/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { createConfig, type ServerConfig, startServer } from '../../../../server/index.ts';
import { freePort } from '../../../harness/ports.ts';
import { useDatabase } from '../fence/databases.ts';
import { openPool } from '../fence/postgres-register.ts';

export type Fixture = Awaited<ReturnType<typeof openOutbox>>;

let schemas = 0;

export const range = (count: number, from = 0): number[] => Array.from({ length: count }, (_, at) => from + at);

/** Starts PostgreSQL for the suite, with the role `app`. */
export function usePostgres(): () => number {
  const port = useDatabase('postgres');
  beforeAll(async () => {
    const admin = openPool(port());
    await admin.query('CREATE ROLE app LOGIN CREATEDB; GRANT CREATE ON DATABASE postgres TO app');
    await admin.end();
  });
  return port;
}

async function configWith(flags: object): Promise<ServerConfig> {
  const [clients, peers] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  const urls = { 'listen-client-urls': clients, 'listen-peer-urls': peers, 'initial-advertise-peer-urls': peers };
  return createConfig({ 'data-dir': ':memory:', 'log-level': 'error', ...urls, ...flags });
}

/** With `flags`, the member has these settings, and listens on loopback. */
export async function openOutbox(port: number, flags?: object) {
  // Resources end in the reverse order of their creation.
  const resources = new AsyncDisposableStack();
  onTestFinished(() => resources.disposeAsync());
  const member = await startServer(flags === undefined ? { dataDir: ':memory:' } : await configWith(flags));
  resources.defer(() => member.stop());
  const logs: string[] = [];
  const log = (message: string): void => void logs.push(message);
  const logger = { ...silentLogger, warn: log, error: log };
  const newClient = async (options: ConnectOptions = {}, endpoint?: string): Promise<Client> =>
    resources.use(await connect(endpoint ?? member, { namespace: 'app/', timeout: 60_000, logger, ...options }));
  const schema = `shop${(schemas += 1)}`;
  const newPool = (config: PoolConfig = {}): Pool =>
    resources.adopt(openPool(port, { user: 'app', options: `-c search_path=${schema}`, ...config }), (one) =>
      one.end(),
    );
  const pool = newPool();
  await pool.query(`CREATE SCHEMA ${schema}`);
  await createOutbox(pool);
  const client = await newClient();

  /** Runs `work` until `stop` or the end of the test. */
  const start = (work: (signal: AbortSignal) => Promise<void>) => {
    const stopping = new AbortController();
    const ended = work(stopping.signal);
    const stop = (): Promise<void> => (stopping.abort(), ended);
    const settled = ended.catch(() => undefined);
    resources.defer(() => (stopping.abort(), settled));
    return { stop, ended };
  };
  const count = async (condition = 'true', on = pool): Promise<number> =>
    Number(
      (await on.query<{ count: string }>(`SELECT count(*) FROM quorate_outbox WHERE ${condition}`)).rows[0]?.count,
    );

  return {
    resources,
    member,
    client,
    pool,
    schema,
    logs,
    newClient,
    newPool,
    count,
    relay: (by: Client = client, on: PgPool = pool) => start((signal) => relayOutbox(by, on, { signal })),
    /** Returns a connection with an open transaction. */
    async begin(statement = 'BEGIN', on = pool): Promise<PoolClient> {
      const tx = resources.adopt(await on.connect(), (one) => one.release(true));
      await tx.query(statement);
      return tx;
    },
    /** Adds the jobs `from` to `to` in one transaction. `group` is an SQL expression, which may use the job's number `n`. */
    async addJobs(queue: string, from: number, to: number, group = 'NULL'): Promise<void> {
      const rows = 'generate_series($2::int, $3::int) AS n';
      await pool.query(`SELECT count(quorate_add_job($1, n::text, ${group})) FROM ${rows}`, [queue, from, to]);
    },
    untilCount: (rows: number, condition?: string, on?: Pool) => expect.poll(() => count(condition, on)).toBe(rows),
    /** Starts a consumer. Returns the values of the jobs that it has run, by group. */
    consume(queue: Queue<unknown>, concurrency = 1): Record<string, unknown[]> {
      const runs: Record<string, unknown[]> = {};
      start((signal) =>
        queue.process(({ group = '', value }) => void (runs[group] ??= []).push(value), { signal, concurrency }),
      );
      return runs;
    },
    untilIdle: (queue: Queue<unknown>) => expect.poll(() => depthOf(client, queue)).toBe(0),
  };
}

export async function depthOf(client: Client, queue: Queue<unknown>): Promise<number> {
  return Number((await client.kv.get(`queue/${queue.settings.name}/depth`))?.text() ?? 0);
}
