/** Graphile Worker with a named queue per group, and pg-boss with `key_strict_fifo`, each with its fastest settings. */
import { setTimeout as delay } from 'node:timers/promises';
import type * as Pg from 'pg';
import { CONCURRENCY, type Driver } from './driver.ts';
import { importPeer } from './peer-packages.ts';

interface Payload {
  readonly index: number;
}

interface GraphileWorker {
  Logger: new (factory: () => (level: string, message: string) => void) => object;
  makeWorkerUtils(
    this: void,
    options: object,
  ): Promise<{
    migrate(): Promise<void>;
    addJob(task: string, payload: Payload, options: object): Promise<unknown>;
    addJobs(jobs: readonly object[]): Promise<unknown>;
  }>;
  runTaskList(this: void, options: object, tasks: object, pool: Pg.Pool): { gracefulShutdown(): Promise<void> };
}

interface PgBoss {
  PgBoss: new (
    options: object,
  ) => {
    start(): Promise<unknown>;
    createQueue(name: string, options: object): Promise<void>;
    send(name: string, data: Payload, options: object): Promise<unknown>;
    insert(name: string, jobs: readonly object[]): Promise<unknown>;
    fetch(name: string, options: object): Promise<{ readonly id: string; readonly data: Payload }[]>;
    complete(name: string, ids: readonly string[]): Promise<unknown>;
  };
}

const POOL_SIZE = 10;
const GRAPHILE_POLL_MS = 10;
/** A third of the groups. With larger batches, one consumer locks all named queues. */
const GRAPHILE_BATCH_SIZE = 100;
const GRAPHILE_ADD_JOB = { name: 'job', text: 'SELECT FROM graphile_worker.add_job($1, $2, queue_name => $3)' };
/** Each fetch scans the whole backlog, so it is fastest to fetch the head of every group, and to poll rarely. */
const PG_BOSS_BATCH_SIZE = 300;
const PG_BOSS_POLL_MS = 50;

async function openPool(endpoint: string): Promise<Pg.Pool> {
  const { Pool } = await importPeer<typeof Pg>('pg');
  // The connections stay open while the other systems take their turns.
  const pool = new Pool({ connectionString: `postgres://postgres@${endpoint}`, max: POOL_SIZE, idleTimeoutMillis: 0 });
  const crash = (error: Error): never => {
    throw error;
  };
  return pool.on('error', crash).on('connect', (client) => client.on('error', crash));
}

export async function connectGraphileWorker(endpoint: string): Promise<Driver> {
  const { Logger, makeWorkerUtils, runTaskList } = await importPeer<GraphileWorker>('graphile-worker');
  const pgPool = await openPool(endpoint);
  const logger = new Logger(() => (level, message) => {
    if (level === 'error') console.error(message);
  });
  const utils = await makeWorkerUtils({ pgPool, logger });
  await utils.migrate();
  const worker = {
    concurrentJobs: CONCURRENCY,
    pollInterval: GRAPHILE_POLL_MS,
    localQueue: { size: GRAPHILE_BATCH_SIZE },
    completeJobBatchDelay: 0,
  };
  return {
    afterFill: () => pgPool.query('VACUUM ANALYZE graphile_worker._private_jobs, graphile_worker._private_job_queues'),
    open: async (task) => ({
      add: ({ index, group }) => utils.addJob(task, { index }, { queueName: group }),
      addMany: (jobs) =>
        utils.addJobs(jobs.map(({ index, group }) => ({ identifier: task, payload: { index }, queueName: group }))),
      addIn: (connection, { index, group }) =>
        connection.query({ ...GRAPHILE_ADD_JOB, values: [task, JSON.stringify({ index }), group] }),
      isDrained: async () => (await pgPool.query('SELECT FROM graphile_worker._private_jobs LIMIT 1')).rowCount === 0,
      async consume(handle) {
        const tasks = { [task]: async ({ index }: Payload) => handle(index) };
        const workers = runTaskList({ logger, noHandleSignals: true, preset: { worker } }, tasks, pgPool);
        return () => workers.gracefulShutdown();
      },
    }),
  };
}

export async function connectPgBoss(endpoint: string): Promise<Driver> {
  const { PgBoss } = await importPeer<PgBoss>('pg-boss');
  const pool = await openPool(endpoint);
  const db = { executeSql: (text: string, values?: unknown[]) => pool.query(text, values) };
  const boss = new PgBoss({ db, supervise: false, schedule: false });
  await boss.start();
  return {
    afterFill: () => pool.query('VACUUM ANALYZE pgboss.job'),
    async open(name) {
      await boss.createQueue(name, { policy: 'key_strict_fifo', partition: true });
      return {
        add: ({ index, group }) => boss.send(name, { index }, { singletonKey: group }),
        addMany: (jobs) =>
          boss.insert(
            name,
            jobs.map(({ index, group }) => ({ data: { index }, singletonKey: group })),
          ),
        addIn(connection, { index, group }) {
          const executeSql = (text: string, values: unknown[]) => connection.query({ name, text, values });
          return boss.send(name, { index }, { singletonKey: group, db: { executeSql } });
        },
        async isDrained() {
          const unfinished = "SELECT FROM pgboss.job WHERE name = $1 AND state <> 'completed' LIMIT 1";
          return (await pool.query(unfinished, [name])).rowCount === 0;
        },
        // `work` pauses for at least 500 ms after a batch that is not full, so a loop of `fetch` and `complete` is faster.
        async consume(handle) {
          const stop = new AbortController();
          const loop = async (): Promise<void> => {
            while (!stop.signal.aborted) {
              const jobs = await boss.fetch(name, { batchSize: PG_BOSS_BATCH_SIZE });
              for (const job of jobs) handle(job.data.index);
              const ids = jobs.map(({ id }) => id);
              await (ids.length === 0 ? delay(PG_BOSS_POLL_MS) : boss.complete(name, ids));
            }
          };
          const running = loop();
          return () => {
            stop.abort();
            return running;
          };
        },
      };
    },
  };
}
