/** GroupMQ and BullMQ, each with its fastest settings. Neither keeps completed jobs. */
import type * as IoRedis from 'ioredis';
import { CONCURRENCY, type Driver, type NewJob } from './driver.ts';
import { importPeer } from './peer-packages.ts';

interface Job {
  readonly data: { readonly index: number };
}

interface GroupMq {
  Queue: new (
    options: object,
  ) => {
    add(job: object): Promise<unknown>;
    getActiveCount(): Promise<number>;
    getWaitingCount(): Promise<number>;
  };
  Worker: new (options: object) => { close(): Promise<void> };
}

interface BullMq {
  Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: object): Promise<unknown>;
    addBulk(jobs: readonly object[]): Promise<unknown>;
    getJobCountByTypes(...types: string[]): Promise<number>;
  };
  Worker: new (name: string, handler: (job: Job) => Promise<void>, options: object) => { close(): Promise<void> };
}

/** GroupMQ sends concurrent adds in one script call. Two such batches are in flight with 64 callers. */
const AUTO_BATCH = { size: 32, maxWaitMs: 1 };

/** `enableAutoPipelining` stays off, because it slows down the consumers of both libraries. */
async function connectRedis(endpoint: string): Promise<IoRedis.Redis> {
  const { Redis } = await importPeer<typeof IoRedis>('ioredis');
  const redis = new Redis(`redis://${endpoint}`, { maxRetriesPerRequest: null });
  await redis.ping();
  return redis;
}

export async function connectGroupMq(endpoint: string): Promise<Driver> {
  const { Queue, Worker } = await importPeer<GroupMq>('groupmq');
  const redis = await connectRedis(endpoint);
  return {
    async open(namespace) {
      const queue = new Queue({ redis, namespace, keepCompleted: 0, autoBatch: AUTO_BATCH });
      const add = ({ index, group }: NewJob): Promise<unknown> => queue.add({ groupId: group, data: { index } });
      return {
        add,
        addMany: (jobs) => Promise.all(jobs.map(add)),
        isDrained: async () => (await queue.getActiveCount()) === 0 && (await queue.getWaitingCount()) === 0,
        async consume(handle) {
          const handler = async (job: Job): Promise<void> => handle(job.data.index);
          const worker = new Worker({ queue, handler, concurrency: CONCURRENCY });
          return () => worker.close();
        },
      };
    },
  };
}

export async function connectBullMq(endpoint: string): Promise<Driver> {
  const { Queue, Worker } = await importPeer<BullMq>('bullmq');
  const connection = await connectRedis(endpoint);
  return {
    async open(name) {
      const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } });
      return {
        add: ({ index }) => queue.add('job', { index }),
        addMany: (jobs) => queue.addBulk(jobs.map(({ index }) => ({ name: 'job', data: { index } }))),
        isDrained: async () => (await queue.getJobCountByTypes('waiting', 'active', 'delayed', 'failed')) === 0,
        async consume(handle) {
          const options = { connection, concurrency: CONCURRENCY };
          const worker = new Worker(name, async (job) => handle(job.data.index), options);
          return () => worker.close();
        },
      };
    },
  };
}
