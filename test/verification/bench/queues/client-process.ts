/** A child process that is the producer or a consumer of one system. Times are from `monotonicMs`. */
import { setTimeout as delay } from 'node:timers/promises';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { serve } from '../../../harness/remote-process.ts';
import { commitJobs, openConnections } from './commits.ts';
import { type DrivenQueue, type Driver, jobAt, type Peer } from './driver.ts';
import { connectGraphileWorker, connectPgBoss } from './postgres-drivers.ts';
import { connectQuorate } from './quorate-driver.ts';
import { connectBullMq, connectGroupMq } from './redis-drivers.ts';

export type Library = Peer | 'quorate';

export type ClientRequest =
  | { readonly kind: 'connect'; readonly library: Library; readonly endpoint: string }
  | { readonly kind: 'open'; readonly name: string }
  | { readonly kind: 'connect-database'; readonly database: string }
  | { readonly kind: 'fill' | 'commit'; readonly jobs: number; readonly groups: number }
  | { readonly kind: 'add'; readonly seconds: number; readonly callers: number; readonly groups: number }
  | { readonly kind: 'latency'; readonly jobs: number; readonly groups: number }
  | { readonly kind: 'consume' | 'count' | 'until-drained' | 'stop' };

export interface Start {
  readonly index: number;
  readonly at: number;
}

export interface Consumed {
  readonly starts: readonly Start[];
  readonly cpuMicros: number;
}

const CONNECTORS: Readonly<Record<Library, (endpoint: string) => Promise<Driver>>> = {
  quorate: connectQuorate,
  groupmq: connectGroupMq,
  bullmq: connectBullMq,
  'graphile-worker': connectGraphileWorker,
  'pg-boss': connectPgBoss,
};
/** PostgreSQL's queues order jobs by the time of their transaction, so a bulk insert may have one job per group. */
const FILL_BATCH_MAX = 300;
/** The pause before a lone job, in which the previous job is acknowledged. */
const IDLE_MS = 10;

// Only a regular exit writes a CPU profile.
process.once('SIGTERM', () => process.exit());

let connect: () => Promise<Driver>;
let driver: Driver;
let queueName: string;
let queue: DrivenQueue;
let connections: Awaited<ReturnType<typeof openConnections>>;
let starts: Start[];
let cpuAtStart: NodeJS.CpuUsage;
let stopConsumer: () => Promise<unknown>;

async function fill(jobs: number, groups: number): Promise<void> {
  const batchSize = groups === 0 ? FILL_BATCH_MAX : Math.min(groups, FILL_BATCH_MAX);
  for (let first = 0; first < jobs; first += batchSize) {
    const length = Math.min(batchSize, jobs - first);
    await queue.addMany(Array.from({ length }, (_, offset) => jobAt(first + offset, groups)));
  }
  await driver.afterFill?.();
}

/** Returns the adds per second. */
async function measureAdds(seconds: number, callers: number, groups: number): Promise<number> {
  const startedAt = monotonicMs();
  let added = 0;
  const repeat = async (): Promise<void> => {
    while (monotonicMs() < startedAt + seconds * 1_000) {
      added += 1;
      await queue.add(jobAt(added, groups));
    }
  };
  await Promise.all(Array.from({ length: callers }, repeat));
  return added / ((monotonicMs() - startedAt) / 1_000);
}

/** Returns the time from each call of `add` to the start of its job, in a consumer with a connection of its own. */
async function measureLatencies(jobs: number, groups: number): Promise<number[]> {
  let onStart: ((at: number) => void) | undefined;
  const consumed = await (await connect()).open(queueName);
  const stop = await consumed.consume(() => onStart?.(monotonicMs()));
  const latencies = [];
  for (let index = 0; index < jobs; index += 1) {
    await delay(IDLE_MS);
    const started = new Promise<number>((resolve) => (onStart = resolve));
    const addedAt = monotonicMs();
    await queue.add(jobAt(index, groups));
    latencies.push((await started) - addedAt);
  }
  await stop();
  return latencies;
}

/** Returns the time at which the first check that found the queue drained was sent. */
async function untilDrained(): Promise<number> {
  for (;;) {
    const sentAt = monotonicMs();
    if (await queue.isDrained()) return sentAt;
    await delay(1);
  }
}

serve<ClientRequest>(async (request): Promise<Consumed | number[] | number | void> => {
  switch (request.kind) {
    case 'connect':
      connect = () => CONNECTORS[request.library](request.endpoint);
      driver = await connect();
      return process.pid;
    case 'open':
      queueName = request.name;
      queue = await driver.open(queueName);
      return;
    case 'fill':
      return fill(request.jobs, request.groups);
    case 'connect-database':
      connections = await openConnections(request.database);
      return;
    case 'commit':
      return commitJobs(connections, queue, request.jobs, request.groups);
    case 'add':
      return measureAdds(request.seconds, request.callers, request.groups);
    case 'latency':
      return measureLatencies(request.jobs, request.groups);
    case 'consume':
      starts = [];
      cpuAtStart = process.cpuUsage();
      stopConsumer = await queue.consume((index) => void starts.push({ index, at: monotonicMs() }));
      return;
    case 'count':
      return starts.length;
    case 'until-drained':
      return untilDrained();
    case 'stop': {
      const { user, system } = process.cpuUsage(cpuAtStart);
      await stopConsumer();
      return { starts, cpuMicros: user + system };
    }
  }
});
